//! Rules for the release, its namespace and its StatefulSet.

use crate::cluster::{PodState, ScaledToZero};
use crate::doctor::finding::{Finding, pods_do};
use crate::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::error::code::ErrorCode;
use crate::plan::lint::survived;

/// Symptom: pods are held back or missing, or a force boot is still enabled.
/// Cause: a recovery or a rebuild was killed before it had restored everything.
/// Source: the note of `mqctl recover` in the cluster.
pub(super) fn interrupted_recovery(snapshot: &Snapshot) -> Option<Finding> {
    if snapshot.cluster.rebuild().is_some() {
        let finding = Finding::error(ErrorCode::Recovery, "a rebuild has not finished, so definitions may be missing");
        let rebuild = format!("mqctl rebuild {}", snapshot.profile.name);
        let risk =
            format!("the messages on old volumes are lost; if these still exist, `{rebuild} --abandon` keeps them");
        return Some(finding.evidence("mqctl's note on its Secret").fix(rebuild).risk(risk));
    }
    let strategy = snapshot.cluster.recovery().or_else(|| held_back_without_recovery(snapshot))?;
    let recover = format!("mqctl recover {}", snapshot.profile.name);
    if let Some(lease) = snapshot.active_lease() {
        let title = format!("a recovery ({strategy}) is in progress: {lease}");
        let fix = format!("{recover}     if that process has ended");
        return Some(Finding::information(ErrorCode::Recovery, title).fix(fix));
    }
    Some(
        Finding::error(ErrorCode::Recovery, format!("a recovery ({strategy}) was interrupted"))
            .warning_if(snapshot.brokers.iter().all(BrokerSnapshot::runs))
            .evidence("mqctl's note in the cluster, with which `mqctl recover` continues")
            .fix(recover),
    )
}

/// Detects pods that are held back although no recovery is noted. Deleting a release also deletes the note, but the
/// ConfigMap that holds the pods back may stay.
fn held_back_without_recovery(snapshot: &Snapshot) -> Option<String> {
    let is_held_back = snapshot.cluster.pods.iter().any(|pod| pod.state == PodState::HeldBack);
    (snapshot.cluster.pods_held_back && is_held_back).then(|| "pods held back".to_owned())
}

/// Symptom: no broker answers.
/// Cause: the StatefulSet was scaled to zero, or it does not exist. The release was never installed or was deleted, or
/// the StatefulSet was deleted without its pods and not recreated.
/// Source: Kubernetes documentation, StatefulSet, "Deleting a StatefulSet".
pub(super) fn not_installed(snapshot: &Snapshot) -> Option<Finding> {
    let cluster = &snapshot.cluster;
    if cluster.recovery().is_some() || snapshot.interrupted_recovery().is_some() {
        return None;
    }
    if !snapshot.set.is_null() {
        return stopped(snapshot);
    }
    // Other rules say why the operator has not created the StatefulSet, or why it has another name.
    let awaits_operator = cluster.rabbitmq_cluster.as_ref().is_some_and(|cluster| !cluster.is_paused());
    if awaits_operator || cluster.foreign_chart(&snapshot.profile).is_some() {
        return None;
    }
    let title =
        if cluster.pods.is_empty() { "the release is not installed" } else { "the pods run without a StatefulSet" };
    let volumes: Vec<&str> = cluster.claims.iter().map(|claim| claim.metadata.name.as_str()).collect();
    let evidence = if volumes.is_empty() {
        "no StatefulSet and no volumes".to_owned()
    } else {
        format!("no StatefulSet; existing volumes: {}", volumes.join(", "))
    };
    Some(
        Finding::error(ErrorCode::NotInstalled, title)
            .evidence(evidence)
            .fix(format!("mqctl install {}", snapshot.profile.name))
            .risk(risk_of_a_start(snapshot)),
    )
}

/// Reports a cluster that `mqctl stop` or another program has stopped, completely or in part. A complete stop is not an
/// error: the brokers start again from their volumes.
fn stopped(snapshot: &Snapshot) -> Option<Finding> {
    let name = &snapshot.profile.name;
    if let Some(scaled) = ScaledToZero::read(&snapshot.set) {
        return Some(
            Finding::information(ErrorCode::ScaledToZero, "the cluster was stopped on purpose: it has zero replicas")
                .evidence(scaled.to_string())
                .fix(snapshot.cluster.start_command(&snapshot.profile)),
        );
    }
    let stopped = snapshot.cluster.stateful_set.as_ref()?.stopped.as_ref()?;
    Some(
        Finding::error(ErrorCode::ScaledToZero, "the cluster was stopped only in part")
            .evidence(stopped.to_string())
            .fix(format!("mqctl start {name}     or stop the other brokers too: mqctl stop {name}")),
    )
}

/// Returns the risk of an install, which starts all brokers together. The volumes show which broker stopped last, but
/// only a recovery reads them.
fn risk_of_a_start(snapshot: &Snapshot) -> String {
    if snapshot.cluster.claims.len() < 2 {
        return "none: existing volumes are used without changes".to_owned();
    }
    let name = &snapshot.profile.name;
    format!(
        "none after `mqctl delete`; otherwise first find out which broker stopped last: mqctl recover {name} --evidence-only"
    )
}

/// Symptom: objects disappear, and no new ones can be created.
/// Cause: the namespace is being deleted.
/// Source: Kubernetes documentation, Namespaces.
pub(super) fn namespace(snapshot: &Snapshot) -> Option<Finding> {
    let reason = snapshot.cluster.namespace_deletion.as_ref()?;
    Some(
        Finding::error(ErrorCode::Namespace, format!("namespace `{}` is being deleted", snapshot.profile.namespace))
            .evidence_lines(Some(reason).filter(|reason| !reason.is_empty()))
            .fix(snapshot.kubectl(&["get", "persistentvolumes"]))
            .risk("Kubernetes also deletes the volume claims; only volumes with the reclaim policy Retain stay"),
    )
}

/// Symptom: brokers are missing, but no pod fails.
/// Cause: the StatefulSet was scaled down, but not through the profile.
/// Source: Kubernetes documentation, StatefulSet, "Deployment and Scaling Guarantees".
pub(super) fn scaled_down(snapshot: &Snapshot) -> Option<Finding> {
    let (ordinals, desired) = (snapshot.ordinals(), snapshot.brokers.len());
    // If the ordinals start later or a command is running, brokers are held back on purpose.
    let is_on_purpose =
        ordinals.start > 0 || snapshot.active_lease().is_some() || snapshot.interrupted_recovery().is_some();
    if ordinals.is_empty() || ordinals.len() >= desired || is_on_purpose {
        return None;
    }
    let is_missing = |broker: &&BrokerSnapshot| broker.pod.ordinal().is_some_and(|n| !ordinals.contains(&n));
    let missing: Vec<&BrokerSnapshot> = snapshot.brokers.iter().filter(is_missing).collect();
    let replicas = ordinals.len();

    // kubectl can bring members back, but it gives the queues no members on brokers that are new.
    let members = snapshot.running().filter_map(BrokerSnapshot::members).map(|members| members.len()).max();
    let fix = if members.is_some_and(|members| members < desired) {
        format!("mqctl upgrade {}", snapshot.profile.name)
    } else {
        snapshot.kubectl(&["scale", "statefulset", &snapshot.names.stateful_set, "--replicas", &desired.to_string()])
    };
    Some(
        Finding::error(ErrorCode::FewerNodes, format!("the StatefulSet was scaled to {replicas} of {desired} brokers"))
            .subjects(names(&missing))
            .evidence(format!("replicas: {replicas} in the StatefulSet, {desired} in the profile"))
            .fix(fix),
    )
}

/// Symptom: one broker restarts, and the other stops serving clients.
/// Cause: half of an even number of brokers is not a majority.
/// Source: RabbitMQ documentation, Clustering Guide, "Node Count and Quorum".
pub(super) fn even_number(snapshot: &Snapshot) -> Option<Finding> {
    let ordinals = snapshot.ordinals();
    let replicas = ordinals.len();
    // If the ordinals start later, a recovery holds the first brokers back to start the newest one first. If the
    // profile requests more brokers, there is a finding about that.
    if replicas == 0 || replicas % 2 == 1 || ordinals.start > 0 || snapshot.brokers.len() > replicas {
        return None;
    }
    Some(
        Finding::warning(ErrorCode::TwoNodes, survived(replicas as u64))
            .evidence(format!("StatefulSet: replicas {replicas}"))
            .fix(snapshot.upgrade_with(&format!("replicas: {}", replicas + 1))),
    )
}

/// Symptom: a value was changed, but the broker behaves as before.
/// Cause: pods still run with the previous template, and no rollout is in progress that would replace them. Possible
/// reasons are a partition, the update strategy `OnDelete`, or a rollout that stopped.
/// Source: Kubernetes documentation, StatefulSet, "Update strategies".
pub(super) fn old_template(snapshot: &Snapshot) -> Option<Finding> {
    let revision = snapshot.cluster.stateful_set.as_ref()?.revision.as_ref()?;
    let is_old = |broker: &&BrokerSnapshot| broker.pod.revision.as_ref().is_some_and(|of_pod| of_pod != revision);
    let old: Vec<&BrokerSnapshot> = snapshot.brokers.iter().filter(is_old).collect();
    let is_settled = |broker: &BrokerSnapshot| broker.pod.state == PodState::Ready && broker.runs_for(snapshot) > 600;
    if old.is_empty() || !snapshot.brokers.iter().all(is_settled) {
        return None;
    }
    let pods = names(&old);
    let title = format!("{} without the last change of the release", pods_do(&pods, "runs", "run"));
    Some(
        Finding::warning(ErrorCode::ConfNotRolled, title)
            .evidence(format!("StatefulSet: revision {revision}; no pod was recreated for 10 minutes"))
            .fix(snapshot.kubectl(&["delete", "pod", pods[0]]))
            .risk("one broker restarts; delete the next pod only when all brokers are ready again")
            .subjects(pods),
    )
}

/// Symptom: an upgrade is refused.
/// Cause: a recovery recreated the StatefulSet with the pod management policy `Parallel`, but the profile still
/// requests `OrderedReady`. This field is immutable.
/// Source: Kubernetes documentation, StatefulSet, "Pod Management Policies".
pub(super) fn pod_management_policy(snapshot: &Snapshot) -> Option<Finding> {
    if snapshot.profile.is_parallel() || !snapshot.is_parallel() {
        return None;
    }
    let title = "the StatefulSet has the podManagementPolicy Parallel, but the profile requests OrderedReady";
    Some(
        Finding::warning(ErrorCode::Immutable, title)
            .evidence("StatefulSet: podManagementPolicy Parallel")
            .fix(format!("{}     in the profile", snapshot.profile.parallel_setting()))
            .risk("none: with Parallel, the brokers start by themselves after a full shutdown"),
    )
}
