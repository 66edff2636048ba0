//! Queues that are being recreated, according to the brokers.

use super::Health;
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::rabbitmq::recreation::{Origin, Unfinished};
use crate::text::mqctl;
use crate::text::plurals::{count, named};

/// Symptom: clients are refused with "connection limit (0) is reached", or messages are missing.
/// Cause: a scale-down or `definitions sync` is recreating queues, or was interrupted while it did.
/// Source: the brokers' record of it.
pub(super) fn find(health: &Health<'_>) -> Option<Finding> {
    let left = health.running().find_map(|(_, it)| it.serving.as_ref()?.recreation.as_ref())?;
    Some(unfinished_recreation(left, &health.expected.profile))
}

pub(crate) fn unfinished_recreation(left: &Unfinished, profile: &str) -> Finding {
    let names: Vec<String> = left.queues.iter().map(ToString::to_string).collect();
    let (work, finish) = match left.origin {
        Origin::Sync => ("recreating", mqctl!["definitions", "sync", profile]),
        Origin::ScaleDown => ("moving", mqctl!["upgrade", profile]),
    };
    let effect = if left.keeps_clients_out {
        "clients are kept out until it does"
    } else {
        "consumers don't get all messages until it does"
    };

    let title = format!("mqctl hasn't finished {work} {}; {effect}", count(names.len(), "queue"));
    let holding = (!left.holding_queues.is_empty()).then(|| {
        format!(
            "some messages are in {}, so don't delete those",
            count(left.holding_queues.len(), "holding queue")
        )
    });
    Finding::error(ErrorCode::Unfinished, title)
        .evidence(named(&names))
        .evidence_lines(holding)
        .fix(Fix::operation(finish).or(Fix::operation(mqctl!["abandon", profile])))
}
