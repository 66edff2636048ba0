//! The passwords and Erlang cookies that a release no longer uses.
//!
//! Other checkouts still have them after a rotation, and without this record mqctl couldn't tell
//! them from new secrets that the user chose. The record is a separate Secret, so it survives if
//! the credentials Secret is lost or purged. It isn't a ConfigMap, because a fingerprint can be
//! used to crack a weak password.

use crate::kube::objects::SecretObject;
use crate::system::secret::{Fingerprint, Secret, SecretKind, SecretStore};

/// The Secret key, which holds one fingerprint per line.
pub(crate) const FINGERPRINTS_KEY: &str = "fingerprints";

/// The fingerprints of a release's retired secrets, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RetiredSecrets(Vec<Fingerprint>);

impl RetiredSecrets {
    pub(crate) fn read(object: &SecretObject) -> Self {
        let Some(lines) = object.decode(FINGERPRINTS_KEY) else { return Self::default() };
        Self(lines.reveal().lines().filter_map(Fingerprint::from_hex).collect())
    }

    /// Drops the secrets that are still in mqctl's Secret. A rotation records the old secret before
    /// replacing it, and can be interrupted in between.
    pub(crate) fn exclude_in_use(&mut self, in_use: &SecretStore) {
        for secret in SecretKind::ALL.into_iter().filter_map(|kind| in_use.get(kind)) {
            self.0.retain(|retired| *retired != secret.fingerprint());
        }
    }

    pub(crate) fn contains(&self, secret: &Secret) -> bool {
        self.0.contains(&secret.fingerprint())
    }

    /// The value to store once these secrets are retired too.
    pub(crate) fn lines_with(&self, added: &[Fingerprint]) -> String {
        let added = added.iter().filter(|fingerprint| !self.0.contains(fingerprint));
        self.0.iter().chain(added).map(Fingerprint::digits).collect::<Vec<_>>().join("\n")
    }
}
