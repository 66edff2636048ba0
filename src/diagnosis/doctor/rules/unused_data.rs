//! Rules for data that is on a running broker's volume, but out of its clients' reach.

use std::collections::BTreeMap;

use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix};
use crate::diagnosis::health;
use crate::error::code::ErrorCode;
use crate::rabbitmq::queues::QueueName;
use crate::rabbitmq::serving::OrphanedMember;
use crate::text::plurals::{count, named};
use crate::ui::output::format_bytes;

/// Reports the unused databases that the verdict tolerates because they may be copies.
pub(super) fn databases(snapshot: &Snapshot) -> Vec<Finding> {
    let mut findings = Vec::new();
    for broker in snapshot.running() {
        let serving = broker.probe.answer.iter().flat_map(|status| &status.serving);
        for data in serving.flat_map(|serving| &serving.other_data) {
            findings.push(health::unused_database(&snapshot.target, broker.name(), data));
        }
    }
    findings.retain(|finding| !finding.is_error());
    findings
}

/// Symptom: quorum queues are gone or empty after a start, although nobody deleted them.
/// Cause: the cluster started from metadata that is older than those queues.
/// Source: seen with RabbitMQ 4.0.5.
pub(super) fn quorum_queues(snapshot: &Snapshot) -> Option<Finding> {
    let mut by_queue: BTreeMap<&QueueName, Vec<(&str, &OrphanedMember)>> = BTreeMap::new();
    for broker in snapshot.running() {
        let orphans = broker.status().and_then(|it| it.orphaned_queues.as_ref());
        for member in orphans.into_iter().flatten() {
            by_queue.entry(&member.queue).or_default().push((broker.name(), member));
        }
    }

    // A broker also keeps its files if it was down when a client deleted the queue. But that takes
    // a majority of the members, so it leaves files on a minority only.
    by_queue.retain(|_, orphans| orphans.iter().any(|(_, it)| has_majority(it, orphans)));
    if by_queue.is_empty() {
        return None;
    }

    let mut by_pod: BTreeMap<&str, Vec<&OrphanedMember>> = BTreeMap::new();
    for (pod, member) in by_queue.values().flatten() {
        by_pod.entry(pod).or_default().push(member);
    }
    let sizes = by_pod.iter().map(|(pod, members)| {
        let bytes = members.iter().map(|member| member.bytes).fold(0, u64::saturating_add);
        format!("{pod} has {} of their files", format_bytes(bytes))
    });
    let dismiss: Fix =
        by_pod.iter().map(|(pod, members)| mark_ignored(snapshot, pod, members)).collect();

    let names: Vec<String> = by_queue.keys().map(ToString::to_string).collect();
    let title = format!(
        "the cluster has lost track of {} whose data is still on the volumes",
        count(names.len(), "quorum queue")
    );
    let finding = Finding::warning(ErrorCode::QqOrphaned, title)
        .subjects(by_pod.keys().copied())
        .evidence(format!("queues: {}", named(&names)))
        .evidence_lines(sizes)
        .possible_causes([
            "the cluster started from outdated metadata",
            "a queue was deleted while most of its members were down",
        ])
        .fix(dismiss.note("dismisses this finding and keeps the files"))
        .risk("this gives up those messages; to get them back, restore a backup or republish them");
    Some(finding)
}

/// Clients reuse names, so members only belong together if they were created within a second.
fn has_majority(member: &OrphanedMember, namesakes: &[(&str, &OrphanedMember)]) -> bool {
    let peers = namesakes.iter().filter(|(_, other)| other.created.abs_diff(member.created) < 1000);
    2 * peers.count() > member.members
}

/// Leaves the directories where they are, because RabbitMQ's Raft registry may still list them.
fn mark_ignored(snapshot: &Snapshot, pod: &str, members: &[&OrphanedMember]) -> Fix {
    let markers: Vec<String> =
        members.iter().map(|member| format!("{}/mqctl-ignored", member.path)).collect();

    let mut command = vec!["touch", "--"];
    command.extend(markers.iter().map(String::as_str));
    Fix::in_place(snapshot.target.exec(pod, &command))
}
