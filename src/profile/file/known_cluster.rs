//! Detects when a profile's kube context points to a different cluster than before. kubeadm calls
//! every context `kubernetes-admin@kubernetes` and k3s calls it `default`, so the name alone can't
//! distinguish staging from production.

use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::profile::Profile;
use crate::system::atomic_file::{self, Readers};
use crate::system::digest;
use crate::text::{Command, text};

/// The cluster that a profile with a `context` belongs to.
#[derive(Debug)]
pub(crate) struct KnownCluster {
    /// Where the cluster description is stored, in the user's state directory.
    pub(crate) file: PathBuf,
    /// The cluster description from `Kubeconfig::cluster`.
    cluster: String,
}

impl KnownCluster {
    pub(crate) fn new(state: &Path, profile: &Profile, context: &str, cluster: String) -> Self {
        let path = std::fs::canonicalize(&profile.path).unwrap_or_else(|_| profile.path.clone());
        let name = digest::sha256_prefix(
            [path.as_os_str().as_encoded_bytes(), b"\0", context.as_bytes()],
            32,
        );
        Self { file: state.join("mqctl/.clusters").join(name), cluster }
    }

    /// Checks that the context still points to the cluster that mqctl last changed with this
    /// profile.
    ///
    /// # Errors
    /// Fails if it points to a different cluster.
    #[expect(clippy::disallowed_methods, reason = "I/O boundary: reads the recorded cluster")]
    pub(crate) fn require_same(&self, profile: &Profile, context: &str) -> Result<()> {
        let known = fs_err::read_to_string(&self.file).unwrap_or_default();
        if known.is_empty() || known.trim() == self.cluster {
            return Ok(());
        }

        let message = format!(
            "kube context `{context}` points to a different cluster than when mqctl last \
             changed `{}`\n  then: {}\n  now:  {}",
            profile.name,
            known.trim(),
            self.cluster
        );
        let forget = Command::new(["rm"]).path(&self.file);
        Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(text!["if the new cluster is the right one, run ", forget])
            .code(ErrorCode::Context)
            .into())
    }

    /// Records the cluster. Called before making any change to it.
    pub(crate) fn remember(&self) -> Result<()> {
        atomic_file::write(&self.file, &format!("{}\n", self.cluster), Readers::OwnerOnly)
    }
}
