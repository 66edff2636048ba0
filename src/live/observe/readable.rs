//! Reads as much of a release as the user's permissions allow, for `doctor` and `status`.

use anyhow::Result;

use super::StateQuery;
use super::query::OPTIONAL_KINDS;
use crate::kube::lease;
use crate::kube::read::Objects;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::failed_read::{FailedRead, Read};
use crate::live::ownership;
use crate::live::state::ClusterState;
use crate::profile::Release;

impl StateQuery<'_> {
    /// Returns the release's state, plus any forbidden reads of Secrets and `ConfigMaps`. The other
    /// objects are still useful without them.
    ///
    /// # Errors
    /// Any other read failed.
    pub(crate) fn read_objects(
        &self,
        objects: &Objects,
    ) -> Result<(ClusterState, Vec<FailedRead>)> {
        let state = self.parse_objects(objects)?;
        objects
            .require_readable_except(|kind| kind == "secret" || OPTIONAL_KINDS.contains(&kind))?;

        let mut failed_reads = Vec::new();
        for (subject, reason) in objects.unknown() {
            let read = match subject.split_once('/') {
                Some(("secret", _)) => Read::Objects,
                Some(("configmap", _)) => Read::ConfigMaps,
                _ => continue,
            };
            failed_reads.push(FailedRead::from_reason(read, reason));
        }
        Ok((state, failed_reads))
    }
}

impl ClusterState {
    /// For reports: decides whether the Lease's holder was at work when the objects were read.
    pub(crate) fn judge_lease(&mut self, tools: &Tools, release: &Release, now: jiff::Timestamp) {
        let has_open_entry = self.journal.history.last().is_some_and(|it| it.outcome.is_none());
        let is_in_progress = has_open_entry || self.operation().is_some();
        let Some(held) = &mut self.lease else { return };

        // The process may have finished normally since then. If so, it has released its Lease.
        if held.is_expired
            && let Ok(current) = lease::fetch(tools, &release.target, &release.names.lease)
        {
            held.is_expired = current.is_some_and(|current| current.has_same_holder(held));
        }

        // A process on another machine counts as dead once it has stopped renewing the Lease.
        held.is_expired |= is_in_progress && held.is_stale(now);
    }

    /// Reports a failed read if the StatefulSet is annotated as part of this release but Helm
    /// doesn't list it.
    pub(crate) fn lost_release(&self, target: &Target) -> Option<FailedRead> {
        let owner = ownership::release_of(&self.stateful_set.as_ref()?.manifest)?;
        if self.release.is_present() || owner != target.release {
            return None;
        }

        let reason = "the StatefulSet belongs to a release that Helm does not list";
        let hint = "use the HELM_DRIVER that the release was installed with";
        Some(FailedRead::new(Read::HelmList, reason).hint(hint))
    }
}
