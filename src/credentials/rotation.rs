//! Chooses the new secret for a rotation, and prepares the secrets that the plan needs. Pure.

use anyhow::Result;

use super::{CredentialOrigin, ResolvedCredentials};
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::profile::Profile;
use crate::tools::secret::{SecretKind, SecretStore};

/// Where the new secret comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewSecretSource {
    Generated,
    /// The profile's source or the secrets file has another secret than the cluster: that is the new one.
    Profile,
    /// An unfinished rotation left the new secret in mqctl's Secret.
    Resumed,
    /// An unfinished rotation left a new password in mqctl's Secret, but no broker runs that could set it. The next
    /// installation sets it.
    NotYetApplied,
}

/// Fills the store with both secrets from the cluster, and with the new secret unless it has to be generated.
///
/// # Errors
/// A rotation of the other secret was interrupted, or the profile's source has no new secret.
pub(crate) fn prepare(
    found: &mut ResolvedCredentials,
    mut cluster: SecretStore,
    kind: SecretKind,
    profile: &Profile,
    a_broker_runs: bool,
) -> Result<NewSecretSource> {
    let other = if kind == SecretKind::Password { SecretKind::ErlangCookie } else { SecretKind::Password };
    if cluster.get(other.next()).is_some() {
        return Err(super::unfinished(other, profile));
    }
    let next = match source(found, &cluster, kind)? {
        NewSecretSource::Resumed if kind == SecretKind::Password && !a_broker_runs => NewSecretSource::NotYetApplied,
        next => next,
    };
    let new = match next {
        NewSecretSource::Generated => None,
        NewSecretSource::Profile => found.secrets.remove(kind),
        NewSecretSource::Resumed | NewSecretSource::NotYetApplied => cluster.remove(kind.next()),
    };
    if let Some(secret) = new {
        found.secrets.insert(kind.next(), secret);
    }
    for name in SecretKind::BOTH {
        if let Some(secret) = cluster.remove(name) {
            found.secrets.insert(name, secret);
        }
    }
    if next == NewSecretSource::NotYetApplied {
        // No broker has to be asked with the old password any more, so that the new one replaces it at once.
        drop(found.secrets.remove(kind));
    }
    Ok(next)
}

fn source(found: &ResolvedCredentials, cluster: &SecretStore, kind: SecretKind) -> Result<NewSecretSource> {
    if cluster.get(kind.next()).is_some() {
        return Ok(NewSecretSource::Resumed);
    }
    if let (Some(ours), Some(theirs)) = (found.secrets.get(kind), cluster.get(kind))
        && ours.fingerprint() != theirs.fingerprint()
    {
        return Ok(NewSecretSource::Profile);
    }
    let CredentialOrigin::Profile(source) = found.origin(kind) else { return Ok(NewSecretSource::Generated) };
    let text = format!("the {kind} comes from {source}, which has no new one");
    Err(Failure::before_changes(ExitCode::Mismatch, text)
        .hint("change it there, then run the same command again")
        .into())
}
