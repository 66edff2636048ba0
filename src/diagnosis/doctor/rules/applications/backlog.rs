//! Rules for queues that fill up.

use super::growth::{is_alarm_near, outlook};
use super::{blame, consumers};
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::rabbitmq::queues::QueueName;
use crate::rabbitmq::traffic::{Flow, QueueTraffic};
use crate::text::numbers::{approximate, format_number, format_rate};
use crate::text::plurals::named;

/// A queue is reported at this length, or at a tenth of it if it's growing with no consumer.
const MANY: u64 = 1000;
const MANY_DEAD_LETTERS: u64 = 100;
/// A backlog that the consumers could clear in this many seconds is just a burst.
const BURST: f64 = 30.0;
/// The longest TTL that counts as a retry delay, in milliseconds. A longer one is a work queue's
/// safety net.
const MAX_DELAY: u64 = 3_600_000;

/// Symptom: work doesn't get done, and eventually an alarm blocks all publishers.
/// Cause: the consumers aren't running, or didn't resubscribe after reconnecting. Consumers that
/// run on a schedule look the same, so the finding is informational until an alarm is near.
/// Source: RabbitMQ documentation, Consumers.
pub(crate) fn no_consumer(snapshot: &Snapshot, queue: &QueueTraffic) -> Option<Finding> {
    let messages = unconsumed(snapshot, queue, MANY)?;
    if !dead_letter_sources(snapshot, queue).is_empty() || is_holding_queue(snapshot, queue) {
        return None;
    }

    let title = format!("{} has {} messages and no consumer", queue.id, format_number(messages));
    let show = queue.id.command("show", &snapshot.profile.name, &[]);
    let is_urgent = is_alarm_near(snapshot, queue);
    let finding = Finding::info(ErrorCode::NoConsumer, title)
        .warning_if(is_urgent)
        .evidence(outlook(snapshot, queue))
        .evidence_lines(blame(snapshot, "published by", queue.clients(Flow::is_publisher)))
        .evidence_lines((!is_urgent).then_some("that's normal if its consumers run on a schedule"))
        .fix(Fix::manual("start its consumers if they should be running").then(Fix::inspect(show)));
    Some(finding)
}

/// The unfinished recreation has a finding of its own.
fn is_holding_queue(snapshot: &Snapshot, queue: &QueueTraffic) -> bool {
    let mut recreations =
        snapshot.running().filter_map(|it| it.status()?.serving.as_ref()?.recreation.as_ref());
    recreations.any(|it| it.holding_queues.contains(&queue.id))
}

/// Symptom: a dead-letter queue fills the volume.
/// Cause: messages are rejected or expire, and nobody looks at them.
/// Source: RabbitMQ documentation, Dead Letter Exchanges.
pub(crate) fn dead_letters(snapshot: &Snapshot, queue: &QueueTraffic) -> Option<Finding> {
    let messages = unconsumed(snapshot, queue, MANY_DEAD_LETTERS)?;
    let sources = dead_letter_sources(snapshot, queue);
    if sources.is_empty() {
        return None;
    }

    let names: Vec<String> = sources.iter().map(|source| source.id.to_string()).collect();
    let rejects = |flow: &Flow| flow.delivered.total > flow.acknowledged.total + flow.held;
    let rejecting = sources.iter().flat_map(|source| source.clients(rejects)).collect();

    let name = &snapshot.profile.name;
    let send_back = queue.id.command("move", name, &["--to-origin"]);
    let title = format!("{} has {} dead letters", queue.id, format_number(messages));
    let finding = Finding::warning(ErrorCode::DeadLetters, title)
        .evidence(format!("dead letters can reach it from {}", named(&names)))
        .evidence(outlook(snapshot, queue))
        .evidence_lines(blame(snapshot, "rejected by", rejecting))
        .fix(
            Fix::inspect(queue.id.command("peek", name, &[]))
                .note(format!("shows why; once that's fixed, run `{send_back}`")),
        );
    Some(finding)
}

/// Symptom: messages wait longer and longer.
/// Cause: the consumers are slower than the publishers. A burst looks the same, so the finding is
/// informational until an alarm is near.
/// Source: RabbitMQ documentation, Consumers, "Consumer Capacity".
pub(crate) fn slow_consumers(snapshot: &Snapshot, queue: &QueueTraffic) -> Option<Finding> {
    let messages = queue.messages();
    let is_behind = messages >= MANY && approximate(messages) > BURST * queue.outgoing();
    let grows = queue.growth() > queue.incoming() / 10.0;
    if !is_behind || !grows || !has_consumer(queue) {
        return None;
    }
    // That rule reports the underlying cause.
    if consumers::unacknowledged(snapshot, queue).is_some() {
        return None;
    }

    let title = format!(
        "{} has {} messages, and its consumers are falling behind",
        queue.id,
        format_number(messages)
    );
    let [incoming, outgoing] = [queue.incoming(), queue.outgoing()].map(format_rate);
    let show = queue.id.command("show", &snapshot.profile.name, &[]);
    let is_urgent = is_alarm_near(snapshot, queue);
    let finding = Finding::info(ErrorCode::Backlog, title)
        .warning_if(is_urgent)
        .evidence(format!("in {incoming}/s, out {outgoing}/s"))
        .evidence(outlook(snapshot, queue))
        .evidence_lines(blame(snapshot, "consumed by", queue.clients(Flow::is_consumer)))
        .evidence_lines(blame(snapshot, "published by", queue.clients(Flow::is_publisher)))
        .evidence_lines((!is_urgent).then_some("that's normal during a burst"))
        .fix(
            Fix::manual("if it keeps growing, add consumers or raise their prefetch")
                .then(Fix::inspect(show)),
        );
    Some(finding)
}

pub(super) fn has_consumer(queue: &QueueTraffic) -> bool {
    queue.counts.is_some_and(|counts| counts.consumers > 0)
        || queue.flows.iter().any(Flow::is_consumer)
}

/// The message count, if the queue has no consumer and too many messages.
fn unconsumed(snapshot: &Snapshot, queue: &QueueTraffic, many: u64) -> Option<u64> {
    let limit = if queue.growth() > 0.0 { many / 10 } else { many };
    let messages = queue.messages();
    (messages >= limit && !has_consumer(queue) && !is_delay(snapshot, queue)).then_some(messages)
}

/// Detects the usual retry pattern: messages wait without a consumer until they expire, then move
/// on to a queue that is in use.
fn is_delay(snapshot: &Snapshot, queue: &QueueTraffic) -> bool {
    if queue.text("dead-letter-exchange").is_none() || has_consumer(queue) {
        return false;
    }

    // The sample leaves out the queues that have no messages, no consumers and no settings.
    let mut targets = queue.dead_letter_targets.iter().flatten().filter_map(|name| {
        let id = QueueName { name: name.clone(), ..queue.id.clone() };
        snapshot.applications.traffic.queues.get(&id)
    });
    if let Some(ttl) = queue.number("message-ttl") {
        let moves_on = queue.dead_letter_targets.is_none() || targets.any(is_in_use);
        return ttl <= MAX_DELAY && moves_on;
    }

    // Messages may have individual TTLs. The giveaway is a consumer of the target that also
    // publishes here.
    let publishers = queue.clients(Flow::is_publisher);
    targets.flat_map(|target| target.clients(Flow::is_consumer)).any(|it| publishers.contains(&it))
}

/// False for a queue where dead letters just pile up.
fn is_in_use(queue: &QueueTraffic) -> bool {
    has_consumer(queue)
        || queue.flows.iter().any(Flow::is_publisher)
        || queue.text("dead-letter-exchange").is_some()
}

/// The queues whose dead letters can reach this one.
fn dead_letter_sources<'a>(snapshot: &'a Snapshot, queue: &QueueTraffic) -> Vec<&'a QueueTraffic> {
    // A queue with publishers is a work queue, even if its retries arrive as dead letters.
    if !queue.clients(Flow::is_publisher).is_empty() {
        return Vec::new();
    }

    let reaches_queue = |source: &QueueTraffic| {
        let Some(target) = source.text("dead-letter-exchange") else { return false };
        let mut bindings = queue.bindings.iter().filter(|(exchange, _)| exchange == target);
        bindings.any(|(_, bound)| match source.text("dead-letter-routing-key") {
            Some(key) => key == bound || bound.is_empty() || bound.contains(['#', '*']),
            // Every queue is bound to the default exchange.
            None => !target.is_empty(),
        })
    };

    let others = snapshot.applications.traffic.queues.values();
    others
        .filter(|other| other.id.vhost == queue.id.vhost && other.id != queue.id)
        .filter(|other| reaches_queue(other) && !is_delay(snapshot, other))
        .collect()
}
