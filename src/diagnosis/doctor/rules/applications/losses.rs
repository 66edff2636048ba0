//! Rules for messages that RabbitMQ drops by design. Its counters are broker-wide and cumulative,
//! so a loss that has stopped is only informational.

use super::{blame, first_few, in_window, queues};
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::rabbitmq::queues::QueueType;
use crate::rabbitmq::traffic::{ClientId, Count, Counter, Flow, QueueTraffic};
use crate::rabbitmq::versions::Series;
use crate::text::mqctl;
use crate::text::numbers::format_number;
use crate::text::plurals::{count, named};

/// A publisher that is still connected is reported once it has lost this many messages.
const MANY_UNROUTABLE: u64 = 100;
/// Starting with this series, direct reply-to is a queue type.
const ROUTES_REPLIES: Series = Series(4, 2);

/// Symptom: messages are missing, or publishers get nacks.
/// Cause: the queue has reached `max-length` or `max-length-bytes`.
/// Source: RabbitMQ documentation, Queue Length Limit.
pub(crate) fn length_limit(snapshot: &Snapshot, queue: &QueueTraffic) -> Option<Finding> {
    let (setting, limit) = reached_limit(queue)?;
    let traffic = &snapshot.applications.traffic;
    let dropped = traffic.count(Counter::DroppedAtLength);
    let overflows =
        queue.incoming() > queue.outgoing() + queue.growth() || traffic.lacks_statistics;

    let has_other_cause = || {
        let mut full = traffic.queues.values().filter(|other| reached_limit(other).is_some());
        full.any(|other| other.text("dead-letter-exchange").is_none())
    };
    let effect = match (queue.text("overflow"), queue.text("dead-letter-exchange")) {
        (Some("reject-publish" | "reject-publish-dlx"), _) if queue.incoming() > 0.0 => {
            "is rejecting new messages"
        }
        (None | Some("drop-head"), None) if overflows && dropped.recent > 0 => {
            "is dropping its oldest messages"
        }
        (None | Some("drop-head"), Some(_))
            if overflows && dropped.recent > 0 && !has_other_cause() =>
        {
            "drops its oldest messages if its dead-letter exchange is missing"
        }
        _ => return None,
    };

    let show = queue.id.command("show", &snapshot.profile.name, &[]);
    let finding =
        Finding::warning(ErrorCode::Dropped, format!("{} is full and {effect}", queue.id))
            .evidence(format!("its `{setting}` is {}", format_number(limit)))
            .evidence_lines(
                (dropped.recent > 0)
                    .then(|| format!("across all queues: {}", tally(snapshot, dropped))),
            )
            .evidence_lines(blame(snapshot, "published by", queue.clients(Flow::is_publisher)))
            .fix(Fix::manual("add consumers or raise the limit").then(Fix::inspect(show)))
            .risk("a longer queue needs more disk space");
    Some(finding)
}

/// Consumers are constantly making room, so a queue counts as full slightly below its limit. The
/// limits only apply to ready messages.
fn reached_limit(queue: &QueueTraffic) -> Option<(&'static str, u64)> {
    let ready = queue.counts?.ready;
    let size = queue.size.unwrap_or_default();
    let ready_bytes = size.bytes.checked_div(size.messages).unwrap_or(0) * ready;

    let levels = [("max-length", ready), ("max-length-bytes", ready_bytes)];
    levels.into_iter().find_map(|(setting, level)| {
        let limit = queue.number(setting)?;
        (level >= limit - limit / 10).then_some((setting, limit))
    })
}

/// Symptom: messages disappear after a consumer fails on them.
/// Cause: a quorum queue drops a message at its delivery limit, which defaults to 20 as of RabbitMQ
/// 4.0.
/// Source: RabbitMQ documentation, Quorum Queues, "Poison Message Handling".
pub(crate) fn delivery_limit(snapshot: &Snapshot) -> Option<Finding> {
    let dropped = snapshot.applications.traffic.count(Counter::DroppedAtDeliveries);
    if dropped.total == 0 {
        return None;
    }

    let requeues = |flow: &Flow| {
        flow.redelivered.total > 0 && flow.delivered.total > flow.acknowledged.total + flow.held
    };

    let mut suspects = queues(snapshot);
    suspects.retain(|queue| has_delivery_limit(queue) && queue.flows.iter().any(requeues));
    let first = suspects.first()?;

    let names: Vec<String> = suspects.iter().map(|queue| queue.id.to_string()).collect();
    let clients = suspects.iter().flat_map(|queue| queue.clients(requeues)).collect();
    let show = first.id.command("show", &snapshot.profile.name, &[]);

    let title = format!("messages in {} are being dropped at the delivery limit", named(&names));
    let finding = Finding::warning(ErrorCode::Dropped, title)
        .subjects(suspects.iter().map(|queue| &queue.id.name))
        .evidence(tally(snapshot, dropped))
        .evidence_lines(blame(snapshot, "requeued by", clients))
        .fix(
            Fix::manual("set `dead-letter-exchange` in a policy to keep them")
                .then(Fix::inspect(show)),
        );
    Some(finding)
}

fn has_delivery_limit(queue: &QueueTraffic) -> bool {
    queue.kind == QueueType::Quorum && queue.text("dead-letter-exchange").is_none()
}

/// Symptom: the broker confirms messages that never arrive.
/// Cause: no binding matches, and the publisher has not set `mandatory`.
/// Source: RabbitMQ documentation, Publishers, "Unroutable Message Handling".
pub(crate) fn unroutable(snapshot: &Snapshot) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (exchange, channels) in &snapshot.applications.traffic.unroutable {
        let dropped: Count = channels.iter().map(|(_, count)| *count).sum();
        let publishers: Vec<_> =
            channels.iter().filter_map(|(client, _)| client.as_ref()).collect();
        let is_notable = dropped.recent > 0 || dropped.total >= MANY_UNROUTABLE;
        if !is_notable
            || publishers.is_empty()
            || snapshot.profile.doctor.ignores_exchange(exchange)
        {
            continue;
        }

        let (title, remedy) = if exchange.name.is_empty() {
            let title = "messages sent to nonexistent queues are being dropped".to_owned();
            (title, "declare the queue, or correct its name in the publisher")
        } else {
            let title = format!("exchange {exchange} is dropping messages that match no binding");
            (title, "bind a queue, or correct the routing key in the publisher")
        };
        let doubt = (exchange.name.is_empty() && may_send_replies(snapshot, &publishers))
            .then(|| "RabbitMQ also counts direct reply-to responses, which do arrive".to_owned());

        let list = mqctl!["queues", "list", snapshot.profile.name, "--all"];
        findings.push(
            Finding::info(ErrorCode::Unroutable, title)
                .warning_if(doubt.is_none())
                .subjects([&exchange.name])
                .evidence(tally(snapshot, dropped))
                .evidence_lines(doubt)
                .evidence_lines(blame(snapshot, "published by", publishers))
                .fix(Fix::manual(remedy).then(Fix::inspect(list))),
        );
    }
    first_few(findings)
}

/// An RPC server consumes requests and replies through the default exchange.
/// Source: rabbitmq/rabbitmq-server#6124.
fn may_send_replies(snapshot: &Snapshot, publishers: &[&ClientId]) -> bool {
    let mut versions = snapshot.statuses().filter_map(|it| Series::parse(it.version.as_ref()?));
    let counts_replies = versions.any(|it| it < ROUTES_REPLIES);

    let traffic = &snapshot.applications.traffic;
    let consumes = |id: &&ClientId| traffic.clients.get(id).is_some_and(|it| it.consumers > 0);
    counts_replies && publishers.iter().all(consumes)
}

/// Symptom: messages are missing, but the rules above can't point to a queue or exchange.
/// Cause: the client disconnected, or RabbitMQ isn't keeping per-client counts.
/// Source: rabbitmq-server, `rabbit_global_counters`.
pub(crate) fn without_culprit(snapshot: &Snapshot) -> Vec<Finding> {
    let traffic = &snapshot.applications.traffic;
    let exempt = &snapshot.profile.doctor;

    // Losses in an ignored queue or exchange are indistinguishable from any others.
    let ignored = || traffic.queues.values().filter(|queue| exempt.ignores_queue(&queue.id));
    let is_length_explained = ignored().any(has_length_limit)
        || queues(snapshot).iter().any(|queue| length_limit(snapshot, queue).is_some());
    let are_deliveries_explained =
        ignored().any(has_delivery_limit) || delivery_limit(snapshot).is_some();
    let is_routing_explained =
        !exempt.ignore_exchanges.is_empty() || !unroutable(snapshot).is_empty();

    let mut findings = Vec::new();
    if !is_length_explained {
        let finding = counted(snapshot, Counter::DroppedAtLength, "at a length limit");
        findings
            .extend(finding.map(|it| it.evidence_lines(candidates(snapshot, has_length_limit))));
    }
    if !are_deliveries_explained {
        let finding = counted(snapshot, Counter::DroppedAtDeliveries, "at a delivery limit");
        findings
            .extend(finding.map(|it| it.evidence_lines(candidates(snapshot, has_delivery_limit))));
    }
    if !is_routing_explained {
        findings.extend(counted(snapshot, Counter::Unroutable, "as unroutable"));
    }
    findings
}

fn has_length_limit(queue: &QueueTraffic) -> bool {
    queue.number("max-length").or(queue.number("max-length-bytes")).is_some()
}

fn candidates(snapshot: &Snapshot, has_limit: fn(&QueueTraffic) -> bool) -> Option<String> {
    let limited = queues(snapshot).into_iter().filter(|queue| has_limit(queue));
    let names: Vec<String> = limited.map(|queue| queue.id.to_string()).collect();
    (!names.is_empty()).then(|| format!("possible queues: {}", named(&names)))
}

fn counted(snapshot: &Snapshot, counter: Counter, reason: &str) -> Option<Finding> {
    let dropped = snapshot.applications.traffic.count(counter);
    if dropped.total == 0 {
        return None;
    }

    let code =
        if counter == Counter::Unroutable { ErrorCode::Unroutable } else { ErrorCode::Dropped };
    let messages = count(dropped.total, "message");
    let title = format!("the brokers have dropped {messages} {reason} since they started");
    let list = mqctl!["clients", "list", snapshot.profile.name];
    let finding = Finding::info(code, title)
        .warning_if(dropped.recent > 0)
        .evidence(format!("{} {}; the client is unknown", dropped.recent, in_window(snapshot)))
        .fix(Fix::inspect(list).note("shows who is connected"));
    Some(finding)
}

fn tally(snapshot: &Snapshot, dropped: Count) -> String {
    let [recent, total] = [dropped.recent, dropped.total].map(format_number);
    format!("{recent} dropped {}, {total} total", in_window(snapshot))
}
