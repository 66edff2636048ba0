//! Rules for queues and virtual hosts that are down, and for queues with missing members.

use std::collections::BTreeSet;

use crate::diagnosis::doctor::fixes;
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix};
use crate::diagnosis::health::TYPICAL_START_TIME;
use crate::diagnosis::health::queue_faults::{self, FaultCause, QueueFault, queues_have};
use crate::error::code::ErrorCode;
use crate::rabbitmq::pod_of;
use crate::rabbitmq::queues::{ClusterQueues, QueueType};
use crate::text::mqctl;

/// Symptom: clients fail with `timed out consuming from quorum queue`, `process is stopped by
/// supervisor` or `vhost is down`, although pods and logs may look fine.
/// Cause: half the members of a quorum queue or stream are down (QQ-LEADERLESS), or a classic queue
/// or its virtual host is down (STOPPED-Q). A queue running with fewer members tolerates fewer
/// failures (QQ-MEMBERS). While a broker is starting, this is normal and resolves on its own.
/// Source: RabbitMQ documentation, Quorum Queues, "Leader Election"; Classic Queues; seen with
/// 3.10.8, 4.0.5 and 4.3.6.
pub(super) fn queues(snapshot: &Snapshot) -> Vec<Finding> {
    let Some(cluster) = snapshot.impaired_queues() else { return Vec::new() };

    let faults = queue_faults::find(cluster, &snapshot.cluster.expected_pods(&snapshot.names));
    let (running, down): (Vec<&QueueFault<'_>>, Vec<_>) =
        faults.iter().partition(|fault| fault.runs());
    let (classic, replicated): (Vec<_>, Vec<_>) =
        down.into_iter().partition(|fault| fault.queue.kind == QueueType::Classic);

    // A virtual host that fails during boot doesn't start its quorum queues either.
    let findings = [
        stopped_vhosts(snapshot, cluster),
        leaderless(snapshot, &replicated),
        stopped_classic_queues(snapshot, &classic),
        missing_members(snapshot, running),
    ];
    findings.into_iter().flatten().collect()
}

fn leaderless(snapshot: &Snapshot, faults: &[&QueueFault<'_>]) -> Option<Finding> {
    if faults.is_empty() {
        return None;
    }

    let title = format!("{} no leader", queues_have(faults));
    let finding = error_unless_changing(snapshot, ErrorCode::QqLeaderless, title)
        .caution("but deleting an affected queue loses its messages");
    Some(with_faults(snapshot, finding, faults))
}

fn stopped_vhosts(snapshot: &Snapshot, cluster: &ClusterQueues) -> Option<Finding> {
    let vhosts: BTreeSet<&str> =
        cluster.stopped_vhosts.iter().map(|stopped| stopped.vhost.as_str()).collect();
    let title = match vhosts.len() {
        0 => return None,
        1 => "1 virtual host is refusing clients".to_owned(),
        count => format!("{count} virtual hosts are refusing clients"),
    };

    let finding = error_unless_changing(snapshot, ErrorCode::StoppedQ, title)
        .subjects(vhosts)
        .evidence_lines(queue_faults::describe_vhosts(cluster))
        .fix(Fix::operation(mqctl!["recover", snapshot.profile.name]));
    Some(finding)
}

fn stopped_classic_queues(snapshot: &Snapshot, faults: &[&QueueFault<'_>]) -> Option<Finding> {
    let members = faults.iter().flat_map(|fault| &fault.queue.members);
    let pods: BTreeSet<String> = members.map(|member| pod_of(member)).collect();
    let hosts = pods.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
    let title = match faults.len() {
        0 => return None,
        1 => format!("1 classic queue on {hosts} is unavailable"),
        count => format!("{count} classic queues on {hosts} are unavailable"),
    };
    let finding = error_unless_changing(snapshot, ErrorCode::StoppedQ, title);
    let finding = with_faults(snapshot, finding, faults);

    // It takes evidence from all brokers to tell which one started as a separate cluster on an
    // empty volume.
    let blank = snapshot
        .evidence
        .pods_where(|broker| pods.contains(&broker.pod) && broker.is_blank())
        .join(", ");
    Some(if blank.is_empty() {
        finding.risk("deleting an affected queue or its broker's volume loses its messages")
    } else {
        finding
            .evidence(format!("empty volume: {blank}"))
            .fix(Fix::operation(mqctl!["recover", snapshot.profile.name]))
            .caution(format!("the messages in the classic queues on {blank} are already lost"))
    })
}

/// Other rules report brokers that are down. Members that may still start on their own are only
/// informational.
fn missing_members(snapshot: &Snapshot, mut faults: Vec<&QueueFault<'_>>) -> Option<Finding> {
    faults.retain(|fault| fault.is_too_small() || !fault.has(FaultCause::BrokerDown));
    if faults.is_empty() {
        return None;
    }

    let has_just_started = |pod: &str| {
        snapshot.is_changing()
            || snapshot.running().any(|broker| {
                broker.name() == pod && broker.running_for(snapshot) < TYPICAL_START_TIME
            })
    };
    let title = queue_faults::describe_missing_copies(&faults);
    let finding = if faults.iter().any(|fault| fault.is_under_replicated(has_just_started)) {
        let are_all_too_small = !faults
            .iter()
            .any(|fault| fault.is_missing_member() && !fault.has(FaultCause::BrokerDown));
        Finding::error(ErrorCode::QqMembers, title).warning_if(are_all_too_small)
    } else {
        Finding::info(ErrorCode::QqMembers, title)
    };

    let caution = "until this is fixed, one more broker failure may take the affected queues down";
    Some(with_faults(snapshot, finding, &faults).caution(caution))
}

fn error_unless_changing(snapshot: &Snapshot, code: ErrorCode, title: String) -> Finding {
    if snapshot.is_changing() { Finding::info(code, title) } else { Finding::error(code, title) }
}

/// Adds the queues, their causes and the fix.
fn with_faults(snapshot: &Snapshot, finding: Finding, faults: &[&QueueFault<'_>]) -> Finding {
    let name = &snapshot.profile.name;
    let fix = if faults.iter().any(|fault| fault.has(FaultCause::BrokerDown)) {
        Fix::inspect(mqctl!["status", name]).note("shows which brokers need to come back")
    } else if faults.iter().any(|fault| fault.can_run()) {
        Fix::operation(mqctl!["recover", name])
    } else {
        fixes::by_hand(snapshot, "if a lost broker's volume still exists, raise `replicas`", None)
    };

    finding
        .subjects(faults.iter().map(|fault| fault.queue.name.as_str()))
        .evidence_lines(queue_faults::describe(faults.iter().copied()))
        .fix(fix)
}
