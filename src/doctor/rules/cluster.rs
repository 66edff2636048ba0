//! Rules for brokers that run, but have lost the metadata or do not form one cluster.

use std::collections::BTreeSet;

use crate::cluster::PodState;
use crate::doctor::finding::{Finding, pods_do};
use crate::doctor::snapshot::{BrokerSnapshot, Snapshot, USUAL_START, names};
use crate::error::code::ErrorCode;
use crate::recovery::evidence::EMPTY_SCHEMA_TABLES;
use crate::recovery::metadata_repair::MetadataRepair;
use crate::tools::rabbitmq::{BootPhase, pod_of};

/// Symptom: every pod is ready, but there are no users, virtual hosts or queues any more.
/// Cause: a pod with RabbitMQ 4.3 migrated the metadata of a Mnesia cluster before it refused to start. The brokers
/// that still run have lost their metadata.
/// Source: RabbitMQ documentation, Metadata Store; seen with 4.0.5 and 4.3.6.
pub(super) fn metadata_lost(snapshot: &Snapshot) -> Option<Finding> {
    let pods: Vec<&str> = snapshot.evidence.damaged().map(|broker| broker.pod.as_str()).collect();
    if pods.is_empty() {
        return None;
    }
    let lost = "without metadata: a failed upgrade to 4.3 removed users, virtual hosts and queues";
    let risk = "the data is still in the Khepri stores on the volumes; do not delete a volume or forget a broker";
    let can_repair = MetadataRepair::from_evidence(&snapshot.evidence).is_ok();
    Some(
        Finding::error(ErrorCode::MetadataLost, format!("{} {lost}", pods_do(&pods, "runs", "run")))
            .evidence(format!("Mnesia has {EMPTY_SCHEMA_TABLES} tables left, of more than 20"))
            .subjects(pods)
            .fix(format!("mqctl recover {}", snapshot.profile.name))
            .risk(if can_repair { format!("none; {risk}") } else { risk.to_owned() }),
    )
}

/// Returns the cluster members that the broker knows, from its answer or from its files.
fn known_members(broker: &BrokerSnapshot) -> Vec<String> {
    let reading = broker.evidence.reading.as_ref();
    let of_vm = || reading?.vm.as_ref()?.members.clone();
    let of_files = || Some(reading?.members.clone());
    broker.members().or_else(of_vm).or_else(of_files).unwrap_or_default()
}

/// Returns whether the broker is a cluster of its own without any queue, while another broker knows a larger cluster.
pub(super) fn is_empty_broker(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    let is_alone = broker.members().is_some_and(|members| members == [broker.name()]);
    let is_empty = broker.probe.answer.as_ref().is_some_and(|answer| answer.queues == Some(0));
    let is_in_larger_cluster = |other: &BrokerSnapshot| {
        let counts = if other.runs() { has_booted(other) } else { !other.is_young(snapshot) && !is_joining(other) };
        other.name() != broker.name() && counts && known_members(other).len() > 1
    };
    is_alone && is_empty && snapshot.brokers.iter().any(is_in_larger_cluster)
}

/// Symptom: some clients find no queues, or the list of cluster members changes from request to request.
/// Cause: there are several clusters behind one Service. Either a pod that lost its volume started as an empty broker
/// (EMPTY-BROKER), or brokers formed clusters of their own (SPLIT).
/// Source: RabbitMQ documentation, Cluster Formation and Peer Discovery.
pub(super) fn split(snapshot: &Snapshot) -> Vec<Finding> {
    let (empty, others): (Vec<&BrokerSnapshot>, Vec<&BrokerSnapshot>) =
        snapshot.running().partition(|broker| is_empty_broker(snapshot, broker));
    let others: Vec<&BrokerSnapshot> = others.into_iter().filter(|broker| has_booted(broker)).collect();
    let clusters: BTreeSet<Vec<String>> = others.iter().filter_map(|broker| broker.members()).collect();
    let split = if clusters.len() > 1 {
        let title = format!("one Service leads to {} separate clusters", clusters.len());
        let members = clusters.iter().map(|members| format!("cluster: {}", members.join(", ")));
        Some(split_finding(snapshot, title, names(&others)).evidence_lines(members))
    } else {
        disconnected(snapshot, &others)
    };
    empty.into_iter().map(|broker| empty_broker(snapshot, broker)).chain(split).collect()
}

/// Returns whether the broker had booted before mqctl asked the brokers. If a broker joins in between, those that
/// answered earlier do not know it yet.
fn has_booted(broker: &BrokerSnapshot) -> bool {
    broker.pod.state == PodState::Ready || broker.evidence.phase == Some(BootPhase::StartupComplete)
}

/// Returns whether the broker is joining a cluster. It then knows this cluster only since its current start.
fn is_joining(broker: &BrokerSnapshot) -> bool {
    matches!(broker.evidence.phase, Some(BootPhase::Discovery | BootPhase::Joining(_) | BootPhase::RecoveringQueues))
}

/// Returns a finding if two members of a cluster are not connected, although both have run longer than a start takes.
/// If only one of them does not see the other, a broker started or stopped while mqctl asked them, because an Erlang
/// connection always works in both directions.
fn disconnected(snapshot: &Snapshot, brokers: &[&BrokerSnapshot]) -> Option<Finding> {
    let sees = |one: &BrokerSnapshot, other: &BrokerSnapshot| {
        let up = one.probe.answer.as_ref().and_then(|answer| answer.up.as_ref());
        up.is_none_or(|up| up.iter().any(|node| pod_of(node) == other.name()))
    };
    let old: Vec<&BrokerSnapshot> =
        brokers.iter().copied().filter(|broker| broker.runs_for(snapshot) > USUAL_START).collect();
    for (n, one) in old.iter().enumerate() {
        if let Some(other) = old[n + 1..].iter().find(|other| !sees(one, other) && !sees(other, one)) {
            let title = format!("{} and {} run, but are not connected", one.name(), other.name());
            return Some(split_finding(snapshot, title, vec![one.name(), other.name()]));
        }
    }
    None
}

fn split_finding(snapshot: &Snapshot, title: String, pods: Vec<&str>) -> Finding {
    Finding::error(ErrorCode::Split, title)
        .subjects(pods)
        .fix(format!("mqctl recover {} --evidence-only", snapshot.profile.name))
        .risk("resetting a broker loses its messages; first check which brokers have queues")
}

fn empty_broker(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Finding {
    let pod = broker.name();
    let created = broker
        .claim
        .as_ref()
        .map(|claim| format!("its volume claim was created at {}", claim.metadata.creation_timestamp));
    Finding::error(ErrorCode::EmptyBroker, format!("{pod} serves clients as an empty broker outside the cluster"))
        .subjects([pod])
        .evidence_lines(created)
        .evidence("it knows no other members and has no queues")
        .fix(format!("mqctl recover {}", snapshot.profile.name))
        .risk("messages that clients publish to it are lost when it joins the cluster again")
}
