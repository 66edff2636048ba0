//! Rules for running brokers that have lost their metadata or don't form a single cluster.

use std::collections::BTreeSet;

use super::rejected::reasons_with;
use crate::chart::settings::Place;
use crate::diagnosis::catalog::Name;
use crate::diagnosis::doctor::fixes::{self, Change};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::finding::{Finding, Fix, pods_do};
use crate::diagnosis::outage::evidence::EMPTY_SCHEMA_TABLES;
use crate::diagnosis::outage::evidence::metadata_repair::MetadataRepair;
use crate::error::code::ErrorCode;
use crate::live::state::PodState;
use crate::rabbitmq::BootPhase;
use crate::text::mqctl;

/// Symptom: every pod is ready, but all users, virtual hosts and queues are gone.
/// Cause: a RabbitMQ 4.3 pod migrated a Mnesia cluster's metadata and then refused to start,
/// leaving the running brokers without any.
/// Source: RabbitMQ documentation, Metadata Store; seen with 4.0.5 and 4.3.6.
pub(super) fn metadata_lost(snapshot: &Snapshot) -> Option<Finding> {
    let pods: Vec<&str> = snapshot.evidence.damaged().map(|broker| broker.pod.as_str()).collect();
    if pods.is_empty() {
        return None;
    }

    let title = format!(
        "{} without metadata: a failed upgrade to 4.3 removed users, virtual hosts and queues",
        pods_do(&pods, "is running", "are running")
    );
    let risk = "the data is still in the Khepri stores on the volumes; do not delete a volume or \
                forget a broker";
    let can_repair = MetadataRepair::from_evidence(&snapshot.evidence).is_ok();

    // This also explains why the upgraded broker keeps crashing.
    let upgraded =
        snapshot.not_running().filter(|it| reasons_with(it, Name::FlagUnsupported).is_some());
    let finding = Finding::error(ErrorCode::MetadataLost, title)
        .subjects(pods.into_iter().chain(upgraded.map(BrokerSnapshot::name)))
        .evidence(format!("Mnesia has only {EMPTY_SCHEMA_TABLES} tables left, out of more than 20"))
        .fix(Fix::operation(mqctl!["recover", snapshot.profile.name]));
    Some(if can_repair { finding.caution(risk) } else { finding.risk(risk) })
}

/// Symptom: some clients can't find their queues, or the member list changes from one request to
/// the next.
/// Cause: the brokers formed separate clusters behind one Service.
/// Source: RabbitMQ documentation, Cluster Formation and Peer Discovery.
pub(super) fn split(snapshot: &Snapshot) -> Option<Finding> {
    let booted: Vec<&BrokerSnapshot> = snapshot
        .running()
        .filter(|broker| has_booted(broker) && !is_empty_broker(snapshot, broker))
        .collect();
    let clusters: BTreeSet<Vec<String>> =
        booted.iter().filter_map(|broker| broker.members()).collect();
    if clusters.len() < 2 {
        return None;
    }

    let title = format!("one Service routes to {} separate clusters", clusters.len());
    let finding = Finding::error(ErrorCode::Split, title)
        .subjects(names(&booted))
        .evidence_lines(clusters.iter().map(|members| format!("cluster: {}", members.join(", "))));

    if let Some((join, risk)) = join_empty_brokers(snapshot, &booted) {
        return Some(finding.fix(join).risk(risk));
    }

    let name = &snapshot.profile.name;
    let largest = clusters.iter().max_by_key(|members| members.len())?;
    let mut outside = names(&booted);
    outside.retain(|pod| !largest.iter().any(|member| member == pod));

    Some(match outside[..] {
        [pod] if largest.len() > 1 => finding
            .fix(Fix::operation(mqctl!["recover", name, "--strategy", "replace", "--broker", pod]))
            .risk(format!("all queues on {pod} will be lost; let consumers drain them first")),
        _ => finding
            .fix(
                Fix::operation(mqctl!["rebuild", name])
                    .note("replacing a single broker can't fix this"),
            )
            .risk("all messages will be lost; drain the queues and export the definitions first"),
    })
}

/// Returns the commands that join empty brokers to the only cluster with queues, and their risk.
/// Each command rechecks that its broker is empty.
fn join_empty_brokers(snapshot: &Snapshot, brokers: &[&BrokerSnapshot]) -> Option<(Fix, String)> {
    const SCRIPT: &str = concat!(
        r#"rabbitmqctl status | grep -qx "Queue count: 0" && rabbitmqctl stop_app"#,
        r#" && { rabbitmqctl join_cluster "$0"; s=$?; rabbitmqctl start_app && exit $s; }"#,
    );
    let queues = |broker: &BrokerSnapshot| broker.status()?.queues;

    // `max_by_key` picks the last of any ties, so reverse to prefer the first broker.
    let kept = brokers.iter().rev().max_by_key(|broker| queues(broker))?;
    let members = kept.members()?;
    let mut outside = brokers.to_vec();
    outside.retain(|broker| !members.iter().any(|member| member == broker.name()));

    let is_alone_and_empty = |broker: &&BrokerSnapshot| {
        queues(broker) == Some(0) && broker.members().is_some_and(|members| members.len() == 1)
    };
    if outside.is_empty() || !outside.iter().all(is_alone_and_empty) {
        return None;
    }

    let node = &kept.status()?.node;
    let pods = names(&outside);

    // Pods can't resolve each other's short names, so these brokers can never be a cluster.
    if !node.contains('.') && members.len() == 1 {
        let fix = fixes::apply(snapshot, &[Change::field(Place::Replicas, &[], 1)]);
        let fix = fix.note("keeps one broker, because short node names can't be clustered");
        let risk =
            format!("any queues created on {} in the meantime will be lost", pods.join(", "));
        return (kept.pod.ordinal() == Some(0)).then_some((fix, risk));
    }

    let joins = pods.iter().map(|pod| snapshot.target.exec(pod, &["sh", "-c", SCRIPT, node]));
    let risk = format!(
        "the users and policies on {} will be replaced with the ones on {}",
        pods.join(", "),
        kept.name()
    );
    Some((joins.map(Fix::in_place).collect(), risk))
}

/// Whether the broker is on its own with no queues, while another broker belongs to a larger
/// cluster.
pub(super) fn is_empty_broker(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    let is_alone = broker.members().is_some_and(|members| members == [broker.name()]);
    let is_empty = broker.status().is_some_and(|answer| answer.queues == Some(0));
    if !is_alone || !is_empty {
        return false;
    }

    snapshot.brokers.iter().filter(|other| other.name() != broker.name()).any(|other| {
        let is_settled = if other.runs() {
            has_booted(other)
        } else {
            !other.is_young(snapshot) && !is_joining(other)
        };
        is_settled && known_members(other).len() > 1
    })
}

/// The cluster members according to the broker's response or its files.
fn known_members(broker: &BrokerSnapshot) -> Vec<String> {
    if let Some(members) = broker.members() {
        return members;
    }

    let Some(reading) = &broker.evidence.reading else { return Vec::new() };
    let of_vm = reading.vm.as_ref().and_then(|vm| vm.members.as_ref());
    of_vm.unwrap_or(&reading.members).clone()
}

/// Whether the broker had booted before mqctl queried the brokers. If one joins midway, those that
/// responded earlier don't know about it yet.
fn has_booted(broker: &BrokerSnapshot) -> bool {
    broker.pod.state == PodState::Ready || broker.evidence.phase == Some(BootPhase::StartupComplete)
}

/// Whether the broker is joining a cluster, in which case it only learned of that cluster during
/// this boot.
fn is_joining(broker: &BrokerSnapshot) -> bool {
    matches!(
        broker.evidence.phase,
        Some(BootPhase::Discovery | BootPhase::Joining(_) | BootPhase::RecoveringQueues)
    )
}

/// Symptom: some clients can't find their queues.
/// Cause: a pod that lost its volume booted as a separate cluster.
/// Source: RabbitMQ documentation, Cluster Formation and Peer Discovery.
pub(super) fn empty_broker(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    if !broker.runs() || !is_empty_broker(snapshot, broker) {
        return None;
    }

    let pod = broker.name();
    let created = broker.claim.as_ref().map(|claim| {
        format!("its volume claim was created at {}", claim.metadata.creation_timestamp)
    });

    let title = format!("{pod} is serving clients as an empty broker outside the cluster");
    let finding = Finding::error(ErrorCode::EmptyBroker, title)
        .subjects([pod])
        .evidence_lines(created)
        .evidence("it has no peers and no queues")
        .fix(Fix::operation(mqctl!["recover", snapshot.profile.name]))
        .risk("messages published to it will be lost when it rejoins the cluster");
    Some(finding)
}
