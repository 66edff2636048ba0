//! Replaces broker pods: one at a time if they're serving clients, or together if they're stuck.

use std::sync::Arc;

use super::guards::{self, ReferenceGuard};
use super::kubectl::{self, Grace};
use super::majorities::{self, MajorityGuard, SmallQueues};
use crate::engine::{Condition, Step, Verb};
use crate::error::Failure;
use crate::live::Live;

/// Why the brokers restart.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RollReason {
    /// `mqctl restart`. After an interruption, the broker that restarted last may still be booting.
    Request { is_resumed: bool },
    /// A deploy changed files that the brokers only read at boot. `brokers` is the size after it.
    NewConfiguration { brokers: u32 },
}

/// A rolling restart that has passed its guards.
pub(crate) struct Roll<'a> {
    live: &'a Live,
    /// The number of brokers during the restart.
    size: u32,
    guard: Arc<MajorityGuard>,
    /// `None` for a deploy, which checks the references in its new template itself.
    references: Option<Arc<ReferenceGuard>>,
}

impl<'a> Roll<'a> {
    /// `pods` lists every pod that will restart.
    ///
    /// # Errors
    /// The brokers would come back without their data (exit code 78). A deploy asks the user to
    /// type the release name instead, because it may be the fix.
    pub(crate) fn new(live: &'a Live, reason: RollReason, pods: &[&str]) -> Result<Self, Failure> {
        let (size, references) = match reason {
            RollReason::Request { .. } => {
                guards::require_persistent_data(live, "a restart")?;
                (live.size(), Some(ReferenceGuard::new(live)))
            }
            RollReason::NewConfiguration { brokers } => (brokers, None),
        };

        // With fewer than three brokers every restart interrupts the queues, so a refusal would
        // protect nothing. Nor should a queue with one member make a change impossible.
        let is_optional = matches!(reason, RollReason::Request { .. });
        let small_queues =
            if is_optional && size >= 3 { SmallQueues::Refuse } else { SmallQueues::Pause };

        let may_be_booting = reason != RollReason::Request { is_resumed: false };
        let mut guard = MajorityGuard::new(live, pods, small_queues, may_be_booting);
        guard.warns = !matches!(reason, RollReason::NewConfiguration { .. });
        Ok(Self { live, size, guard: Arc::new(guard), references })
    }

    /// Plans to restart one broker as soon as no queue needs it, and to wait for `until`.
    pub(crate) fn restart(&self, pod: &str, detail: &str, until: Condition) -> Step {
        let mut step = Step::changes(Verb::RESTART, pod, detail);
        if let Some(references) = &self.references {
            step.guards.push(references.clone());
        }

        let step = majorities::wait_until_safe_to_stop(step, &self.guard, pod, self.size)
            .run(kubectl::delete_pods(self.live.target(), &[pod], Grace::Full).restarting(&[pod]))
            .wait(until);
        guards::announce_lost_data(self.live, step)
    }
}

/// Marks a step that changes the pod template, which makes Kubernetes replace all pods. If their
/// data won't survive, the user has to confirm with the release name.
pub(crate) fn by_controller(live: &Live, step: Step) -> Step {
    guards::announce_lost_data(live, step)
}

/// Deletes the pods of stuck or abandoned brokers and waits until they're gone, keeping their
/// volumes. No queue can count on such a broker, so there's no need to wait for majorities.
pub(crate) fn delete_stuck_pods(live: &Live, step: Step, pods: &[String]) -> Step {
    // Without its kubelet, a pod would never finish terminating.
    let lost = live.lost_pods();
    let pods: &Vec<_> = &pods.iter().filter(|pod| !lost.contains(&pod.as_str())).collect();
    if pods.is_empty() {
        return step;
    }
    guards::announce_lost_data(
        live,
        step.run(kubectl::delete_pods(live.target(), pods, Grace::Short)),
    )
}

/// Like [`delete_stuck_pods`], for an abandoned broker. If its node isn't responding, the pod is
/// force-deleted, and the node must stay off.
pub(crate) fn give_up_pod(live: &Live, step: Step, pod: &str, is_node_lost: bool) -> Step {
    let grace = if is_node_lost { Grace::Forced } else { Grace::Short };
    guards::announce_lost_data(live, step.run(kubectl::delete_pods(live.target(), &[pod], grace)))
}
