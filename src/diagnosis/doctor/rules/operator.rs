//! Rules for releases managed by the RabbitMQ Cluster Operator.

use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::kube::objects::rabbitmq_cluster::PAUSE_LABEL;
use crate::kube::operator;
use crate::live::state::PodState;
use crate::live::state::operator::show_pods;
use crate::rabbitmq::versions::{Series, Version};
use crate::text::mqctl;

/// What the operator's startup probe requests since operator 2.22.
const STARTUP_CHECK: &str = "/api/health/checks/reached-target-cluster-size";
const STARTUP_CHECK_SINCE: Version = Version(Series(4, 2), 4);

/// Symptom: the StatefulSet is missing or does not change, or the RabbitmqCluster does not go away.
/// Cause: the operator is paused, isn't running, or refuses the change, as it does with a
/// scale-down.
/// Source: rabbitmq/cluster-operator 2.20.0, `internal/controller`.
pub(super) fn not_reconciled(snapshot: &Snapshot) -> Option<Finding> {
    let state = &snapshot.cluster;
    let cluster = state.rabbitmq_cluster.as_ref()?;
    let name = &snapshot.profile.name;

    if let Some(time) = &cluster.metadata.deletion_timestamp {
        let title = "the RabbitmqCluster is waiting for the operator to finish deleting it";
        let finding = Finding::error(ErrorCode::Operator, title)
            .evidence(format!("it was deleted at {time}"))
            .fix(Fix::inspect(show_pods(&snapshot.target)));
        return Some(finding);
    }

    let finding = if cluster.is_paused() {
        if state.needs_paused_operator() {
            return None;
        }
        Finding::error(ErrorCode::Operator, "the operator is paused")
            .evidence(format!("label {PAUSE_LABEL}=true"))
            .fix(Fix::operation(mqctl![
                if snapshot.profile.discovered.is_some() { "start" } else { "upgrade" },
                name
            ]))
    } else if let Some(message) = cluster.failure() {
        Finding::error(ErrorCode::Operator, "the operator cannot apply the RabbitmqCluster")
            .evidence(message)
            .fix(Fix::inspect(mqctl!["plan", name]))
    } else if !state.is_reconciled() {
        Finding::error(ErrorCode::Operator, "the operator has not applied the RabbitmqCluster")
            .evidence("the StatefulSet is missing, or its replicas or values don't match")
            .fix(Fix::inspect(show_pods(&snapshot.target)))
    } else {
        return None;
    };
    Some(finding.warning_if(state.stateful_set.is_some()))
}

/// Symptom: none yet.
/// Cause: the operator makes the RabbitmqCluster the owner of each new volume claim.
/// Source: rabbitmq/cluster-operator 2.20.0, `internal/resource/statefulset.go`.
pub(super) fn owned_claims(snapshot: &Snapshot) -> Option<Finding> {
    let claims = snapshot.cluster.owned_claims();
    if claims.is_empty() || snapshot.profile.unmanaged().is_some() {
        return None;
    }

    let title = "deleting the RabbitmqCluster would delete volumes";
    let finding = Finding::warning(ErrorCode::Retention, title)
        .evidence(format!("it owns {}", claims.join(", ")))
        .fix(Fix::operation(mqctl!["upgrade", snapshot.profile.name]));
    Some(finding)
}

/// Symptom: the brokers boot, but never become ready, and restart every five minutes.
/// Cause: the operator's startup probe uses a health check that older brokers don't have. mqctl's
/// own chart replaces that probe.
/// Source: rabbitmq/cluster-operator issue 2254.
pub(super) fn startup_probe(snapshot: &Snapshot) -> Option<Finding> {
    let brokers = snapshot.brokers_where(|broker| lacks_startup_check(snapshot, broker));
    if brokers.is_empty() {
        return None;
    }

    let title =
        format!("the operator's startup probe needs RabbitMQ {STARTUP_CHECK_SINCE} or later");
    let cluster = operator::object(&snapshot.target);
    let annotation = "rabbitmq.com/legacy-startup-probe=true";
    let finding = Finding::error(ErrorCode::ProbeKill, title)
        .subjects(names(&brokers))
        .evidence(format!("older brokers don't serve {STARTUP_CHECK}, so they never become ready"))
        .fix(Fix::rollout(snapshot.kubectl(&["annotate", &cluster, "--overwrite", annotation])));
    Some(finding)
}

/// Whether the broker is too old to ever pass the operator's startup probe.
pub(super) fn lacks_startup_check(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    let version = broker.version().and_then(Version::parse);

    snapshot.target.has_operator
        && snapshot.template_field("startupProbe")["httpGet"]["path"] == STARTUP_CHECK
        && broker.pod.state != PodState::Ready
        && version.is_some_and(|version| version < STARTUP_CHECK_SINCE)
}
