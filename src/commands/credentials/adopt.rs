//! `mqctl credentials adopt NAME [--new-password]`

use anyhow::Result;
use clap::Args;

use crate::chart::ChartRef;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::live::credentials::broker_check::Candidate;
use crate::live::credentials::{self, pod_secrets};
use crate::live::observe::permissions::INSTALL_PERMISSIONS;
use crate::live::observe::require_permissions_for;
use crate::live::state::ClusterState;
use crate::operations::credentials::adopt::AdoptionRequest;
use crate::operations::credentials::read_to_rotate;
use crate::profile::Release;

/// Save the credentials that the cluster uses
///
/// Use this command if the secrets file or the Secret in the cluster is lost, or if they differ.
/// mqctl searches both, the chart's own Secret and the running pods. The brokers confirm what it
/// finds: the Erlang cookie by its hash, the password by a login. If no broker runs, mqctl uses the
/// first credentials that it finds, and shows a warning.
///
/// mqctl writes the credentials to NAME.secrets.yaml and to its own Secret. It keeps a copy of a
/// secrets file that it changes. It does not write to other sources, such as an environment
/// variable or a command. For those, it prints the fingerprint of the secret that belongs there.
///
/// The volumes store only a hash of the password. If the password is lost, --new-password sets a
/// new one in the broker. Messages, queues and other users stay as they are. If no broker runs,
/// `mqctl install` sets the new password later.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl credentials adopt prodmq --dry-run          show the plan only
  mqctl credentials adopt prodmq                    save the credentials
  mqctl credentials adopt prodmq --new-password     if the password is lost")]
pub struct AdoptArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Generate a new password if the current one is not found
    #[arg(long)]
    pub new_password: bool,
}

pub(crate) fn run(args: &AdoptArgs, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    context.require_tools()?;
    let local = credentials::local(context, &release.profile)?;

    let mut state = read_to_rotate(context, &release, &INSTALL_PERMISSIONS)?;
    let release = state.release().clone();
    let others = secret_of_chart(context, &release, &state)?;

    let request =
        AdoptionRequest { release: &release, new_password: args.new_password, written: true };
    let (plan, mut secrets) = request.plan(context, local, &mut state, others)?;
    require_permissions_for(plan.ops(), &state, &release.target)?;
    context.run_plan_with_secrets(&plan, &mut secrets)
}

/// Returns the credentials from the chart's own Secret. Only an external chart can have one.
fn secret_of_chart(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Result<Vec<Candidate>> {
    if release.profile.chart == ChartRef::Builtin {
        return Ok(Vec::new());
    }

    let pod_spec = &state.pod_spec().cloned().unwrap_or_default();
    let candidate = pod_secrets::secret_of_chart(
        &context.tools,
        &release.target,
        &release.names.secret,
        pod_spec,
    )?;
    Ok(candidate.into_iter().collect())
}
