//! The rules for consumers that receive messages and do not finish them.

use std::collections::BTreeMap;

use super::{backlog, blame, close_command, in_window};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::snapshot::Snapshot;
use crate::error::code::ErrorCode;
use crate::rabbitmq::traffic::{ClientId, Count, Flow, QueueTraffic};
use crate::system::units::{count, format_number};
use crate::text::{Text, text, with_remark};
use crate::ui::output::format_age;

/// A consumer with so many unacknowledged messages does not work on one long job.
const MANY_HELD: u64 = 100;
/// So many messages must have come back for a loop.
const MANY_RETURNS: u64 = 10;

/// Symptom: a queue has consumers, but its messages are not processed.
/// Cause: a consumer hangs or forgets to acknowledge. RabbitMQ waits 30 minutes by default.
/// Source: RabbitMQ documentation, Consumers, "Delivery Acknowledgement Timeout".
pub(crate) fn unacknowledged(snapshot: &Snapshot, queue: &QueueTraffic) -> Option<Finding> {
    let applications = &snapshot.applications;
    let lacks_statistics = applications.traffic.lacks_statistics;
    let is_stalled = |flow: &Flow| is_stalled(flow, lacks_statistics);
    let stalled: Vec<&Flow> = queue.flows.iter().filter(|flow| is_stalled(flow)).collect();
    let waited = stalled.iter().map(|flow| flow.waited).max()?;
    let held: u64 = stalled.iter().map(|flow| flow.held).sum();

    let prefetch = match stalled[0].prefetch {
        0 => "no prefetch limit".to_owned(),
        limit => format!("prefetch {limit}"),
    };
    let clients = queue.clients(is_stalled);
    let groups = applications.group(clients.iter().copied()).into_values();
    let commands = groups.map(|group| close_command(snapshot, &group));

    let risk = if queue.owner.is_some() || queue.auto_delete {
        "the queue is temporary, and is deleted with its messages"
    } else {
        "the messages are delivered again; the consumer may have processed some"
    };
    let close = Text::join(commands, "; ");
    let (symptom, fix) = if stalled.iter().any(|flow| may_be_slow(flow, lacks_statistics)) {
        let watch = queue.id.command("show", &snapshot.profile.name, &["--sample=60s"]);
        ("slowly or never", with_remark(watch, text!["if none goes out: ", close]))
    } else {
        ("none", with_remark(close, "gives them back to the queue"))
    };

    let title = format!(
        "{}: consumers hold {} and acknowledge {symptom}",
        queue.id,
        count(held, "message")
    );
    let finding = Finding::warning(ErrorCode::Unacked, title)
        .evidence_lines(blame(snapshot, "held by", clients))
        .evidence(format!("{prefetch}; the broker has waited for {}", format_age(waited)))
        .evidence_lines((queue.growth() > 0.0).then(|| backlog::outlook(snapshot, queue)))
        .fix(fix)
        .risk(risk);
    Some(finding)
}

/// A slow consumer looks the same for a while, so the patience depends on what else is known.
fn is_stalled(flow: &Flow, lacks_statistics: bool) -> bool {
    let holds_many = flow.held >= MANY_HELD && !may_be_slow(flow, lacks_statistics);
    let patience_seconds = match (holds_many, has_never_acknowledged(flow, lacks_statistics)) {
        (true, true) => 10,
        (true, false) | (false, true) => 60,
        (false, false) => 300,
    };
    flow.acknowledged.recent == 0 && flow.waited >= patience_seconds
}

/// A consumer that works through a batch leaves its oldest delivery waiting too.
fn may_be_slow(flow: &Flow, lacks_statistics: bool) -> bool {
    !has_never_acknowledged(flow, lacks_statistics) && !flow.has_used_up_prefetch()
}

fn has_never_acknowledged(flow: &Flow, lacks_statistics: bool) -> bool {
    flow.acknowledged.total == 0 && !lacks_statistics
}

/// Symptom: a consumer and its broker are busy, but nothing gets done.
/// Cause: the consumer fails on a message and requeues it, so it gets the same message again.
/// Source: RabbitMQ documentation, Quorum Queues, "Poison Message Handling".
pub(crate) fn redelivery(snapshot: &Snapshot, queue: &QueueTraffic) -> Option<Finding> {
    // A consumer that crashes on the message has a new channel each time.
    let mut by_client: BTreeMap<&ClientId, Vec<&Flow>> = BTreeMap::new();
    for flow in queue.flows.iter().filter(|flow| flow.redelivered.recent > 0) {
        let Some(client) = &flow.client else { continue };
        by_client.entry(client).or_default().push(flow);
    }
    by_client.retain(|_, flows| {
        is_loop(flows, |count| count.recent) || is_loop(flows, |count| count.total)
    });
    if by_client.is_empty() {
        return None;
    }

    let redelivered: Count = by_client.values().flatten().map(|flow| flow.redelivered).sum();
    let [recent, total] = [redelivered.recent, redelivered.total].map(format_number);
    let show = queue.id.command("show", &snapshot.profile.name, &[]);

    let title = format!("{}: the same messages are delivered again and again", queue.id);
    let mut finding = Finding::warning(ErrorCode::Redelivery, title)
        .evidence(format!("{recent} redeliveries {}, {total} in all", in_window(snapshot)))
        .evidence_lines(blame(snapshot, "given back by", by_client.into_keys().collect()))
        .fix(text!["let the consumer reject with requeue=false, then look: ", show]);
    if queue.text("dead-letter-exchange").is_none() {
        finding =
            finding.risk("rejected messages are lost until the queue has a dead-letter exchange");
    }
    Some(finding)
}

/// After the restart of a consumer many messages are redelivered too, but then acknowledged.
fn is_loop(flows: &[&Flow], period: fn(Count) -> u64) -> bool {
    let sum = |of: fn(&Flow) -> Count| period(flows.iter().map(|flow| of(flow)).sum());
    let delivered = sum(|flow| flow.delivered);
    let held: u64 = flows.iter().map(|flow| flow.held).sum();

    let given_back = delivered.saturating_sub(sum(|flow| flow.acknowledged) + held);
    let returns = given_back.min(sum(|flow| flow.redelivered));
    returns >= MANY_RETURNS && returns >= delivered / 5
}
