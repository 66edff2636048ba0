//! Removes the lock file that an interrupted schema upgrade has left. Because of it, a broker of
//! RabbitMQ 3 refuses to start.

use super::Recovery;
use crate::engine::Step;
use crate::error::{ErrorKind, Failure};
use crate::kube::recovery;

/// The time limit of a helper pod. RabbitMQ's copy of a large volume may have to be restored.
const UNLOCK_SECONDS: u32 = 3600;

impl Recovery<'_> {
    /// Returns the step that removes the lock files. It comes before the step that waits for these
    /// brokers, as they cannot start until then.
    ///
    /// # Errors
    /// The user does not want helper pods.
    pub(super) fn remove_upgrade_locks(&self) -> Result<Option<Step>, Failure> {
        let mut locked = self.names.pods.clone();
        locked.retain(|pod| self.is_locked(pod));
        if locked.is_empty() {
            return Ok(None);
        }

        let list = locked.join(", ");
        if !self.input.helper_pods {
            let message = format!(
                "the lock file of a schema upgrade on {list} can only be removed by a helper pod"
            );
            return Err(Failure::before_changes(ErrorKind::Usage, message)
                .hint("run the same command without --no-helper-pods"));
        }

        let mut scripts = Vec::new();
        for pod in &locked {
            let broker = self.evidence.name_of(pod);
            let script = recovery::remove_upgrade_lock(&self.names.data_dir, &broker);
            scripts.push((pod.clone(), script));
        }
        let detail = "an interrupted schema upgrade left it, and it prevents each start; \
                      RabbitMQ's backup stays";
        let step = Step::changes(format!("remove the lock file on {list}"), detail)
            .done(format!("lock file removed on {list}"));
        let step = self.run_in_helper_pods(step, &scripts, UNLOCK_SECONDS);

        // The new pods start at once. The old ones would wait for the end of their back-off.
        let recreated: Vec<String> =
            locked.into_iter().filter(|pod| self.details.first.contains(pod)).collect();
        Ok(Some(self.delete_pods(step, &recreated)))
    }

    pub(super) fn is_locked(&self, pod: &str) -> bool {
        self.evidence.node(pod).is_some_and(|node| !node.runs && node.has_upgrade_lock())
    }
}
