//! Reads as much of a release as the user's permissions allow, for the commands that only report.

use anyhow::Result;
use serde_json::Value;

use super::StateQuery;
use crate::context::Context;
use crate::kube::lease;
use crate::kube::read::Objects;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::failed_read::{FailedRead, Read};
use crate::live::ownership;
use crate::live::state::helm_records::{self, HelmRecords};
use crate::live::state::{ClusterState, Existence};
use crate::profile::Release;
use crate::system::parallel;

/// What the cluster replied. A report queries the brokers in the meantime, and may show an interim
/// page, so parsing is a separate step.
pub(crate) struct Replies {
    pub(crate) objects: Objects,
    /// `None` if the query didn't ask Helm.
    records: Option<Result<HelmRecords, FailedRead>>,
}

/// A release as far as it could be read.
pub(crate) struct Observation {
    pub(crate) state: ClusterState,
    /// The objects that `state` was parsed from.
    pub(crate) objects: Vec<Value>,
    /// Empty while `state.release` is unknown.
    pub(crate) records: HelmRecords,
    pub(crate) failed: Vec<FailedRead>,
}

impl StateQuery<'_> {
    pub(crate) fn read(&self, context: &Context) -> Replies {
        let (objects, records) = parallel::both(
            || context.tools.read(&self.get()),
            || self.asks_helm.then(|| helm_records::fetch_for_report(context, self.release)),
        );
        Replies { objects, records }
    }

    /// The other objects are still useful without the Secrets, the ConfigMaps or Helm's records.
    ///
    /// # Errors
    /// Any other read failed.
    pub(crate) fn parse(&self, context: &Context, replies: &Replies) -> Result<Observation> {
        let Replies { objects, records } = replies;
        let mut state = self.parse_state(&context.tools, objects, &["secret"])?;
        state.judge_lease(&context.tools, self.release, context.now());

        let mut failed = Vec::new();
        for (subject, reason) in objects.unknown() {
            let read = match subject.split_once('/') {
                Some(("secret", _)) => Read::Objects,
                Some(("configmap", _)) => Read::ConfigMaps,
                _ => continue,
            };
            failed.push(FailedRead::from_reason(read, reason));
        }

        let mut found = HelmRecords::default();
        match records {
            Some(Ok(records)) => {
                found.clone_from(records);
                state.release = Existence::read(records.release.clone());
                state.renamed_from.clone_from(&records.renamed_from);
                failed.extend(state.lost_release(&self.release.target));
            }
            Some(Err(read)) => failed.push(read.clone()),
            None => {}
        }
        Ok(Observation { state, objects: objects.clone().visible(), records: found, failed })
    }
}

impl ClusterState {
    /// Decides whether the Lease's holder was at work when the objects were read.
    fn judge_lease(&mut self, tools: &Tools, release: &Release, now: jiff::Timestamp) {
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
    fn lost_release(&self, target: &Target) -> Option<FailedRead> {
        let owner = ownership::release_of(&self.stateful_set.as_ref()?.manifest)?;
        if self.release.is_present() || owner != target.release {
            return None;
        }

        let reason = "the StatefulSet belongs to a release that Helm does not list";
        let hint = "use the HELM_DRIVER that the release was installed with";
        Some(FailedRead::new(Read::HelmList, reason).hint(hint))
    }
}
