//! `mqctl restart NAME`

use anyhow::Result;
use clap::Args;

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::live::{credentials, discovery};
use crate::operations::lifecycle::{self, restart};

/// Restart the brokers one at a time
///
/// Replaces each pod in turn, highest number first. Before each one, mqctl checks that all brokers
/// are running and that every quorum queue and stream will keep its majority. It exits with 78 if
/// one wouldn't, or 69 if it can't tell. Classic queues are unavailable while their broker
/// restarts, and with only one or two brokers, all queues are.
///
/// A new pod picks up any edit to its ConfigMaps and Secrets. If a broker then serves worse than
/// before, mqctl stops there and exits with 78.
///
/// After each broker, mqctl waits up to a minute (`timeouts.reconnect`) for applications to
/// reconnect. If some don't, it lists them, asks whether to continue (in a terminal), and exits
/// with 5. If interrupted, rerun the command to resume.
///
/// If the restart would lose transient or delayed messages that are waiting, --yes isn't enough. Give
/// the release name, or list their queues under `expendableQueues` in the profile.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl restart prodmq           show the plan and ask
  mqctl restart prodmq --yes     for scheduled jobs")]
pub struct RestartArgs {
    /// Profile or release name
    pub name: Option<String>,
}

pub(crate) fn run(args: &RestartArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    context.require_tools_for(&release.target)?;
    let local = credentials::local(context, &release.profile)?;
    let mut live = lifecycle::observe(context, &release)?;

    let plan = restart::restart(&live)?;

    let mut credentials = credentials::check_against_cluster(local, &release.profile, &mut live)?;
    context.run_plan(plan.with_secrets(&mut credentials.secrets))
}
