//! Adopts the cookie and password that the brokers actually use.

use std::mem;

use anyhow::Result;

use super::rotate::dependents;
use super::store;
use crate::context::Context;
use crate::engine::Plan;
use crate::error::{ErrorKind, Failure};
use crate::live::Live;
use crate::live::credentials::broker_check::{Candidate, Holder, check_candidates};
use crate::live::credentials::{self, CredentialOrigin, ResolvedCredentials};
use crate::live::state::{ClusterState, PodState};
use crate::operations::credentials::rotate::probe_login;
use crate::profile::Release;
use crate::system::secret::{SecretKind, SecretStore};
use crate::system::secrets_file;
use crate::text::mqctl;
use adoption::{ChosenSecret, DecisionInput, decide};
use planner::{AdoptionInput, adopt};

pub mod adoption;
pub mod planner;

/// The release whose credentials are adopted.
pub(crate) struct AdoptionRequest<'a> {
    pub(crate) release: &'a Release,
    pub(crate) new_password: bool,
    /// The profile already exists as a file.
    pub(crate) written: bool,
}

impl AdoptionRequest<'_> {
    /// Has the brokers check every candidate, and plans to store the correct secrets in the secrets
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

        // If no broker can check them, the first candidate wins. The local file goes last because
        // pods start with the chart's Secret.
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
            with_downtime: probe_login::is_possible(state)
                .then(|| probe_login::with_downtime(state)),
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
        })?;
        let mut replaced = adoption.write_to_file.clone();
        if adoption.password == ChosenSecret::New {
            dependents::add_for_lost_password(context, release, state, &mut plan, &mut secrets)?;
            replaced.push(SecretKind::Password);
        }
        if !replaced.is_empty() {
            plan.begin_with(store::keep_inherited(&local, &replaced, true));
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
            let message = format!("cannot write the {kind} to {}: {problem}", local.file_title);
            return Err(Failure::before_changes(ErrorKind::Mismatch, message).into());
        }
    }
    Ok(())
}

/// Returns a pod that already has an Erlang cookie but can't be queried because it isn't running.
fn stopped_pod_with_cookie(state: &ClusterState) -> Option<&str> {
    let stopped = state.pods.iter().find(|pod| {
        matches!(pod.state, PodState::HeldBack | PodState::Crashed(_) | PodState::Terminating)
    })?;
    Some(&stopped.name)
}
