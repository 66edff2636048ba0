//! Rules for queues and virtual hosts that do not run, and for queues that lack members.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::doctor::finding::{Finding, plural};
use crate::doctor::snapshot::{Snapshot, USUAL_START};
use crate::error::code::ErrorCode;
use crate::recovery::queue_faults::{self, Cause, QueueFault, queues_have};
use crate::tools::rabbitmq::pod_of;
use crate::tools::rabbitmq::queues::{ClusterQueues, QueueType};

/// Symptom: clients fail with `timed out consuming from quorum queue`, `process is stopped by supervisor` or
/// `vhost is down`, although pods and logs may look fine.
/// Cause: half of the members of a quorum queue or a stream do not run (QQ-LEADERLESS), or a classic queue or its
/// virtual host does not run (STOPPED-Q). A queue that runs with fewer members survives fewer failures (QQ-MEMBERS).
/// While a broker is starting, this is normal and ends by itself.
/// Source: RabbitMQ documentation, Quorum Queues, "Leader Election"; Classic Queues; seen with 3.10.8, 4.0.5 and 4.3.6.
pub(super) fn queues(snapshot: &Snapshot) -> Vec<Finding> {
    // The brokers answer at slightly different moments. The mildest answer lacks queues that a client is just declaring.
    let answers = snapshot.running().filter_map(|broker| broker.probe.queues.as_ref());
    let Some(cluster) = answers.max_by_key(|it| (it.brokers.len(), it.running.len(), Reverse(it.queues.len()))) else {
        return Vec::new();
    };
    let faults = queue_faults::find(cluster, &snapshot.cluster.expected_pods(&snapshot.names));
    let (running, down): (Vec<&QueueFault<'_>>, Vec<_>) = faults.iter().partition(|fault| fault.runs());
    let (classic, replicated): (Vec<_>, Vec<_>) = down.into_iter().partition(|it| it.queue.kind == QueueType::Classic);
    [
        leaderless(snapshot, &replicated),
        vhosts(snapshot, cluster),
        stopped(snapshot, &classic),
        members(snapshot, running),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn finding(snapshot: &Snapshot, code: ErrorCode, title: String) -> Finding {
    if snapshot.is_changing() { Finding::information(code, title) } else { Finding::error(code, title) }
}

/// Adds the queues, their causes and the fix.
fn about(snapshot: &Snapshot, finding: Finding, faults: &[&QueueFault<'_>]) -> Finding {
    let name = &snapshot.profile.name;
    let fix = if faults.iter().any(|fault| fault.has(Cause::BrokerDown)) {
        format!("mqctl status {name}     shows the brokers that must run again")
    } else if faults.iter().any(|fault| fault.can_run()) {
        format!("mqctl recover {name}")
    } else {
        format!("if the volume of a lost broker exists, raise `replicas` in the profile, then: mqctl upgrade {name}")
    };
    let names = faults.iter().map(|fault| fault.queue.name.as_str());
    finding.subjects(names).evidence_lines(queue_faults::describe(faults.iter().copied())).fix(fix)
}

fn leaderless(snapshot: &Snapshot, faults: &[&QueueFault<'_>]) -> Option<Finding> {
    faults.first()?;
    let finding = finding(snapshot, ErrorCode::QqLeaderless, format!("{} no leader", queues_have(faults)));
    Some(about(snapshot, finding, faults).risk("none; but deleting such a queue loses its messages"))
}

fn vhosts(snapshot: &Snapshot, cluster: &ClusterQueues) -> Option<Finding> {
    let vhosts: BTreeSet<&str> = cluster.stopped_vhosts.iter().map(|stopped| stopped.vhost.as_str()).collect();
    vhosts.first()?;
    let title = format!("{} virtual {} clients", vhosts.len(), plural(vhosts.len(), "host refuses", "hosts refuse"));
    let finding = finding(snapshot, ErrorCode::StoppedQ, title).evidence_lines(queue_faults::describe_vhosts(cluster));
    Some(finding.subjects(vhosts).fix(format!("mqctl recover {}", snapshot.profile.name)))
}

fn stopped(snapshot: &Snapshot, faults: &[&QueueFault<'_>]) -> Option<Finding> {
    let pods: BTreeSet<String> = faults.iter().flat_map(|fault| &fault.queue.members).map(|it| pod_of(it)).collect();
    let of_pods = pods.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
    let title = match faults.len() {
        0 => return None,
        1 => format!("1 classic queue of {of_pods} is unavailable"),
        count => format!("{count} classic queues of {of_pods} are unavailable"),
    };
    let finding = about(snapshot, finding(snapshot, ErrorCode::StoppedQ, title), faults);
    // Only the evidence of all brokers shows which broker started with an empty volume, as a separate cluster.
    let blank = snapshot.evidence.pods_where(|broker| pods.contains(&broker.pod) && broker.is_blank()).join(", ");
    Some(if blank.is_empty() {
        finding.risk("deleting such a queue, or the volume of its broker, loses its messages")
    } else {
        finding
            .evidence(format!("empty volume: {blank}"))
            .fix(format!("mqctl recover {}", snapshot.profile.name))
            .risk(format!("none; the messages in the classic queues of {blank} are already lost"))
    })
}

/// Other rules report a broker that is down. Members that may still start by themselves are information only.
fn members(snapshot: &Snapshot, mut faults: Vec<&QueueFault<'_>>) -> Option<Finding> {
    faults.retain(|fault| fault.is_too_small() || !fault.has(Cause::BrokerDown));
    faults.first()?;

    let has_just_started = |pod: &str| {
        snapshot.is_changing() || snapshot.running().any(|it| it.name() == pod && it.runs_for(snapshot) < USUAL_START)
    };
    let title = queue_faults::describe_missing_copies(&faults);
    let finding = if faults.iter().any(|fault| fault.lacks_copies(has_just_started)) {
        Finding::warning(ErrorCode::QqMembers, title)
    } else {
        Finding::information(ErrorCode::QqMembers, title)
    };
    Some(about(snapshot, finding, &faults).risk("none; until then, the failure of one more broker may stop them"))
}
