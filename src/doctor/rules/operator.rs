//! Rules for releases that the RabbitMQ Cluster Operator runs.

use crate::cluster::operator::show_pods;
use crate::doctor::finding::Finding;
use crate::doctor::snapshot::Snapshot;
use crate::error::code::ErrorCode;
use crate::tools::kubectl::objects::rabbitmq_cluster::PAUSE_LABEL;

/// Symptom: the StatefulSet is missing or does not change, or the RabbitmqCluster does not go away.
/// Cause: the operator is paused, does not run, or refuses the change, as it does with fewer replicas.
/// Source: rabbitmq/cluster-operator 2.20.0, `internal/controller`.
pub(super) fn not_reconciled(snapshot: &Snapshot) -> Option<Finding> {
    let state = &snapshot.cluster;
    let cluster = state.rabbitmq_cluster.as_ref()?;
    let (name, pods) = (&snapshot.profile.name, show_pods(&snapshot.target));
    if let Some(time) = &cluster.metadata.deletion_timestamp {
        let finding = Finding::error(ErrorCode::Operator, "the deletion of the RabbitmqCluster waits for the operator");
        return Some(finding.evidence(format!("it was deleted at {time}")).fix(pods));
    }
    let set = state.stateful_set.as_ref();
    let (title, evidence, fix) = if cluster.is_paused() {
        set.filter(|set| !set.needs_paused_operator())?;
        ("the operator is paused", format!("label {PAUSE_LABEL}=true"), format!("mqctl upgrade {name}"))
    } else if let Some(message) = cluster.failure() {
        ("the operator cannot apply the RabbitmqCluster", message.to_owned(), format!("mqctl plan {name}"))
    } else if !state.is_reconciled() {
        let evidence = "the StatefulSet is missing, or has other replicas or values".to_owned();
        ("the operator has not applied the RabbitmqCluster", evidence, pods)
    } else {
        return None;
    };
    Some(Finding::error(ErrorCode::Operator, title).warning_if(set.is_some()).evidence(evidence).fix(fix))
}

/// Symptom: none yet.
/// Cause: the operator makes the RabbitmqCluster the owner of each new volume claim.
/// Source: rabbitmq/cluster-operator 2.20.0, `internal/resource/statefulset.go`.
pub(super) fn owned_claims(snapshot: &Snapshot) -> Option<Finding> {
    let claims = snapshot.cluster.owned_claims();
    (!claims.is_empty()).then(|| {
        Finding::warning(ErrorCode::Retention, "deleting the RabbitmqCluster would delete volumes")
            .evidence(format!("it owns {}", claims.join(", ")))
            .fix(format!("mqctl upgrade {}", snapshot.profile.name))
    })
}
