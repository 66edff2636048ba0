//! Reads what `doctor` and `status` can show of a release if the user lacks the permission to read
//! some of its objects.

use anyhow::Result;

use super::StateQuery;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::target::Target;
use crate::live::failed_read::{FailedRead, Read};
use crate::live::journal::StoredJournal;
use crate::live::ownership;
use crate::live::state::{ClusterState, Existence};
use crate::system::process::CommandOutput;

impl StateQuery<'_> {
    /// The state of the release, and the refused reads of Secrets and `ConfigMaps`. The other
    /// objects are useful without them.
    ///
    /// # Errors
    /// Any other failure, and an answer that is empty although one of `others` shows that the
    /// release exists.
    pub(crate) fn read_objects(
        &self,
        get: &CommandOutput,
        others: &[CommandOutput],
    ) -> Result<(ClusterState, Vec<FailedRead>)> {
        let (refused, other_errors): (Vec<&str>, Vec<&str>) =
            get.stderr.lines().partition(|line| {
                let is_optional = line.contains("secrets \"") || line.contains("configmaps \"");
                is_optional && line.contains("forbidden")
            });

        // The reply as it would be if mqctl had not asked for the refused objects.
        let is_only_refused = other_errors.is_empty() && !refused.is_empty();
        let readable = CommandOutput {
            code: if is_only_refused { Some(0) } else { get.code },
            stdout: get.stdout.clone(),
            stderr: other_errors.join("\n"),
            timed_out: get.timed_out,
        };

        let mut state = self.parse_objects(&readable, &[])?;
        if refused.iter().any(|line| line.contains("configmaps \"")) {
            state.evidence = Existence::Unknown;
            if state.stored_journal == StoredJournal::Missing {
                state.stored_journal = StoredJournal::Unknown;
            }
        }
        if kubectl::items(get).is_empty() && others.iter().any(CommandOutput::success) {
            return Err(empty_answer().into());
        }

        let mut failed_reads = Vec::new();
        for line in refused {
            let read =
                if line.contains("configmaps \"") { Read::ConfigMaps } else { Read::Objects };
            let failure = kubectl::from_error_line(&read.to_string(), line);
            failed_reads.push(FailedRead::from_failure(read, failure));
        }
        Ok((state, failed_reads))
    }
}

impl ClusterState {
    /// A failed read if Helm lists no release although Helm's metadata on the StatefulSet name this
    /// one.
    pub(crate) fn lost_release(&self, target: &Target) -> Option<FailedRead> {
        let owner = ownership::release_of(&self.stateful_set.as_ref()?.manifest)?;
        if self.release.is_present() || owner != target.release {
            return None;
        }

        let reason = "helm lists no release, although the StatefulSet belongs to one";
        let hint = "use the HELM_DRIVER that the release was installed with";
        Some(FailedRead::new(Read::HelmList, reason).hint(hint))
    }
}

/// The error for an empty answer. It cannot be right, because the query includes the namespace, and
/// a release always has one.
pub(crate) fn empty_answer() -> Failure {
    Failure::new(
        ErrorKind::Unreachable,
        "`kubectl get`: the answer is empty: not even the namespace exists",
    )
}

/// Refuses an incomplete or damaged answer, because the objects that it lacks would seem to be
/// missing.
pub(crate) fn require_whole(get: &CommandOutput) -> Result<(), Failure> {
    if kubectl::is_whole(get) {
        return Ok(());
    }
    let text = "`kubectl get`: the answer is incomplete or damaged";
    Err(Failure::new(ErrorKind::Unreachable, text).hint("run the same command again"))
}
