//! Rules for the release, its namespace and its StatefulSet.

use super::journal::explaining_operation;
use crate::chart::settings::Place;
use crate::diagnosis::doctor::fixes::{self, Change};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::finding::{Finding, Fix, pods_do};
use crate::diagnosis::forecast::lint::survived;
use crate::error::code::ErrorCode;
use crate::live::discovery::Correction;
use crate::live::state::{PodState, ScaledToZero};
use crate::text::mqctl;

/// A rollout counts as stalled after this many seconds without a new pod.
const ROLLOUT_PAUSE: i64 = 600;

/// Symptom: no broker responds.
/// Cause: the StatefulSet was scaled to zero, or it does not exist. The release was never installed
/// or was deleted, or the StatefulSet was deleted without its pods and not recreated.
/// Source: Kubernetes documentation, StatefulSet, "Deleting a StatefulSet".
pub(super) fn not_installed(snapshot: &Snapshot) -> Option<Finding> {
    let cluster = &snapshot.cluster;
    if cluster.recovery().is_some() || explaining_operation(snapshot).is_some() {
        return None;
    }
    if cluster.stateful_set.is_some() {
        return stopped(snapshot);
    }

    // Other rules explain why the operator hasn't created the StatefulSet, or why it has a
    // different name.
    let awaits_operator =
        cluster.rabbitmq_cluster.as_ref().is_some_and(|cluster| !cluster.is_paused());
    if awaits_operator || cluster.foreign_chart(&snapshot.profile).is_some() {
        return None;
    }

    let title = if cluster.pods.is_empty() {
        "the release is not installed"
    } else {
        "the pods are running without a StatefulSet"
    };
    let volumes: Vec<&str> =
        cluster.claims.iter().map(|claim| claim.metadata.name.as_str()).collect();
    let evidence = if volumes.is_empty() {
        "no StatefulSet and no volumes".to_owned()
    } else {
        format!("no StatefulSet; existing volumes: {}", volumes.join(", "))
    };

    let install = Fix::operation(mqctl!["install", snapshot.profile.name]);
    let fix = match &snapshot.correction {
        Some(Correction { setting, flag, remark }) => {
            let correct = setting
                .as_ref()
                .map_or_else(|| Fix::manual(format!("use {flag}")), Fix::edit_profile);
            correct.note(remark).or(install.note("for a new release"))
        }
        None => install,
    };

    let finding = Finding::error(ErrorCode::NotInstalled, title)
        .evidence(evidence)
        .fix(fix)
        .caution(start_risk(snapshot));
    Some(finding)
}

/// Reports a cluster that was stopped by `mqctl stop` or another tool. That isn't an error, because
/// the brokers can start again from their volumes.
fn stopped(snapshot: &Snapshot) -> Option<Finding> {
    let scaled = ScaledToZero::read(&snapshot.raw_set, snapshot.cluster.journal.stop.as_ref())?;

    let title = "the cluster was stopped on purpose (scaled to zero)";
    let finding = Finding::info(ErrorCode::ScaledToZero, title)
        .evidence(scaled.to_string())
        .fix(Fix::operation(snapshot.cluster.start_command(&snapshot.profile)));
    Some(finding)
}

/// Returns the risk of an install, which starts all brokers together. The volumes show which broker
/// stopped last, but only a recovery reads them.
fn start_risk(snapshot: &Snapshot) -> String {
    if snapshot.cluster.claims.len() < 2 {
        return "existing volumes are reused as is".to_owned();
    }

    format!(
        "but unless you ran `{}`, first find out which broker stopped last with `{}`",
        mqctl!["delete"],
        mqctl!["recover", snapshot.profile.name, "--evidence-only"]
    )
}

/// Symptom: objects disappear, and no new ones can be created.
/// Cause: the namespace is being deleted.
/// Source: Kubernetes documentation, Namespaces.
pub(super) fn namespace(snapshot: &Snapshot) -> Option<Finding> {
    let reason = snapshot.cluster.namespace_deletion.as_ref()?;

    let title = format!("namespace `{}` is being deleted", snapshot.profile.namespace);
    let risk = "Kubernetes will also delete the volume claims; only volumes with the Retain reclaim \
         policy will survive";
    let finding = Finding::error(ErrorCode::Namespace, title)
        .fix(Fix::inspect(snapshot.kubectl(&["get", "persistentvolumes"])))
        .risk(risk);
    Some(if reason.is_empty() { finding } else { finding.evidence(reason) })
}

/// Symptom: brokers are missing, but no pod is failing.
/// Cause: the StatefulSet was scaled down, but not through the profile.
/// Source: Kubernetes documentation, StatefulSet, "Deployment and Scaling Guarantees".
pub(super) fn scaled_down(snapshot: &Snapshot) -> Option<Finding> {
    let ordinals = snapshot.ordinals();
    let replicas = ordinals.len();
    let desired = snapshot.brokers.len();
    // If the ordinals start above zero or a command is running, brokers are being held back on
    // purpose.
    let is_on_purpose = ordinals.start > 0
        || snapshot.active_lease().is_some()
        || snapshot.cluster.journal.recovery.is_some()
        || explaining_operation(snapshot).is_some();
    if replicas == 0 || replicas >= desired || is_on_purpose {
        return None;
    }

    let missing = snapshot.brokers_where(|broker| {
        broker.pod.ordinal().is_some_and(|ordinal| !ordinals.contains(&ordinal))
    });

    // kubectl can bring members back, but it won't add queue replicas on new brokers.
    let members =
        snapshot.running().filter_map(BrokerSnapshot::members).map(|members| members.len()).max();
    let has_profile = snapshot.profile.discovered.is_none();
    let fix = if has_profile && members.is_some_and(|members| members < desired) {
        Fix::operation(mqctl!["upgrade", snapshot.profile.name])
    } else {
        let set = &snapshot.names.stateful_set;
        Fix::in_place(snapshot.kubectl(&[
            "scale",
            "statefulset",
            set,
            "--replicas",
            &desired.to_string(),
        ]))
    };

    let source = if has_profile { "in the profile" } else { "with a volume" };
    let title = format!("the StatefulSet was scaled to {replicas} of {desired} brokers");
    let finding = Finding::error(ErrorCode::FewerNodes, title)
        .subjects(names(&missing))
        .evidence(format!("replicas: {replicas} in the StatefulSet, {desired} {source}"))
        .fix(fix);
    Some(finding)
}

/// Symptom: one broker restarts, and the other stops serving clients.
/// Cause: half of an even number of brokers is not a majority.
/// Source: RabbitMQ documentation, Clustering Guide, "Node Count and Quorum".
pub(super) fn even_number(snapshot: &Snapshot) -> Option<Finding> {
    let ordinals = snapshot.ordinals();
    let replicas = ordinals.len();
    // If the ordinals start above zero, a recovery is holding brokers back so that the most
    // up-to-date one starts first. If the profile asks for more brokers, another finding covers
    // that.
    if replicas == 0 || replicas % 2 == 1 || ordinals.start > 0 || snapshot.brokers.len() > replicas
    {
        return None;
    }

    let finding = Finding::warning(ErrorCode::TwoNodes, survived(replicas as u64))
        .evidence(format!("StatefulSet: replicas {replicas}"))
        .fix(fixes::apply(snapshot, &[Change::field(Place::Replicas, &[], replicas + 1)]));
    Some(finding)
}

/// Symptom: a value was changed, but the broker behaves as before.
/// Cause: pods are still running the previous template, and no rollout is replacing them. That can
/// be due to a rollout partition, the `OnDelete` update strategy, or a stalled rollout.
/// Source: Kubernetes documentation, StatefulSet, "Update strategies".
pub(super) fn old_template(snapshot: &Snapshot) -> Option<Finding> {
    let revision = snapshot.cluster.stateful_set.as_ref()?.revision.as_ref()?;
    let outdated = snapshot.brokers_where(|broker| {
        broker.pod.revision.as_ref().is_some_and(|of_pod| of_pod != revision)
    });
    let is_settled = snapshot.brokers.iter().all(|broker| {
        broker.pod.state == PodState::Ready && broker.running_for(snapshot) > ROLLOUT_PAUSE
    });
    if outdated.is_empty() || !is_settled || snapshot.cluster.is_rollout_paused() {
        return None;
    }

    let pods = names(&outdated);
    let title = format!(
        "{} without the release's latest changes",
        pods_do(&pods, "is running", "are running")
    );
    let finding = Finding::warning(ErrorCode::ConfNotRolled, title)
        .evidence(format!(
            "StatefulSet: revision {revision}; no pod was recreated in the last 10 minutes"
        ))
        .fix(Fix::delete_pods(&snapshot.target, &[], &[pods[0]]))
        .caution("wait until all brokers are ready again before deleting the next pod")
        .subjects(pods);
    Some(finding)
}
