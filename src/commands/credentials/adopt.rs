//! `mqctl credentials adopt NAME [--new-password]`

use anyhow::Result;
use clap::Args;

use crate::chart::ChartRef;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::live::credentials::broker_check::Candidate;
use crate::live::credentials::{self, pod_secrets};
use crate::live::observe::permissions::INSTALL_PERMISSIONS;
use crate::live::state::ClusterState;
use crate::operations::credentials::adopt::AdoptionRequest;
use crate::operations::credentials::read_to_rotate;
use crate::profile::Release;

/// Recover and save the credentials a cluster is using
///
/// Use this if the secrets file or the cluster's Secret is lost, or if the two disagree. mqctl
/// looks in both, in the chart's own Secret and in the running pods, then verifies what it finds
/// with the brokers. If no broker is running, it warns you and takes the first credentials it
/// finds.
///
/// The credentials are saved to mqctl's Secret and to NAME.secrets.yaml, which is backed up first.
/// If the profile reads a secret from somewhere else, such as a variable or command, mqctl asks you
/// to update it there.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl credentials adopt prodmq --dry-run          show the plan only
  mqctl credentials adopt prodmq                    save the credentials
  mqctl credentials adopt prodmq --new-password     if the password is lost")]
pub struct AdoptArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(id = "profile_name", value_name = "NAME")]
    pub name: Option<String>,
    /// Generate a new password if the current one can't be found
    ///
    /// The volumes store only a hash, so a lost password has to be replaced. Messages, queues and
    /// other users aren't affected. If no broker is running, the next `mqctl install` sets it.
    #[arg(long)]
    pub new_password: bool,
}

pub(crate) fn run(args: &AdoptArgs, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    context.require_tools()?;
    let local = credentials::without_fallback(context, &release.profile)?;

    let mut state = read_to_rotate(context, &release, &INSTALL_PERMISSIONS)?;
    let release = state.release().clone();
    let others = find_chart_secret(context, &release, &state)?;

    let request =
        AdoptionRequest { release: &release, new_password: args.new_password, written: true };
    let (plan, mut secrets) = request.plan(context, local, &mut state, others)?;
    context.run_plan(plan.with_secrets(&mut secrets))
}

/// Returns the credentials from the chart's own Secret. Only an external chart can have one.
fn find_chart_secret(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Result<Vec<Candidate>> {
    if release.profile.chart == ChartRef::Builtin {
        return Ok(Vec::new());
    }

    let pod_spec = &state.pod_spec().cloned().unwrap_or_default();
    let candidate = pod_secrets::find_chart_secret(
        &context.tools,
        &release.target,
        &release.names.secret,
        pod_spec,
    )?;
    Ok(candidate.into_iter().collect())
}
