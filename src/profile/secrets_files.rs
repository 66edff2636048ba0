//! Which files hold a release's secrets.
//!
//! `NAME.secrets.yaml` belongs to the release in the profile's namespace. A copy that `--namespace`
//! puts elsewhere reads it too, but only ever writes `NAME.NAMESPACE.secrets.yaml`. Whatever that
//! file has wins in its namespace.
#![expect(clippy::disallowed_methods, reason = "I/O boundary: looks for the secrets files")]

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::Profile;
use crate::error::Failure;
use crate::system::secret::{SecretKind, SecretStore};
use crate::system::secrets_file::{read_file, require_extension, secrets_file_path};
use crate::system::sops;

pub(crate) struct SecretsFiles {
    /// The only file that mqctl may write for this release.
    pub(crate) own: PathBuf,
    /// `NAME.secrets.yaml`, unless that is `own`.
    pub(crate) shared: Option<PathBuf>,
}

impl Profile {
    pub(crate) fn secrets_files(&self) -> SecretsFiles {
        let shared = secrets_file_path(&self.path, &self.name);
        let namespace = self.other_namespace.as_deref().unwrap_or(self.namespace.as_str());

        // The certificate authority or another profile may have a claim to the usual name.
        let mut name = format!("{}.{namespace}", self.name);
        if namespace == "ca" || self.path.with_file_name(format!("{name}.yaml")).exists() {
            name = format!("{}._{namespace}", self.name);
        }

        let own = secrets_file_path(&self.path, &name);
        if self.other_namespace.is_some() || is_present(&own) {
            SecretsFiles { own, shared: Some(shared) }
        } else {
            SecretsFiles { own: shared, shared: None }
        }
    }

    /// Whether a copy that's being installed saves what it takes from the shared file, so that it
    /// still has it after the original is rotated. A rehearsal has to follow the original, and what
    /// was encrypted must not end up in a plain file.
    pub(crate) fn saves_inherited_secrets(&self) -> bool {
        let shared = self.secrets_files().shared;
        self.rehearsal_of.is_none() && shared.is_some_and(|file| !sops::is_encrypted(&file))
    }
}

impl SecretsFiles {
    /// The file that's read first. It may not exist if there is no other.
    pub(crate) fn nearest(&self) -> &Path {
        self.shared.as_ref().filter(|_| !is_present(&self.own)).unwrap_or(&self.own)
    }

    /// For a command that would otherwise generate other secrets than the ones in a `.yml` file.
    pub(crate) fn require_extension(&self) -> Result<(), Failure> {
        self.shared.iter().chain([&self.own]).try_for_each(|file| require_extension(file))
    }

    /// Returns all secrets, and which credentials only the shared file has.
    ///
    /// # Errors
    /// One of the files is invalid.
    pub(crate) fn read(&self) -> Result<(SecretStore, Vec<SecretKind>)> {
        let mut secrets = read_file(&self.own)?;
        let mut shared = self.shared.as_deref().map(read_file).transpose()?.unwrap_or_default();

        let mut inherited = Vec::new();
        for kind in SecretKind::BOTH {
            if let Some(secret) = shared.remove(kind).filter(|_| secrets.get(kind).is_none()) {
                secrets.insert(kind, secret);
                inherited.push(kind);
            }
        }
        secrets.values.add_missing(&shared.values);
        secrets.users.add_missing(&shared.users);
        Ok((secrets, inherited))
    }
}

/// A dangling link counts, so that it's reported instead of skipped.
fn is_present(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}
