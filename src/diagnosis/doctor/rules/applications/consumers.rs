//! Rules for consumers that receive messages but don't finish processing them.

use std::collections::BTreeMap;

use super::{REDELIVERY_RISK, blame, close_command, growth, in_window};
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::rabbitmq::traffic::{ClientId, Count, Flow, QueueTraffic};
use crate::text::numbers::format_number;
use crate::text::plurals::count;
use crate::ui::output::format_age;

/// Waiting fewer seconds than this for an acknowledgment isn't worth reporting.
const LONG_WAIT: u64 = 60;
/// The minimum number of requeues that counts as a loop.
const MANY_RETURNS: u64 = 10;

/// Symptom: a queue has consumers, but its messages aren't being processed.
/// Cause: a consumer hangs or forgets to acknowledge. A long job or a batch looks the same, so the
/// finding is informational until the consumer timeout or an alarm is near.
/// Source: RabbitMQ documentation, Consumers, "Delivery Acknowledgement Timeout".
pub(crate) fn unacknowledged(snapshot: &Snapshot, queue: &QueueTraffic) -> Option<Finding> {
    // One overdue consumer is no reason to cut off the others.
    let is_overdue = |flow: &Flow| near_timeout(queue, flow).is_some();
    let has_overdue = queue.flows.iter().any(is_overdue);
    let is_reported = |flow: &Flow| if has_overdue { is_overdue(flow) } else { is_stalled(flow) };

    let flows: Vec<&Flow> = queue.flows.iter().filter(|flow| is_reported(flow)).collect();
    let longest = *flows.iter().max_by_key(|flow| flow.oldest)?;
    let held: u64 = flows.iter().map(|flow| flow.held).sum();
    let clients = queue.clients(is_reported);

    let prefetch = match longest.prefetch {
        0 => "no prefetch limit".to_owned(),
        limit => format!("prefetch {limit}"),
    };
    let timeout = near_timeout(queue, longest)
        .map(|seconds| format!("the consumer timeout is {}", format_age(seconds)));

    let title =
        format!("{}: consumers are holding {}", queue.id, count(held, "unacknowledged message"));
    let finding = Finding::info(ErrorCode::Unacked, title)
        .evidence_lines(blame(snapshot, "held by", clients.clone()))
        .evidence(format!("{prefetch}; the oldest delivery was {} ago", format_age(longest.oldest)))
        .evidence_lines(timeout)
        .evidence_lines((queue.growth() > 0.0).then(|| growth::outlook(snapshot, queue)));

    if !has_overdue && !growth::is_alarm_near(snapshot, queue) {
        let watch = queue.id.command("show", &snapshot.profile.name, &["--sample=60s"]);
        let finding = finding
            .evidence("that's normal for long jobs or batched acknowledgments")
            .fix(Fix::inspect(watch).note("shows whether the consumers are making progress"));
        return Some(finding);
    }

    let groups = snapshot.applications.group(clients).into_values();
    let close: Fix = groups.map(|group| Fix::operation(close_command(snapshot, &group))).collect();
    let remark = if has_overdue {
        "requeues them; if jobs really take this long, raise `consumer_timeout` instead"
    } else {
        "requeues them"
    };
    let risk = if queue.owner.is_some() || queue.auto_delete {
        "the queue is temporary, so it will be deleted along with its messages"
    } else {
        REDELIVERY_RISK
    };
    Some(finding.warning_if(true).fix(close.note(remark)).risk(risk))
}

fn is_stalled(flow: &Flow) -> bool {
    flow.acknowledged.recent == 0 && flow.waited >= LONG_WAIT
}

/// The consumer timeout in seconds, if the channel's oldest delivery has used up four fifths of it.
fn near_timeout(queue: &QueueTraffic, flow: &Flow) -> Option<u64> {
    let timeout = queue.consumer_timeout(flow)?;
    (flow.held > 0 && flow.oldest >= timeout - timeout / 5).then_some(timeout)
}

/// Symptom: a consumer and its broker are busy, but nothing gets done.
/// Cause: the consumer fails on a message and requeues it, so it gets the same message again.
/// Source: RabbitMQ documentation, Quorum Queues, "Poison Message Handling".
pub(crate) fn redelivery(snapshot: &Snapshot, queue: &QueueTraffic) -> Option<Finding> {
    // A consumer that crashes on the message comes back on a new channel each time.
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

    let title = format!("{}: the same messages keep being redelivered", queue.id);
    let mut finding = Finding::warning(ErrorCode::Redelivery, title)
        .evidence(format!("{recent} redeliveries {}, {total} total", in_window(snapshot)))
        .evidence_lines(blame(snapshot, "requeued by", by_client.into_keys().collect()))
        .fix(Fix::manual("have the consumer reject with requeue=false").then(Fix::inspect(show)));
    if queue.text("dead-letter-exchange").is_none() {
        finding = finding.risk(
            "rejected messages will be lost unless you give the queue a dead-letter exchange",
        );
    }
    Some(finding)
}

/// Restarting a consumer also causes many redeliveries, but those get acknowledged.
fn is_loop(flows: &[&Flow], period: fn(Count) -> u64) -> bool {
    let sum = |of: fn(&Flow) -> Count| period(flows.iter().map(|flow| of(flow)).sum());
    let delivered = sum(|flow| flow.delivered);
    let held: u64 = flows.iter().map(|flow| flow.held).sum();

    let requeued = delivered.saturating_sub(sum(|flow| flow.acknowledged) + held);
    let returns = requeued.min(sum(|flow| flow.redelivered));
    returns >= MANY_RETURNS && returns >= delivered / 5
}
