//! `mqctl install NAME`

use anyhow::Result;
use clap::Args;

use crate::commands::options::upgrade::UpgradeOptions;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::operations::deploy::prepare::run_with_prerequisites;
use crate::operations::deploy::request::{DeployCommand, Mode, OptIns};

/// Install a release, or bring it in line with its profile
///
/// Installs the chart and waits until the brokers form a cluster and accept a login. For a new
/// cluster, mqctl generates the Erlang cookie and password unless you supply them. Both are stored
/// outside the Helm release, so they survive `mqctl delete`.
///
/// If the release exists, this is the same as `mqctl upgrade`, so a pipeline needs no other step.
/// Exits with 75 on a timeout, or 78 if the profile doesn't match the cluster.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl install prodmq                         show the plan and ask
  mqctl install prodmq --dry-run               show the plan only
  mqctl install prodmq --yes --timeout 15m     for scripts")]
pub struct InstallArgs {
    #[command(flatten)]
    pub options: UpgradeOptions,
    /// Set up everything except the chart, when another tool deploys it
    ///
    /// Creates the namespace and the Secrets for the credentials and the generated certificate.
    /// Once the StatefulSet exists, this also adds the external Service, definitions and users. See
    /// `mqctl export`.
    #[arg(long, conflicts_with_all = [
        "to", "enable_feature_flags", "via", "recreate_statefulset", "adopt_objects", "prune",
    ])]
    pub without_chart: bool,
}

pub(crate) fn run(args: &InstallArgs, context: &Context) -> Result<ExitCode> {
    let mode = Mode::Apply(DeployCommand::Install);
    let opt_ins = if args.without_chart {
        OptIns { without_chart: true, ..OptIns::default() }
    } else {
        args.options.opt_ins(context)
    };

    run_with_prerequisites(context, || args.options.prepare(mode, opt_ins, context))
}
