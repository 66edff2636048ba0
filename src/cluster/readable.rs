//! Reads what `doctor` and `status` can show of a release if the user lacks the permission to read some of its objects.

use anyhow::Result;

use super::observe::StateQuery;
use super::{ClusterState, Target, ownership};
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::tools::kubectl;
use crate::tools::process::CommandOutput;
use crate::tools::verdict::FailedRead;

impl StateQuery<'_> {
    /// Returns the state of the release, and the refused reads of Secrets and `ConfigMaps`. The other objects are
    /// useful without them.
    ///
    /// # Errors
    /// Any other failure, and an answer that is empty although one of `others` shows that the release exists.
    pub(crate) fn read_objects(
        &self,
        get: &CommandOutput,
        others: &[CommandOutput],
    ) -> Result<(ClusterState, Vec<FailedRead>)> {
        const GET: &str = "kubectl get";
        let is_optional = |line: &&str| ["secrets \"", "configmaps \""].iter().any(|kind| line.contains(kind));
        let (refused, rest): (Vec<&str>, Vec<&str>) =
            get.stderr.lines().partition(|line| is_optional(line) && line.contains("forbidden"));
        let code = if rest.is_empty() && !refused.is_empty() { Some(0) } else { get.code };
        let readable =
            CommandOutput { code, stdout: get.stdout.clone(), stderr: rest.join("\n"), timed_out: get.timed_out };
        let state = self.parse_objects(&readable)?;
        if kubectl::items(get).is_empty() && others.iter().any(CommandOutput::success) {
            return Err(empty_answer().into());
        }
        let one = |line: &str| FailedRead::from_failure(GET, kubectl::from_error_line(GET, line));
        Ok((state, refused.into_iter().map(one).collect()))
    }
}

impl ClusterState {
    /// Returns a failed read if Helm lists no release although Helm's metadata on the StatefulSet name this one.
    pub(crate) fn lost_release(&self, target: &Target) -> Option<FailedRead> {
        let set = self.stateful_set.as_ref().filter(|_| self.release.is_none())?;
        ownership::release_of(&set.manifest).filter(|release| *release == target.release.as_str())?;
        let reason = "helm lists no release, although the StatefulSet belongs to one";
        Some(FailedRead::new("helm list", reason).hint("use the HELM_DRIVER that the release was installed with"))
    }
}

/// Returns the error for an empty answer. It cannot be right, because the query includes the namespace, and a release
/// always has one.
pub(super) fn empty_answer() -> Failure {
    Failure::new(ExitCode::Unreachable, "`kubectl get`: the answer is empty: not even the namespace exists")
}

/// Refuses an incomplete or damaged answer, because the objects that it lacks would seem to be missing.
pub(super) fn require_whole(get: &CommandOutput) -> Result<(), Failure> {
    if kubectl::is_whole(get) {
        return Ok(());
    }
    let text = "`kubectl get`: the answer is incomplete or damaged";
    Err(Failure::new(ExitCode::Unreachable, text).hint("run the same command again"))
}
