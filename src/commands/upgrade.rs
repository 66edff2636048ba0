//! `mqctl upgrade NAME [--to VERSION]`

use anyhow::Result;
use clap::Args;

use crate::commands::options::upgrade::UpgradeOptions;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::operations::deploy::prepare::{self};
use crate::operations::deploy::request::{DeployCommand, Mode};

/// Apply profile changes, or upgrade RabbitMQ
///
/// Changes the settings, size, storage or RabbitMQ version of an existing release, including any
/// intermediate versions and feature flags. If a restart is needed, mqctl backs up the definitions
/// (but not messages), restarts the brokers one at a time, and rolls back if one serves worse than
/// before. If interrupted, rerun the command to resume.
///
/// mqctl first checks with Helm, the API server and the brokers that the upgrade can succeed. It
/// won't downgrade, or change the minor version during an alarm. It exits with 78 if it refuses the
/// change or rolls it back.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl upgrade prodmq               show the plan and ask
  mqctl upgrade prodmq --dry-run     show the plan only
  mqctl upgrade prodmq --to 4.3      upgrade step by step to RabbitMQ 4.3")]
pub struct UpgradeArgs {
    #[command(flatten)]
    pub options: UpgradeOptions,
}

pub(crate) fn run(args: &UpgradeArgs, context: &Context) -> Result<ExitCode> {
    let mode = Mode::Apply(DeployCommand::Upgrade);
    let opt_ins = args.options.opt_ins(context);
    prepare::run_with_prerequisites(context, || args.options.prepare(mode, opt_ins, context))
}
