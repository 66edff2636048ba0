//! A release and its revisions, as Helm reports them.

use jiff::Timestamp;
use serde::Deserialize;

use crate::kube::objects::{Kind, ObjectName};
use crate::kube::target::Target;

/// A release as `helm list -o json` prints it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct HelmRelease {
    #[serde(default)]
    pub name: String,
    pub revision: String,
    pub status: String,
    pub chart: String,
    pub updated: String,
    /// Why the revision failed. Only its record has this, and it may quote the chart's objects.
    #[serde(skip)]
    pub reason: Option<String>,
}

impl HelmRelease {
    /// Returns whether the last operation is unfinished, because Helm is either still running or
    /// was interrupted.
    pub fn pending(&self) -> bool {
        self.status.starts_with("pending-") || self.status == "uninstalling"
    }

    /// Whether Helm was interrupted with no revision to roll back to.
    pub(crate) fn needs_uninstall(&self) -> bool {
        matches!(self.status.as_str(), "pending-install" | "uninstalling")
    }

    /// Returns whether an upgrade or rollback is unfinished. If so, the pods may be a mix of the
    /// previous and the next revision.
    pub fn is_interrupted_upgrade(&self) -> bool {
        matches!(self.status.as_str(), "pending-upgrade" | "pending-rollback")
    }

    /// Returns when the last operation started, or `None` if the timestamp can't be parsed.
    pub fn started_at(&self) -> Option<Timestamp> {
        // Go formats times as `2026-11-22 08:57:17.15775346 +0000 UTC`. Drop the trailing zone
        // name.
        let words: Vec<&str> = self.updated.splitn(4, ' ').take(3).collect();
        Timestamp::strptime("%Y-%m-%d %H:%M:%S%.f %z", words.join(" ")).ok()
    }

    pub fn deployed(&self) -> bool {
        self.status == "deployed"
    }

    pub(crate) fn failed(&self) -> bool {
        self.status == "failed"
    }
}

/// One revision of a release, as `helm history -o json` prints it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Revision {
    pub revision: u64,
    pub status: String,
    /// The chart name and version, such as `rabbitmq-16.0.16`.
    pub chart: String,
}

/// The newest revision that worked. A failed rollback leaves none marked as deployed.
pub(crate) fn last_success(history: &[Revision]) -> Option<&Revision> {
    let newest = |status: &str| history.iter().rfind(|revision| revision.status == status);
    newest("deployed").or_else(|| newest("superseded"))
}

/// Returns the Secret where Helm stores a revision.
pub fn record_name(target: &Target, revision: &str) -> ObjectName {
    Kind::Secret.named(&format!("sh.helm.release.v1.{}.v{revision}", target.release))
}
