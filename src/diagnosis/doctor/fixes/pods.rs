//! Gets a change into the pods.

use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::finding::Fix;
use crate::kube::objects::pod::PodSpec;
use crate::live::state::PodState;
use crate::text::mqctl;

/// A StatefulSet waits for a pod that isn't ready instead of replacing it. Pods that are still
/// serving clients are deleted one at a time.
pub(super) fn delete_stuck_pods(snapshot: &Snapshot) -> Option<Fix> {
    let is_stuck = |broker: &&BrokerSnapshot| {
        broker.pod.exists()
            && !matches!(broker.pod.state, PodState::Ready | PodState::Terminating)
            && !snapshot.cluster.journal.given_up.contains(&broker.pod.name)
    };
    let mut stuck: Vec<&BrokerSnapshot> = snapshot.not_running().filter(is_stuck).collect();
    if stuck.is_empty() {
        stuck.extend(snapshot.running().find(is_stuck));
    }
    if stuck.is_empty() || snapshot.profile.is_deployment() {
        return None;
    }

    Some(Fix::delete_stuck_pods(&snapshot.target, &names(&stuck)))
}

/// Returns the command that gets a change into the pods, if one is needed. `has_rollout` is true if
/// the change triggers a rollout by itself.
pub(super) fn replace_pods(snapshot: &Snapshot, has_rollout: bool) -> Option<Fix> {
    if let Some(discovered) = snapshot.profile.unmanaged().filter(|it| it.is_deployment()) {
        let restart = snapshot.kubectl(&["rollout", "restart", &discovered.object()]);
        return (!has_rollout).then(|| Fix::rollout(restart));
    }

    let restart = || Fix::rollout(mqctl!["restart", snapshot.profile.name]);
    let needs_restart = !has_rollout || has_added_gate(snapshot);
    delete_stuck_pods(snapshot).or_else(|| needs_restart.then(restart))
}

/// Whether a recovery has added a start gate to the StatefulSet. A deploy would remove it, and the
/// pods are only replaced on request.
pub(super) fn has_added_gate(snapshot: &Snapshot) -> bool {
    snapshot.cluster.pod_spec().is_some_and(PodSpec::has_added_gate)
}
