//! The rule for volumes that are newer than the cluster. The broker joins the cluster again by itself, but the data
//! that only its earlier volume contained is lost.

use crate::doctor::finding::Finding;
use crate::doctor::snapshot::{BrokerSnapshot, Snapshot, duration};
use crate::error::code::ErrorCode;
use crate::recovery::last_run::LastRun;
use crate::recovery::node_reading::PeerEvent;
use crate::tools::helm::HelmRelease;
use crate::tools::timestamp::Timestamp;

/// Seconds that may pass between the creation of two volumes in the same installation: each broker may wait until the
/// one before it is ready.
const MAX_CREATION_GAP: i64 = 3600;
/// Seconds for which a replaced volume is reported.
const REPORTED_FOR: i64 = 7 * 86400;
/// Seconds by which the clocks of two nodes may differ.
const CLOCK_SKEW: i64 = 30;

fn created(broker: &BrokerSnapshot) -> Option<Timestamp> {
    Timestamp::read(&broker.claim.as_ref()?.metadata.creation_timestamp)
}

/// Symptom: all brokers run, but classic queues are empty.
/// Cause: a volume was deleted, and Kubernetes created a new one.
pub(super) fn volume(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let own = created(broker)?;
    let oldest = snapshot.brokers.iter().filter_map(created).min()?;
    let age = snapshot.now.0 - own.0;
    if age >= REPORTED_FOR || own.0 - oldest.0 <= MAX_CREATION_GAP {
        return None;
    }
    let (pod, proof) = (broker.name(), proof_of_replacement(snapshot, broker, own));
    let advice = "publish the messages again; for messages that must survive the loss of a volume, use quorum queues";
    let finding = if proof.is_some() {
        let title = format!("the volume of {pod} was replaced: the messages in its classic queues are lost");
        Finding::warning(ErrorCode::StoppedQ, title).fix(advice)
    } else if was_added(snapshot, own) {
        return None;
    } else {
        let title = format!(
            "{pod} has a newer volume than the others: either the broker is new in the cluster, or its volume was replaced \
             and the messages in its classic queues are lost"
        );
        Finding::information(ErrorCode::StoppedQ, title).fix(format!("if the volume was replaced, {advice}"))
    };
    let oldest = duration(snapshot.now.0 - oldest.0);
    Some(
        finding
            .evidence_lines(proof)
            .evidence(format!("created {} ago, the oldest volume {oldest} ago", duration(age))),
    )
}

/// Returns the evidence that the volume, which was created at `own`, is not the broker's first one.
///
/// Source: Kubernetes documentation, `StatefulSet`, "Deployment and Scaling Guarantees": volumes are created in the
/// order of the pods' ordinals.
fn proof_of_replacement(snapshot: &Snapshot, broker: &BrokerSnapshot, own: Timestamp) -> Option<String> {
    let is_later_but_older = |other: &&BrokerSnapshot| {
        other.pod.ordinal() > broker.pod.ordinal()
            && created(other).is_some_and(|created| own.0 - created.0 > MAX_CREATION_GAP)
    };
    if let Some(later) = snapshot.brokers.iter().find(is_later_but_older) {
        return Some(format!("newer than the volume of {}, which Kubernetes creates later", later.name()));
    }
    let peer = snapshot.brokers.iter().find(|peer| knew(peer, broker.name(), own))?;
    Some(format!("{} was in a cluster with it before", peer.name()))
}

/// Returns whether a revision of the release has added the broker.
fn was_added(snapshot: &Snapshot, own: Timestamp) -> bool {
    let revision = snapshot.cluster.release.as_ref().and_then(HelmRelease::started_at);
    revision.is_some_and(|began| (-CLOCK_SKEW..MAX_CREATION_GAP).contains(&(own.0 - began.as_second())))
}

/// Returns whether the log of `peer` names the broker as a member of its cluster before its volume was created at
/// `own`. A broker whose volume is replaced stops just before that time, and a new broker comes up some time after it.
fn knew(peer: &BrokerSnapshot, pod: &str, own: Timestamp) -> bool {
    let is_earlier = |event: &PeerEvent| event.at < own.plus(if event.down { CLOCK_SKEW } else { -CLOCK_SKEW });
    LastRun::from_log(&peer.log)
        .is_some_and(|run| run.peer_events.iter().any(|event| event.peer == pod && is_earlier(event)))
}
