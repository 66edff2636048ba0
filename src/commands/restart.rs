//! `mqctl restart NAME`

use anyhow::Result;
use clap::Args;

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::live::observe::require_permissions_for;
use crate::live::{credentials, discovery};
use crate::operations::lifecycle::{self, restart};

/// Restart the brokers one at a time
///
/// Deletes one pod after the other, the highest number first, and waits until its successor is
/// ready. Before each restart, mqctl checks that all brokers run and that every quorum queue and
/// stream keeps its majority.
///
/// mqctl refuses the restart with exit code 78 if a queue would lose its majority, and with 69 if
/// it cannot read the queues. Classic queues are unavailable while their broker restarts. The same
/// command resumes an interrupted restart.
///
/// After each broker, mqctl waits up to a minute for the applications to come back. It names those
/// that don't, asks at a terminal whether to go on, and exits with 5.
///
/// With one or two brokers no majority can remain, so all queues are unavailable for a while.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl restart prodmq           show the plan and ask
  mqctl restart prodmq --yes     for scheduled jobs")]
pub struct RestartArgs {
    /// Name of a profile, or of a release in the cluster
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
}

pub(crate) fn run(args: &RestartArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    context.require_tools_for(&release.target)?;
    let local = credentials::local(context, &release.profile)?;
    let mut live = lifecycle::observe(context, &release)?;

    let plan = restart::restart(&live, context.timeout_or(release.profile.timeouts.boot))?;
    require_permissions_for(plan.ops(), &live, &release.target)?;

    let mut credentials = credentials::check_against_cluster(local, &release.profile, &mut live)?;
    context.run_plan_with_secrets(&plan, &mut credentials.secrets)
}
