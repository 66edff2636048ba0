//! Replaces a release with a fresh installation. Shared by rebuild and restore.

use anyhow::{Result, bail};

use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::live::Live;
use crate::live::credentials::{self, ResolvedCredentials, users};
use crate::live::observe::require_permissions;
use crate::live::state::{ClusterState, helm_records};
use crate::operations::deploy::phases::DeployPlan;
use crate::operations::deploy::prepare;
use crate::operations::deploy::prerequisites::PlannedChange;
use crate::operations::deploy::request::{DeployCommand, Mode, OptIns};
use crate::operations::lifecycle::delete;
use crate::operations::pending_release;
use crate::profile::{Profile, Release};

pub mod rebuild;

/// Applies the rest of the profile once the main part of a rebuild or restore is done.
pub(crate) fn finish(context: &Context, release: &Release) -> Result<ExitCode> {
    let local = credentials::local(context, &release.profile)?;
    let mut state = fetch_release(context, release)?;
    let mut credentials = credentials::check_against_cluster(local, &release.profile, &mut state)?;

    let installation = plan_installation(context, release, &state, &credentials, false)?;
    context.run_plan(installation.to_plan().with_secrets(&mut credentials.secrets))
}

/// Reads the release with all its pods and volumes, including any beyond the profile's `replicas`,
/// and checks that Helm can delete it.
pub(crate) fn fetch_release(context: &Context, release: &Release) -> Result<Live> {
    let opt_ins = OptIns { replaces_release: true, ..OptIns::default() };
    let state = prepare::read_to_change(context, release, false, opt_ins)?;
    require_permissions(&state, &release.target)?;

    require_own_release(&release.profile, &state)?;
    if !state.release.is_missing() {
        helm_records::require_usable(&context.tools, release)?;
    }
    pending_release::require_no_running_helm(release, &state, context.now())?;
    Ok(state)
}

/// Plans the installation. The caller must first remove from `state` anything it's going to delete.
pub(crate) fn plan_installation(
    context: &Context,
    release: &Release,
    state: &Live,
    credentials: &ResolvedCredentials,
    replaces_release: bool,
) -> Result<DeployPlan> {
    let mut users = users::fetch(&context.tools, release, state)?;
    // The import may reset the profile's `users` to old passwords, so rewrite all of them
    // afterward.
    if let Some(report) = users.as_mut().and_then(|users| users.report.as_mut().ok()) {
        report.existing.clear();
    }

    let opt_ins = OptIns { replaces_release, brings_back: true, ..OptIns::default() };
    let install = Mode::Apply(DeployCommand::Install);
    match prepare::plan_change(
        context,
        release,
        state,
        users.as_ref(),
        credentials,
        install,
        opt_ins,
    )? {
        PlannedChange::Change(installation) => Ok(*installation),
        // Without opt-ins, a missing prerequisite is refused before it gets here.
        PlannedChange::Prerequisite(plan) => {
            bail!("another change is required first: {}", plan.summary)
        }
    }
}

/// Refuses to delete a release that doesn't match the profile, or that Helm couldn't reinstall.
pub(crate) fn require_own_release(profile: &Profile, state: &ClusterState) -> Result<(), Failure> {
    if state.release.is_missing() && state.stateful_set.is_some() {
        return Err(delete::not_adopted(profile, state));
    }
    delete::require_own_release(profile, state)
}
