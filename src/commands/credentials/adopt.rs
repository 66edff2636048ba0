//! `mqctl credentials adopt NAME [--new-password]`

use anyhow::Result;

use super::dependents;
use crate::chart::ChartRef;
use crate::cli::credentials::Adopt;
use crate::cluster::observe::{StateQuery, fetch_state, require_can_rotate, require_permissions_for};
use crate::cluster::permissions::{INSTALL_PERMISSIONS, RESTART_PERMISSIONS};
use crate::cluster::{ClusterState, PodState};
use crate::commands::init::release;
use crate::context::Context;
use crate::credentials::adoption::{self, ChosenSecret, decide};
use crate::credentials::broker_check::{Candidate, Holder, check_candidates};
use crate::credentials::{self, CredentialOrigin, ResolvedCredentials};
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::execute::lease;
use crate::plan::Plan;
use crate::plan::adopt_credentials::{AdoptionInput, adopt};
use crate::profile::Release;
use crate::tools::kubectl::Permission;
use crate::tools::secret::{SecretKind, SecretStore};
use crate::tools::secrets_file;

pub(crate) fn run(args: &Adopt, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    context.require_tools()?;
    let found = credentials::local(context, &release.profile)?;
    let restart = if args.new_password { &RESTART_PERMISSIONS[..] } else { &[] };
    let mut state = read_to_rotate(context, &release, &[&INSTALL_PERMISSIONS, restart].concat())?;
    let others = secret_of_chart(context, &release, &state)?;
    let request = AdoptionRequest { release: &release, new_password: args.new_password, written: true };
    let (plan, mut secrets) = request.plan(context, found, &mut state, others)?;
    require_permissions_for(plan.calls(), &state, &release.target)?;
    context.run_plan(&plan, &mut secrets)
}

/// Reads the release before its credentials change, and checks that this is possible.
pub(crate) fn read_to_rotate(context: &Context, release: &Release, permissions: &[Permission]) -> Result<ClusterState> {
    let state = lease::fetch_when_free(context, &StateQuery::new(release, permissions), fetch_state)?;
    require_can_rotate(&state, &release.target)?;
    Ok(state)
}

/// Returns the credentials from the chart's own Secret. Only an external chart can have one.
fn secret_of_chart(context: &Context, release: &Release, state: &ClusterState) -> Result<Vec<Candidate>> {
    if release.profile.chart == ChartRef::Builtin {
        return Ok(Vec::new());
    }
    let pod_spec = &state.pod_spec().cloned().unwrap_or_default();
    let candidate = release::secret_of_chart(&context.tools, &release.target, &release.names.secret, pod_spec)?;
    Ok(candidate.into_iter().collect())
}

/// The release whose credentials are adopted.
pub(crate) struct AdoptionRequest<'a> {
    pub(crate) release: &'a Release,
    pub(crate) new_password: bool,
    /// The profile already exists as a file.
    pub(crate) written: bool,
}

impl AdoptionRequest<'_> {
    /// Lets the brokers check all candidates, and plans to store the correct secrets in the secrets file and in mqctl's
    /// Secret.
    pub(crate) fn plan(
        &self,
        context: &Context,
        mut found: ResolvedCredentials,
        state: &mut ClusterState,
        others: Vec<Candidate>,
    ) -> Result<(Plan, SecretStore)> {
        let Self { release, new_password, written } = *self;
        let Release { profile, target, .. } = release;
        self.require_something_to_adopt(state, &found, !others.is_empty())?;
        let cluster = state.secret.take().map(|secrets| Candidate { holder: Holder::Cluster, secrets });
        let local = Candidate { holder: Holder::Local, secrets: std::mem::take(&mut found.secrets) };
        // If no broker can check, the first one counts: the pods start with the chart's Secret, not with a local file.
        let candidates = cluster.into_iter().chain(others).chain([local]).collect();
        let checked = check_candidates(context, target, &profile.credentials.username, state, candidates)?;
        let stopped_pod = stopped_pod_with_cookie(state);
        let input = adoption::AdoptionInput {
            profile,
            found: &found,
            retired: &state.retired,
            new_password,
            stopped_pod,
            written,
        };
        let (adopted, mut secrets) = decide(&input, checked)?;
        require_writable(&secrets, &found)?;
        let backup = if adopted.replaces { secrets_file::backup_path(&found.file) } else { None };
        let timeout = context.timeout_or(profile.timeouts.boot);
        let file = &found.file;
        let mut plan = adopt(&AdoptionInput { release, state, adopted: &adopted, file, backup, timeout });
        if adopted.password == ChosenSecret::New && adopted.booted {
            dependents::add_for_lost_password(context, release, state, &mut plan, &mut secrets)?;
        }
        Ok((plan, secrets))
    }

    /// Fails if neither a Secret nor a volume exists, or if a rotation was interrupted.
    fn require_something_to_adopt(
        &self,
        state: &ClusterState,
        found: &ResolvedCredentials,
        has_others: bool,
    ) -> Result<()> {
        let Some(secret) = &state.secret else {
            if has_others || state.has_existing_data() {
                return Ok(());
            }
            let text = format!("`{}` has no volumes and no Secret, so there is nothing to adopt", self.release.name());
            let hint = format!("mqctl install {}", self.release.profile.name);
            return Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint).into());
        };
        // `--new-password` finishes the interrupted rotation with the same new password.
        let can_finish =
            self.new_password && !matches!(found.origin(SecretKind::Password), CredentialOrigin::Profile(_));
        match credentials::interrupted_rotation(secret, &state.secret_annotations) {
            None => Ok(()),
            Some(SecretKind::Password) if can_finish => Ok(()),
            Some(name) => Err(credentials::unfinished(name, &self.release.profile)),
        }
    }
}

/// Refuses a secret that would make the secrets file unreadable.
fn require_writable(secrets: &SecretStore, found: &ResolvedCredentials) -> Result<()> {
    for name in SecretKind::BOTH {
        if let Some(problem) = secrets.get(name).and_then(|secret| secret.validation_error(name)) {
            let text = format!("cannot write the {name} to {}: {problem}", found.file_name());
            return Err(Failure::before_changes(ExitCode::Mismatch, text).into());
        }
    }
    Ok(())
}

/// Returns a pod that has already received an Erlang cookie but does not run now, so mqctl cannot ask it.
fn stopped_pod_with_cookie(state: &ClusterState) -> Option<&str> {
    let has_cookie =
        |state: &PodState| matches!(state, PodState::HeldBack | PodState::Crashed(_) | PodState::Terminating);
    state.pods.iter().find(|pod| has_cookie(&pod.state)).map(|pod| pod.name.as_str())
}
