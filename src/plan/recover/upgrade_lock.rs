//! Removes the lock file that an interrupted schema upgrade has left. Because of it, a broker of RabbitMQ 3 refuses to
//! start. Pure.

use super::Recovery;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::Step;
use crate::tools::kubectl::recovery;

/// The time limit in seconds. RabbitMQ's copy of a large volume may have to be restored.
const TO_UNLOCK: u32 = 3600;

impl Recovery<'_> {
    pub(super) fn is_locked(&self, pod: &str) -> bool {
        let node = self.input.evidence.nodes.iter().find(|node| node.pod == pod && !node.runs);
        node.and_then(|node| node.reading.as_ref()).is_some_and(|reading| reading.upgrade_lock)
    }

    /// Returns the step that removes the lock files. It comes before the step that waits for these brokers, as they
    /// cannot start until then.
    ///
    /// # Errors
    /// The user does not want helper pods.
    pub(super) fn remove_upgrade_locks(&self) -> Result<Option<Step>, Failure> {
        let locked: Vec<String> = self.names.pods.iter().filter(|pod| self.is_locked(pod)).cloned().collect();
        if locked.is_empty() {
            return Ok(None);
        }
        if !self.input.helper_pods {
            let text = format!(
                "the lock file of a schema upgrade on {} can only be removed by a helper pod",
                locked.join(", ")
            );
            return Err(
                Failure::before_changes(ExitCode::Usage, text).hint("run the same command without --no-helper-pods")
            );
        }
        let script = |pod: &String| {
            (pod.clone(), recovery::remove_upgrade_lock(&self.names.data_dir, &self.input.evidence.name_of(pod)))
        };
        let detail = "an interrupted schema upgrade left it, and it prevents each start; RabbitMQ's backup stays";
        let step = Step::changes(format!("remove the lock file on {}", locked.join(", ")), detail);
        let step = self.run_in_helper_pods(step, &locked.iter().map(script).collect::<Vec<_>>(), TO_UNLOCK);
        // The new pods start at once. The old ones would wait for the end of their back-off.
        let again: Vec<String> = locked.iter().filter(|pod| self.input.way.first.contains(pod)).cloned().collect();
        let step = self.delete_pods(step, &again);
        Ok(Some(step.done(format!("lock file removed on {}", locked.join(", ")))))
    }
}
