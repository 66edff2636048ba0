//! The rule for shovels and federation links.

use std::collections::BTreeMap;

use super::first_few;
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::rabbitmq::traffic::{Link, LinkKind};
use crate::text::mqctl;

/// Symptom: messages do not arrive in the other cluster.
/// Cause: the link can't reach its peer, log in, or find its queue, and keeps retrying silently.
/// Source: RabbitMQ documentation, Shovel Plugin and Federation Plugin, "Status".
pub(crate) fn stopped(snapshot: &Snapshot) -> Vec<Finding> {
    // An upstream has one link for each queue or exchange.
    let mut links: BTreeMap<_, Vec<&Link>> = BTreeMap::new();
    for link in &snapshot.applications.traffic.links {
        let source = if link.kind == LinkKind::Federation { link.source.first() } else { None };
        links.entry((link.kind, &link.id, source)).or_default().push(link);
    }
    first_few(links.values().filter_map(|reports| finding(snapshot, reports)).collect())
}

fn finding(snapshot: &Snapshot, reports: &[&Link]) -> Option<Finding> {
    // A link that is throttled by its destination is `flow` or `blocked`.
    let runs = |link: &&Link| matches!(link.state.as_deref(), Some("running" | "flow" | "blocked"));
    let have_all_answered = snapshot.applications.brokers.len() == snapshot.brokers.len();
    let state = reports.iter().find_map(|link| link.state.as_deref());
    if reports.iter().any(runs) || (state.is_none() && !have_all_answered) {
        return None;
    }

    let mut state = format!("state: {}", state.unwrap_or("not started"));
    if let Some(reason) = reports.iter().find_map(|link| link.reason.as_ref()) {
        state += &format!(" ({reason})");
    }

    let Link { kind, id, source, peers, .. } = reports[0];
    let logs = mqctl!["logs", snapshot.profile.name];
    let finding = Finding::warning(ErrorCode::LinkDown, format!("{kind} {id} is not running"))
        .subjects([&id.name])
        .evidence(state)
        .evidence_lines(source.iter().map(|source| format!("it carries messages from `{source}`")))
        .evidence_lines(peers.iter().map(|peer| format!("it connects to {peer}")))
        .fix(
            Fix::manual("check its address, credentials and queue")
                .then(Fix::inspect(logs))
                .note("shows the full error"),
        );
    Some(finding)
}
