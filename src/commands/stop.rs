//! `mqctl stop NAME`

use anyhow::Result;
use clap::Args;

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::live::discovery;
use crate::operations::lifecycle::observe;
use crate::operations::lifecycle::stop::stop;

/// Stop all brokers but keep the release and its data
///
/// Stops the brokers in a safe order and scales the StatefulSet to zero, recording who stopped it
/// and when. The Helm release, volumes, Secrets and Services are kept. mqctl refuses if stopping
/// the brokers would delete their data. If a queue with messages could expire in the meantime, you
/// must type the release name or pass --confirm RELEASE.
///
/// Use `mqctl start` to bring them back. Until then, `mqctl install` and `mqctl upgrade` exit with
/// 78.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl stop prodmq           show the plan and ask
  mqctl stop prodmq --yes     for scheduled jobs")]
pub struct StopArgs {
    /// Profile or release name
    pub name: Option<String>,
}

pub(crate) fn run(args: &StopArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    context.require_tools_for(&release.target)?;
    let live = observe(context, &release)?;

    context.run_plan(&stop(context, &live)?)
}
