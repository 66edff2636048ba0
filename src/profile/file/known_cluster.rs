//! Detects that the kube context of a profile leads to another cluster than before. kubeadm names
//! every context `kubernetes-admin@kubernetes`, and k3s names it `default`. The name alone does not
//! tell staging from production.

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
    /// The file that stores the description of the cluster, in the user's state folder.
    pub(crate) file: PathBuf,
    /// The description of the cluster from `Kubeconfig::cluster`.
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

    /// Checks that the context still leads to the cluster that mqctl last changed with this
    /// profile.
    ///
    /// # Errors
    /// The context leads to another cluster.
    #[expect(clippy::disallowed_methods, reason = "door: reads which cluster it was")]
    pub(crate) fn require_same(&self, profile: &Profile, context: &str) -> Result<()> {
        let known = fs_err::read_to_string(&self.file).unwrap_or_default();
        if known.is_empty() || known.trim() == self.cluster {
            return Ok(());
        }

        let message = format!(
            "kube context `{context}` leads to another cluster than when mqctl last changed \
             `{}`\n  then: {}\n  now:  {}",
            profile.name,
            known.trim(),
            self.cluster
        );
        let forget = Command::new(["rm"]).path(&self.file);
        Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(text!["if the profile belongs to the new one: ", forget])
            .code(ErrorCode::Context)
            .into())
    }

    /// Stores the cluster. mqctl calls this before it changes anything on the cluster.
    pub(crate) fn remember(&self) -> Result<()> {
        atomic_file::write(&self.file, &format!("{}\n", self.cluster), Readers::OwnerOnly)
    }
}
