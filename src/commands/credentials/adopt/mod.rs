//! `mqctl credentials adopt NAME [--new-password]`

use std::mem;

use anyhow::Result;
use clap::Args;

use super::rotate::dependents;
use crate::chart::ChartRef;
use crate::commands::init::take_over::helm_release;
use crate::context::Context;
use crate::engine::{Plan, lease};
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl::Permission;
use crate::profile::Release;
use crate::release::credentials::broker_check::{Candidate, Holder, check_candidates};
use crate::release::credentials::{self, CredentialOrigin, ResolvedCredentials};
use crate::release::live::Live;
use crate::release::observe::{StateQuery, require_can_rotate, require_permissions_for};
use crate::release::permissions::{INSTALL_PERMISSIONS, RESTART_PERMISSIONS};
use crate::release::state::{ClusterState, PodState};
use crate::system::secret::{SecretKind, SecretStore};
use crate::system::secrets_file;
use crate::text::mqctl;
use adoption::{ChosenSecret, DecisionInput, decide};
use planner::{AdoptionInput, adopt};

pub mod adoption;
pub mod planner;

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

    let mut permissions = INSTALL_PERMISSIONS.to_vec();
    if args.new_password {
        permissions.extend(RESTART_PERMISSIONS);
    }
    let mut state = read_to_rotate(context, &release, &permissions)?;
    let release = state.release().clone();
    let others = secret_of_chart(context, &release, &state)?;

    let request =
        AdoptionRequest { release: &release, new_password: args.new_password, written: true };
    let (plan, mut secrets) = request.plan(context, local, &mut state, others)?;
    require_permissions_for(plan.ops(), &state, &release.target)?;
    context.run_plan(&plan, &mut secrets)
}

/// Reads the release before its credentials change, and checks that this is possible.
pub(crate) fn read_to_rotate(
    context: &Context,
    release: &Release,
    permissions: &[Permission],
) -> Result<Live> {
    let state = lease::observe_when_free(context, &StateQuery::new(release, permissions))?;
    require_can_rotate(&state, &release.target)?;
    Ok(state)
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
    let candidate = helm_release::secret_of_chart(
        &context.tools,
        &release.target,
        &release.names.secret,
        pod_spec,
    )?;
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
    /// Lets the brokers check all candidates, and plans to store the correct secrets in the secrets
    /// file and in mqctl's Secret.
    pub(crate) fn plan(
        &self,
        context: &Context,
        mut local: ResolvedCredentials,
        state: &mut Live,
        others: Vec<Candidate>,
    ) -> Result<(Plan, SecretStore)> {
        let release = self.release;
        let Release { profile, target, .. } = release;
        self.require_something_to_adopt(state, &local, !others.is_empty())?;

        // If no broker can check, the first one counts: the pods start with the chart's Secret, not
        // with a local file.
        let mut candidates = Vec::new();
        if let Some(secrets) = state.secret.take() {
            candidates.push(Candidate { holder: Holder::Cluster, secrets });
        }
        candidates.extend(others);
        candidates
            .push(Candidate { holder: Holder::Local, secrets: mem::take(&mut local.secrets) });
        let checked =
            check_candidates(context, target, &profile.credentials.username, state, candidates)?;

        let input = DecisionInput {
            profile,
            local: &local,
            retired: &state.retired,
            new_password: self.new_password,
            stopped_pod: stopped_pod_with_cookie(state),
            has_profile_file: self.written,
        };
        let (adoption, mut secrets) = decide(&input, checked)?;
        require_writable(&secrets, &local)?;

        let file = &local.file;
        let mut plan = adopt(&AdoptionInput {
            release,
            state,
            adoption: &adoption,
            file,
            backup: if adoption.replaces_in_file { secrets_file::backup_path(file) } else { None },
            timeout: context.timeout_or(profile.timeouts.boot),
        })?;
        if adoption.password == ChosenSecret::New && adoption.booted {
            dependents::add_for_lost_password(context, release, state, &mut plan, &mut secrets)?;
        }
        Ok((plan, secrets))
    }

    /// Fails if neither a Secret nor a volume exists, or if a rotation was interrupted.
    fn require_something_to_adopt(
        &self,
        state: &ClusterState,
        local: &ResolvedCredentials,
        has_others: bool,
    ) -> Result<()> {
        if state.secret.is_none() {
            if has_others || state.has_existing_data() {
                return Ok(());
            }
            let message = format!(
                "`{}` has no volumes and no Secret, so there is nothing to adopt",
                self.release.name()
            );
            let hint = mqctl!["install", self.release.profile.name];
            return Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into());
        }

        // `--new-password` finishes the interrupted rotation with the same new password.
        let can_finish = self.new_password
            && !matches!(local.origin(SecretKind::Password), CredentialOrigin::Profile(_));
        if can_finish && state.secret_annotations.rotation == Some(SecretKind::Password) {
            return Ok(());
        }
        Ok(credentials::require_no_rotation(state, &self.release.profile)?)
    }
}

/// Refuses a secret that would make the secrets file unreadable.
fn require_writable(secrets: &SecretStore, local: &ResolvedCredentials) -> Result<()> {
    for kind in SecretKind::BOTH {
        if let Some(problem) = secrets.get(kind).and_then(|secret| secret.validation_error(kind)) {
            let message = format!("cannot write the {kind} to {}: {problem}", local.file_name());
            return Err(Failure::before_changes(ErrorKind::Mismatch, message).into());
        }
    }
    Ok(())
}

/// Returns a pod that has already received an Erlang cookie but does not run now, so mqctl cannot
/// ask it.
fn stopped_pod_with_cookie(state: &ClusterState) -> Option<&str> {
    let stopped = state.pods.iter().find(|pod| {
        matches!(pod.state, PodState::HeldBack | PodState::Crashed(_) | PodState::Terminating)
    })?;
    Some(&stopped.name)
}
