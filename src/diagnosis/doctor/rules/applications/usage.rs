//! Explains what is using a broker's memory or disk during an alarm.

use std::cmp::Reverse;

use super::{REDELIVERY_RISK, blame, close_command};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::{Finding, Fix};
use crate::rabbitmq::queues::QueueType;
use crate::rabbitmq::traffic::{Flow, QueueTraffic};
use crate::text::plurals::count;
use crate::ui::output::{format_age, format_bytes};

/// A queue or client is listed if it accounts for at least a tenth of the broker's usage.
const NOTABLE_PART: u64 = 10;

/// Adds a usage breakdown to an alarm finding. `resource` is `memory` or `disk`.
pub(crate) fn explain(
    mut finding: Finding,
    snapshot: &Snapshot,
    broker: &BrokerSnapshot,
    resource: &str,
) -> Finding {
    let sample = broker.probe.traffic.as_ref().and_then(|sample| sample.as_ref().ok());
    let Some(kinds) = sample.and_then(|sample| sample.usage.get(resource)) else { return finding };
    let notable = (kinds.values().sum::<u64>() / NOTABLE_PART).max(1 << 20);

    let mut largest: Vec<_> = kinds.iter().filter(|(_, bytes)| **bytes >= notable).collect();
    largest.sort_by_key(|(_, bytes)| Reverse(**bytes));
    let uses: Vec<String> = largest
        .iter()
        .map(|(kind, bytes)| format!("{} {}", plain_name(kind), format_bytes(**bytes)))
        .collect();
    if uses.is_empty() {
        return finding.evidence("RabbitMQ's own data takes up almost no space");
    }
    finding = finding.evidence(format!("mostly used by: {}", uses.join(", ")));

    // A quorum queue or a stream may have a member here, wherever its leader is.
    let size = |queue: &QueueTraffic| {
        let known = queue.size.unwrap_or_default();
        if resource != "disk" {
            return known.memory;
        }
        // Only the leader knows the size of the bodies that are still in the write-ahead log.
        let here = sample.and_then(|sample| sample.disk_bytes(&queue.id)).unwrap_or(0);
        here.max(queue.disk_bytes.unwrap_or(known.bytes))
    };
    let mut queues: Vec<_> = snapshot.applications.traffic.queues.values().collect();
    queues.retain(|queue| queue.kind != QueueType::Classic || queue.broker == broker.name());
    queues.sort_by_cached_key(|queue| Reverse(size(queue)));
    queues.truncate(3);
    queues.retain(|queue| size(queue) >= notable);
    for queue in &queues {
        let messages = count(queue.messages(), "message");
        finding = finding
            .evidence(format!("{} uses {} for {messages}", queue.id, format_bytes(size(queue))))
            .evidence_lines(blame(snapshot, "published by", queue.clients(Flow::is_publisher)));
    }

    if resource != "disk" {
        return add_transaction(finding, snapshot, notable);
    }
    match queues.iter().find_map(|queue| Some((*queue, queue.pinned_bytes(size(queue))?))) {
        Some((queue, pinned)) => add_pinned_log(finding, snapshot, broker, queue, pinned),
        None => finding,
    }
}

/// Symptom: a quorum queue with hardly any messages fills the disk.
/// Cause: it keeps its entire log back to its oldest message. Requeuing that message doesn't free
/// anything, but the log shrinks within seconds once a consumer acknowledges it.
/// Source: RabbitMQ documentation, Quorum Queues, "Resource Use"; seen with 3.10.8 and 4.2.5.
fn add_pinned_log(
    finding: Finding,
    snapshot: &Snapshot,
    broker: &BrokerSnapshot,
    queue: &QueueTraffic,
    pinned: u64,
) -> Finding {
    let finding = finding.evidence(format!(
        "{} can't delete {} of its log until its oldest message is acknowledged",
        queue.id,
        format_bytes(pinned)
    ));
    let Some(holder) = queue.oldest_holder() else { return finding };
    let Some(client) = &holder.client else { return finding };

    let close = close_command(snapshot, &[client]);
    let fix = if missing_space(broker).is_some_and(|missing| missing < pinned) {
        Fix::operation(close).note("requeues the message so a consumer can acknowledge it")
    } else {
        Fix::operation(close)
            .note("closing the client alone won't clear the alarm")
            .then(finding.fix.clone())
    };

    let role = format!("that message has been held for {} by", format_age(holder.oldest));
    finding.evidence_lines(blame(snapshot, &role, vec![client])).fix(fix).risk(REDELIVERY_RISK)
}

/// How many bytes must be freed to clear the broker's disk alarm.
fn missing_space(broker: &BrokerSnapshot) -> Option<u64> {
    let status = broker.status()?;
    Some(status.disk_limit?.saturating_sub(status.disk_free?))
}

/// The alarm blocks the commit, so the transaction will never finish on its own.
fn add_transaction(finding: Finding, snapshot: &Snapshot, notable: u64) -> Finding {
    let applications = &snapshot.applications;
    let largest = applications.traffic.clients.iter().max_by_key(|(_, it)| it.uncommitted_bytes);
    let Some((id, client)) = largest.filter(|(_, client)| client.uncommitted_bytes >= notable)
    else {
        return finding;
    };

    let size = format_bytes(client.uncommitted_bytes);
    let messages = count(client.uncommitted, "message");
    let close = close_command(snapshot, &[id]);
    finding
        .evidence(format!("an open transaction uses {size} for {messages}"))
        .evidence_lines(blame(snapshot, "opened by", vec![id]))
        .fix(Fix::operation(close).note("aborts the transaction"))
        .risk("its messages will be discarded; the publisher will see that they weren't committed")
}

/// `kind` is a `rabbit_vm:memory` key, or a subdirectory of the broker's data directory.
fn plain_name(kind: &str) -> &str {
    match kind {
        "binary" => "message bodies and buffers",
        "connection_readers" | "connection_writers" | "connection_other" => "connections",
        "connection_channels" => "channels",
        "queue_procs" | "msg_stores" => "classic queues",
        "quorum_queue_procs" | "quorum_ets" | "quorum" => "quorum queues",
        "stream" => "streams",
        "mgmt_db" | "metrics" => "statistics",
        "allocated_unused" => "freed memory",
        "other_system" => "Erlang",
        "other_proc" => "other processes",
        other => other,
    }
}
