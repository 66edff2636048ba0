//! Chooses the new secret for a rotation, and prepares the secrets that the plan needs.

use crate::live::credentials::{CredentialOrigin, ResolvedCredentials};
use crate::system::secret::{Secret, SecretKind, SecretStore};

/// Where the new secret comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewSecretSource {
    Generated,
    /// The profile's source or the secrets file differs from the cluster, so its secret is the new
    /// one.
    Profile,
    /// The profile's source has to provide it, but still contains the current one.
    Unchanged,
    /// An unfinished rotation left the new secret in mqctl's Secret.
    Resumed,
    /// An unfinished rotation left a new password in mqctl's Secret, but no broker is running to
    /// set it. The next install will.
    NotYetApplied,
}

/// Fills the store with both secrets from the cluster, and with the new secret unless it has to be
/// generated.
pub(crate) fn prepare(
    local: &mut ResolvedCredentials,
    mut cluster: SecretStore,
    kind: SecretKind,
    has_running_broker: bool,
) -> NewSecretSource {
    let mut source = find_source(local, &cluster, kind);
    if source == NewSecretSource::Resumed && kind == SecretKind::Password && !has_running_broker {
        source = NewSecretSource::NotYetApplied;
    }

    let new = match source {
        NewSecretSource::Generated | NewSecretSource::Unchanged => None,
        NewSecretSource::Profile => local.secrets.remove(kind),
        NewSecretSource::Resumed | NewSecretSource::NotYetApplied => cluster.remove(kind.next()),
    };
    if let Some(secret) = new {
        local.secrets.insert(kind.next(), secret);
    }
    for current in SecretKind::BOTH {
        if let Some(secret) = cluster.remove(current) {
            local.secrets.insert(current, secret);
        }
    }

    if source == NewSecretSource::NotYetApplied {
        // Nothing needs to log in with the old password anymore, so replace it immediately.
        drop(local.secrets.remove(kind));
    }
    source
}

/// For a deleted release. After a rotation, the Secret marks its password as pending until the next
/// installation. This drops the mark if that rotation has finished, so that the next one starts over
/// instead of resuming it.
pub(super) fn drop_finished_password(local: &ResolvedCredentials, cluster: &mut SecretStore) {
    let fingerprint = |store: &SecretStore, kind| store.get(kind).map(Secret::fingerprint);
    let pending = fingerprint(cluster, SecretKind::NextPassword);

    // mqctl rewrites the secrets file last, but never writes to a source named in the profile.
    let has_source = matches!(local.origin(SecretKind::Password), CredentialOrigin::Profile(_));
    let is_saved = has_source || fingerprint(&local.secrets, SecretKind::Password) == pending;
    if is_saved && fingerprint(cluster, SecretKind::Password) == pending {
        drop(cluster.remove(SecretKind::NextPassword));
    }
}

fn find_source(
    local: &ResolvedCredentials,
    cluster: &SecretStore,
    kind: SecretKind,
) -> NewSecretSource {
    if cluster.get(kind.next()).is_some() {
        return NewSecretSource::Resumed;
    }
    if let (Some(ours), Some(theirs)) = (local.secrets.get(kind), cluster.get(kind))
        && ours.fingerprint() != theirs.fingerprint()
    {
        return NewSecretSource::Profile;
    }

    match local.origin(kind) {
        CredentialOrigin::Profile(_) => NewSecretSource::Unchanged,
        _ => NewSecretSource::Generated,
    }
}
