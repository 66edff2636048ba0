//! `mqctl stop NAME`

use anyhow::Result;
use clap::Args;

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::live::discovery;
use crate::operations::lifecycle::observe;
use crate::operations::lifecycle::stop::plan_stop;

/// Stop all brokers and keep the release and its data
///
/// Stops the brokers in the same order as `mqctl delete`, and scales the StatefulSet to zero. The
/// Helm release, the volumes, the Secrets and the Services are kept. mqctl refuses to stop brokers
/// if this would delete their data.
///
/// `mqctl start` starts the same number of brokers again. Until then, `mqctl install` and `mqctl
/// upgrade` exit with 78. The StatefulSet records who stopped the cluster and when.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl stop prodmq           show the plan and ask
  mqctl stop prodmq --yes     for scheduled jobs")]
pub struct StopArgs {
    /// Name of a profile, or of a release in the cluster
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
}

pub(crate) fn run(args: &StopArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    context.require_tools_for(&release.target)?;
    let live = observe(context, &release)?;

    context.run_plan(&plan_stop(context, &live)?)
}
