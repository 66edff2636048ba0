//! Rules for pods that Kubernetes does not create or schedule, and for their volumes.

use crate::chart::refusal;
use crate::cluster::PodState;
use crate::doctor::finding::Finding;
use crate::doctor::remedy;
use crate::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::error::code::ErrorCode;

/// Seconds after which a pod should be scheduled. This takes only a few seconds, even if a volume must be created
/// first.
const SCHEDULING: i64 = 30;

fn should_be_scheduled(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    broker.pod_age(snapshot).is_none_or(|age| age > SCHEDULING)
}

/// Symptom: the StatefulSet exists, but its pods do not.
/// Cause: a quota or a policy rejects them. Only an event of the StatefulSet says so.
/// Source: Kubernetes documentation, Resource Quotas; Pod Security Admission.
pub(super) fn admission(snapshot: &Snapshot) -> Option<Finding> {
    let is_rejected = |broker: &&BrokerSnapshot| matches!(broker.pod.state, PodState::Rejected(_));
    let rejected: Vec<&BrokerSnapshot> = snapshot.brokers.iter().filter(is_rejected).collect();
    let first = rejected.first()?;
    let (message, pods) = (first.pod.state.to_string(), names(&rejected));
    let fix = remedy::fix(&remedy::ADMISSION, std::slice::from_ref(&message), snapshot, first);
    Some(
        Finding::error(ErrorCode::Admission, format!("Kubernetes rejects {}", pods.join(", ")))
            .fix(fix.unwrap_or_else(|| accepted_settings(snapshot, &message)))
            .evidence(message)
            .subjects(pods),
    )
}

fn accepted_settings(snapshot: &Snapshot, message: &str) -> String {
    match refusal::values_to_change(message, snapshot.profile.keys()) {
        Some(advice) => format!("{advice}, then: mqctl upgrade {}", snapshot.profile.name),
        None => "change the profile, or ask an administrator for a larger quota or an exception".to_owned(),
    }
}

/// Returns why the scheduler finds no node for the pod.
fn scheduler_message(broker: &BrokerSnapshot) -> Option<&String> {
    match &broker.pod.state {
        PodState::Unschedulable(message) => Some(message),
        _ => None,
    }
}

fn has_no_volume(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    let needs_claim = || {
        scheduler_message(broker).is_some_and(|message| message.to_lowercase().contains("persistentvolumeclaim"))
            && should_be_scheduled(snapshot, broker)
    };
    broker
        .claim
        .as_ref()
        .is_some_and(|claim| claim.status.phase == "Lost" || (claim.status.phase == "Pending" && needs_claim()))
}

/// Symptom: pods stay `Pending` with `unbound immediate PersistentVolumeClaims`.
/// Cause: the claim has no StorageClass, or its StorageClass does not exist or has no provisioner. A StorageClass that
/// waits for the first pod before it creates a volume is not the cause.
/// Source: Kubernetes documentation, Persistent Volumes, "Binding".
pub(super) fn volume_pending(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let claim = broker.claim.as_ref().filter(|_| has_no_volume(snapshot, broker))?;
    let class = if claim.spec.storage_class_name.is_empty() { "the default" } else { &claim.spec.storage_class_name };
    let fix = remedy::fix(&remedy::CLAIM, broker.claim_warning.as_slice(), snapshot, broker);
    let set_class = || snapshot.kubectl(&["get", "storageclasses"]) + "     then `storage: {class: …}` in the profile";
    Some(
        Finding::error(ErrorCode::PvcPending, format!("{} gets no volume", broker.name()))
            .subjects([&claim.metadata.name])
            .evidence(format!("{}: {}, StorageClass {class}", claim.metadata.name, claim.status.phase))
            .evidence_lines(&broker.claim_warning)
            .evidence_lines(scheduler_message(broker))
            .fix(fix.unwrap_or_else(set_class))
            .risk(if claim.spec.volume_name.is_empty() {
                "none: the claim never had a volume"
            } else {
                "the claim had a volume: do not delete the claim"
            }),
    )
}

/// Symptom: pods stay `Pending`.
/// Cause: no node fits because of its memory, CPU, taints or cordon, or because it cannot attach the volume.
/// Source: Kubernetes documentation, Debug Pods, "My pod stays pending".
pub(super) fn unschedulable(snapshot: &Snapshot) -> Option<Finding> {
    let is_unschedulable = |broker: &&BrokerSnapshot| {
        scheduler_message(broker).is_some() && should_be_scheduled(snapshot, broker) && !has_no_volume(snapshot, broker)
    };
    let brokers: Vec<&BrokerSnapshot> = snapshot.brokers.iter().filter(is_unschedulable).collect();
    let message = scheduler_message(brokers.first()?)?;
    let pods = names(&brokers);
    let fix = brokers.iter().find_map(|broker| {
        remedy::fix(&remedy::SCHEDULER, std::slice::from_ref(scheduler_message(broker)?), snapshot, broker)
    });
    Some(
        Finding::error(ErrorCode::Unschedulable, format!("no node can run {}", pods.join(", ")))
            .evidence(message)
            .fix(fix.unwrap_or_else(|| snapshot.kubectl(&["describe", "pod", pods[0]])))
            .subjects(pods)
            .risk("none; the volumes and their data stay"),
    )
}

/// Symptom: all data is gone after a restart.
/// Cause: the data is in an `emptyDir`, which Kubernetes deletes with its pod.
/// Source: Kubernetes documentation, Volumes, "emptyDir".
pub(super) fn ephemeral(snapshot: &Snapshot) -> Option<Finding> {
    let spec = snapshot.cluster.stateful_set_spec()?;
    if spec.template.spec.containers.is_empty() || !spec.volume_claim_templates.is_empty() {
        return None;
    }
    Some(
        Finding::warning(ErrorCode::Ephemeral, "the brokers keep their data in their pods, and lose it with them")
            .evidence("the StatefulSet has no volumeClaimTemplates")
            .fix("export the definitions, then reinstall the release with `storage: {size: …}`")
            .risk("a broker loses its messages whenever its pod is recreated"),
    )
}
