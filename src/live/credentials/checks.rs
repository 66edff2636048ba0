//! Checks the resolved secrets against mqctl's Secret and the brokers.

use anyhow::Result;

use super::advice::AdviceInput;
use super::broker_check::BrokerAnswer;
use super::compare;
use super::outdated::{self, Outdated};
use super::refusals;
use super::resolved::{CredentialOrigin, ResolvedCredentials};
use super::rotation::require_no_rotation;
use crate::kube::kubeconfig;
use crate::live::state::ClusterState;
use crate::profile::{Profile, Release};
use crate::system::secret::{SecretKind, SecretStore};
use crate::ui::output;

/// Checks that the local secrets match mqctl's Secret in the cluster, then fills in any missing
/// ones from it.
///
/// # Errors
/// A secret differs or was retired, a rotation was interrupted, or the credentials for existing
/// volumes can't be found (exit code 78).
pub(crate) fn check_against_cluster(
    mut credentials: ResolvedCredentials,
    profile: &Profile,
    state: &mut ClusterState,
) -> Result<ResolvedCredentials> {
    outdated::require_current(profile, &credentials.secrets, state)?;

    if let Some(mut secret) = state.secret.take() {
        require_no_rotation(state, profile)?;
        require_same_secrets(&credentials, &secret, profile, state)?;

        // The brokers won't get this password until they have booted.
        if let Some(next) = secret.remove(SecretKind::NextPassword) {
            credentials.secrets.insert(SecretKind::NextPassword, next);
        }
        credentials.in_cluster =
            SecretKind::BOTH.into_iter().all(|kind| secret.get(kind).is_some());
        credentials.add_missing(secret, &CredentialOrigin::Cluster);
    }
    credentials.secrets.values.add_missing(&state.secret_values);

    let missing = credentials.to_generate();
    if !missing.is_empty() {
        profile.secrets_files().require_extension()?;
    }
    if !missing.is_empty() && state.has_existing_data() && profile.unmanaged().is_none() {
        return Err(refusals::not_found(&missing, profile, state));
    }
    Ok(credentials)
}

fn require_same_secrets(
    credentials: &ResolvedCredentials,
    cluster: &SecretStore,
    profile: &Profile,
    state: &ClusterState,
) -> Result<()> {
    let views = [compare::local(credentials, profile), compare::cluster(cluster)];
    let wrong = compare::mismatches(&views);
    if wrong.is_empty() {
        return Ok(());
    }

    Err(refusals::not_as_installed(&wrong, &compare::table(&views), profile, state).into())
}

/// Checks that no broker uses a different cookie or rejects the password. Only the secrets in
/// `kinds` are checked.
///
/// # Errors
/// A secret differs (exit code 78). The message includes a table of fingerprints.
pub(crate) fn check_against_brokers(
    credentials: &ResolvedCredentials,
    release: &Release,
    answers: &[BrokerAnswer],
    kinds: &[SecretKind],
) -> Result<()> {
    let Release { profile, target, .. } = release;
    let answers: Vec<_> = answers
        .iter()
        .filter_map(|(pod, answer)| Some((pod.as_str(), answer.as_ref().ok()?)))
        .collect();

    let mut views = vec![compare::local(credentials, profile)];
    views.extend(answers.iter().flat_map(|(pod, answer)| compare::pod(pod, answer)));
    let mut wrong = compare::mismatches(&views);
    wrong.retain(|kind| kinds.contains(kind));
    if wrong.is_empty() {
        return Ok(());
    }

    if wrong == [SecretKind::Password] && answers.iter().all(|(_, answer)| answer.lacks_user()) {
        return Err(refusals::missing_user(profile).into());
    }

    let failure = refusals::not_as_in_brokers(&wrong, &compare::table(&views), profile);
    let mut failure = AdviceInput { credentials, profile, target, answers }.advise(failure, &wrong);

    // If mqctl's Secret agrees with the profile, another cluster can't be the explanation.
    if !credentials.in_cluster {
        kubeconfig::suspect_context(&mut failure);
    }
    Err(failure.into())
}

/// Prints a warning for commands that only compare the secrets.
pub(crate) fn warn_if_outdated(profile: &Profile, local: &SecretStore, state: &ClusterState) {
    if let Some(Outdated { problem, hint }) = Outdated::find(profile, local, state) {
        output::print_warning(problem);
        output::print_hint(hint);
    }
}
