//! The passwords and Erlang cookies that a release no longer uses.
//!
//! Another checkout still has them after a rotation. Without this record mqctl cannot tell such a
//! secret from a new one that the user has chosen. The record is a Secret of its own, so that it
//! remains when the Secret with the credentials is lost or purged. It is no ConfigMap, because a
//! fingerprint confirms the guess of a weak password.

use crate::kube::objects::SecretObject;
use crate::system::secret::{Fingerprint, Secret, SecretKind, SecretStore};

/// The key of the Secret. Its value has one fingerprint on each line.
pub(crate) const FINGERPRINTS_KEY: &str = "fingerprints";

/// The fingerprints of all retired secrets of a release, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RetiredSecrets(Vec<Fingerprint>);

impl RetiredSecrets {
    pub(crate) fn read(object: &SecretObject) -> Self {
        let Some(lines) = object.decode(FINGERPRINTS_KEY) else { return Self::default() };
        Self(lines.reveal().lines().filter_map(Fingerprint::from_hex).collect())
    }

    /// Leaves out the secrets that mqctl's Secret still contains. A rotation records the old secret
    /// before it replaces it, and may be interrupted in between.
    pub(crate) fn exclude_in_use(&mut self, in_use: &SecretStore) {
        for secret in SecretKind::ALL.into_iter().filter_map(|kind| in_use.get(kind)) {
            self.0.retain(|retired| *retired != secret.fingerprint());
        }
    }

    pub(crate) fn contains(&self, secret: &Secret) -> bool {
        self.0.contains(&secret.fingerprint())
    }

    /// The value for the Secret after these secrets are retired too.
    pub(crate) fn lines_with(&self, added: &[Fingerprint]) -> String {
        let added = added.iter().filter(|fingerprint| !self.0.contains(fingerprint));
        self.0.iter().chain(added).map(Fingerprint::digits).collect::<Vec<_>>().join("\n")
    }
}
