//! `mqctl upgrade NAME [--to VERSION]`

use anyhow::Result;
use clap::Args;

use crate::commands::options::upgrade::UpgradeOptions;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::operations::deploy::prepare::{self};
use crate::operations::deploy::release_change::DeployCommand;

/// Apply a changed profile to a running release
///
/// Changes values, size or the RabbitMQ version. If pods restart, mqctl first saves the definitions
/// (users, queues and policies, but no messages). Kubernetes then restarts the brokers one by one,
/// and mqctl checks the cluster with a login.
///
/// Before any change, mqctl asks Helm, the API server and all brokers whether the upgrade can
/// succeed. It refuses downgrades. Volumes can grow, shrink or move to another StorageClass; some
/// other fields of the StatefulSet need --recreate-statefulset. If RabbitMQ needs intermediate
/// versions or feature flags, one plan contains them all. If pods must restart, all brokers have to
/// run. An alarm prevents only a change of the minor version. Exit code 78 means that the upgrade
/// was refused.
///
/// The same command resumes an interrupted upgrade. Unlike `mqctl install`, it never creates a
/// release. `mqctl install` also applies changes, but saves no definitions and cannot change the
/// minor version of RabbitMQ.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl upgrade prodmq               show the plan and ask
  mqctl upgrade prodmq --dry-run     show the plan only
  mqctl upgrade prodmq --to 4.3      take all version steps to RabbitMQ 4.3")]
pub struct UpgradeArgs {
    #[command(flatten)]
    pub options: UpgradeOptions,
}

pub(crate) fn run(args: &UpgradeArgs, context: &Context) -> Result<ExitCode> {
    let operation =
        DeployCommand::Upgrade { enable_feature_flags: args.options.enable_feature_flags };
    prepare::run_with_prerequisites(context, || args.options.prepare(Some(operation), context))
}
