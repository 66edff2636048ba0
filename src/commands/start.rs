//! `mqctl start NAME`

use anyhow::Result;
use clap::Args;

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::live::{credentials, discovery};
use crate::operations::lifecycle::{self, stop};

/// Start a stopped cluster
///
/// Scales the StatefulSet back to its previous size, then waits until the brokers form a cluster
/// and accept a login. If something other than mqctl stopped them, the last deployed size is used.
///
/// If interrupted, rerun the command to resume. Exits with 75 on a timeout.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl start prodmq                         show the plan and ask
  mqctl start prodmq --yes --timeout 15m     for scheduled jobs")]
pub struct StartArgs {
    /// Profile or release name
    pub name: Option<String>,
}

pub(crate) fn run(args: &StartArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    let profile = &release.profile;
    context.require_tools_for(&release.target)?;
    let local = credentials::local(context, profile)?;
    let mut live = lifecycle::observe(context, &release)?;

    let plan = stop::start(&live)?;

    let mut credentials = credentials::check_against_cluster(local, profile, &mut live)?;
    context.run_plan(plan.with_secrets(&mut credentials.secrets))
}
