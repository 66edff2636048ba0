//! `mqctl stop NAME`

use anyhow::Result;

use crate::cli::Stop;
use crate::cluster::ClusterState;
use crate::cluster::observe::{StateQuery, fetch_all_objects, require_permissions_for};
use crate::cluster::permissions::STOP_PERMISSIONS;
use crate::context::Context;
use crate::credentials;
use crate::error::exit_code::ExitCode;
use crate::execute::lease;
use crate::plan::pending_release;
use crate::plan::stop::{self, StopInput};
use crate::profile::Release;
use crate::tools::secret::SecretStore;

pub(crate) fn run(args: &Stop, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    context.require_tools()?;
    let state = read_all_objects(context, &release)?;
    require_no_rotation(&release, &state)?;
    let timeout = context.timeout_or(release.profile.timeouts.boot);
    let input = StopInput { release: &release, state: &state, timeout };
    let now = context.now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
    let plan = stop::stop(&input, context.user(), now)?;
    require_permissions_for(plan.calls(), &state, &release.target)?;
    context.run_plan(&plan, &mut SecretStore::default())
}

/// Reads all objects of the release as soon as no other mqctl process changes it. Refuses if Helm may be running.
pub(super) fn read_all_objects(context: &Context, release: &Release) -> Result<ClusterState> {
    let query = StateQuery::new(release, &STOP_PERMISSIONS);
    let state = lease::fetch_when_free(context, &query, fetch_all_objects)?;
    pending_release::require_no_running_helm(release, &state, context.now())?;
    Ok(state)
}

/// Refuses to stop a broker during an interrupted rotation. Only running brokers can finish it, and a start needs its
/// result.
pub(super) fn require_no_rotation(release: &Release, state: &ClusterState) -> Result<()> {
    if let Some(secret) = &state.secret
        && let Some(name) = credentials::interrupted_rotation(secret, &state.secret_annotations)
    {
        return Err(credentials::unfinished(name, &release.profile));
    }
    Ok(())
}
