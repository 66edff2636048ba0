//! Replaces the pods of brokers that serve nobody. All others restart in a
//! [`Rollout`](super::rollout::Rollout).

use super::guards;
use super::kubectl::{self, Grace};
use crate::engine::Step;
use crate::live::Live;

/// Deletes the pods of stuck or abandoned brokers and waits until they're gone, keeping their
/// volumes. No queue can count on such a broker, so there's no need to wait for majorities.
pub(crate) fn delete(live: &Live, step: Step, pods: &[String]) -> Step {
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

/// Like [`delete`], for an abandoned broker. If its node isn't responding, the pod is
/// force-deleted, and the node must stay off.
pub(crate) fn give_up(live: &Live, step: Step, pod: &str, is_node_lost: bool) -> Step {
    let grace = if is_node_lost { Grace::Forced } else { Grace::Short };
    guards::announce_lost_data(live, step.run(kubectl::delete_pods(live.target(), &[pod], grace)))
}
