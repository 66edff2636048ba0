//! Replaces broker pods: one at a time if they're serving clients, or together if they're stuck.

use std::sync::Arc;

use super::guards::{self, ReferenceGuard};
use super::kubectl::{self, Grace};
use super::majorities::{self, MajorityGuard, SmallQueues};
use crate::engine::{Condition, Step, Verb};
use crate::error::Failure;
use crate::live::Live;

/// A rolling restart that changes nothing else, and has passed its guards.
pub(crate) struct Roll<'a> {
    live: &'a Live,
    guard: Arc<MajorityGuard>,
    references: Arc<ReferenceGuard>,
}

impl<'a> Roll<'a> {
    /// `pods` lists every pod that will restart. If the restart `is_resumed`, the broker that went
    /// last may still be booting.
    ///
    /// # Errors
    /// The brokers would come back without their data (exit code 78).
    pub(crate) fn new(live: &'a Live, pods: &[&str], is_resumed: bool) -> Result<Self, Failure> {
        guards::require_persistent_data(live, "a restart")?;

        // With fewer than three brokers every restart interrupts the queues, so a refusal would
        // protect nothing.
        let small_queues = if live.size() >= 3 { SmallQueues::Refuse } else { SmallQueues::Pause };
        let mut guard = MajorityGuard::new(live, pods, small_queues, is_resumed);
        guard.warns = true;

        Ok(Self { live, guard: Arc::new(guard), references: ReferenceGuard::new(live) })
    }

    /// Plans to restart one broker as soon as no queue needs it, and to wait for `until`.
    pub(crate) fn restart(&self, pod: &str, detail: &str, until: Condition) -> Step {
        let mut step = Step::changes(Verb::RESTART, pod, detail);
        step.guards.push(self.references.clone());

        majorities::wait_until_safe_to_stop(step, &self.guard, pod, self.live.size())
            .run(kubectl::delete_pods(self.live.target(), &[pod], Grace::Full).restarting(&[pod]))
            .wait(until)
    }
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
