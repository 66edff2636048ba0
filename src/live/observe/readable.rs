//! Reads as much of a release as the user's permissions allow, for `doctor` and `status`.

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
    /// Returns the release's state, plus any forbidden reads of Secrets and `ConfigMaps`. The other
    /// objects are still useful without them.
    ///
    /// # Errors
    /// Any other failure, or an empty response when one of `others` shows that the release exists.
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

        // Pretend that mqctl never asked for the forbidden objects.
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

/// The error for an empty response. That can't be right, because the query includes the namespace,
/// and a release always has one.
pub(crate) fn empty_answer() -> Failure {
    Failure::new(
        ErrorKind::Unreachable,
        "`kubectl get`: the response was empty; even the namespace is missing",
    )
}

/// Rejects an incomplete or malformed response, which would make objects appear to be missing.
pub(crate) fn require_complete(get: &CommandOutput) -> Result<(), Failure> {
    if kubectl::is_complete(get) {
        return Ok(());
    }
    let text = "`kubectl get`: the response was incomplete or malformed";
    Err(Failure::new(ErrorKind::Unreachable, text).hint("run the same command again"))
}
