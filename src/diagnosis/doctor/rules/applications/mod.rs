//! Rules for application behavior. Their findings are never errors, because the brokers themselves
//! are fine.

use std::cmp::Reverse;

use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::Finding;
use crate::rabbitmq::traffic::{ClientId, QueueTraffic};
use crate::text::{Command, mqctl};

pub(super) mod backlog;
pub(super) mod connections;
pub(super) mod consumers;
pub(super) mod delays;
mod growth;
pub(super) mod links;
pub(super) mod losses;
pub(super) mod old_passwords;
pub(super) mod usage;

/// The most findings that a rule reports, and the most applications that a finding lists.
const MAX_SHOWN: usize = 5;

/// The risk of closing a consumer that holds messages.
const REDELIVERY_RISK: &str = "any job in progress will be aborted and its message redelivered";

/// The queues that the rules examine, largest first. Streams are skipped because they keep their
/// messages by design.
fn queues(snapshot: &Snapshot) -> Vec<&QueueTraffic> {
    let mut queues: Vec<_> = snapshot.applications.traffic.queues.values().collect();
    queues.retain(|queue| !queue.is_stream() && !snapshot.profile.doctor.ignores_queue(&queue.id));
    queues.sort_by_key(|queue| Reverse(queue.messages()));
    queues
}

pub(super) fn of_queues(
    snapshot: &Snapshot,
    rule: fn(&Snapshot, &QueueTraffic) -> Option<Finding>,
) -> Vec<Finding> {
    let queues = queues(snapshot).into_iter();
    first_few(
        queues.filter_map(|queue| Some(rule(snapshot, queue)?.about(&queue.id.name))).collect(),
    )
}

/// One application can cause the same problem in thousands of queues.
fn first_few(mut findings: Vec<Finding>) -> Vec<Finding> {
    if findings.len() > MAX_SHOWN {
        let others = findings.drain(MAX_SHOWN..).count();
        findings[MAX_SHOWN - 1].evidence.push(format!("{others} more like this not shown"));
    }
    findings
}

/// Returns lines such as "published by pod shop/checkout-5c8-x2k of Deployment shop/checkout".
pub(super) fn blame(snapshot: &Snapshot, role: &str, clients: Vec<&ClientId>) -> Vec<String> {
    let mut applications = snapshot.applications.describe(clients);
    if applications.len() > MAX_SHOWN {
        let others = applications.drain(MAX_SHOWN..).count();
        applications.push(format!("{others} more"));
    }
    applications.iter().map(|application| format!("{role} {application}")).collect()
}

/// For example, `in 4 s`.
fn in_window(snapshot: &Snapshot) -> String {
    format!("in {} s", snapshot.applications.traffic.window.as_secs())
}

/// The command that closes these clients, which have the same application and user.
fn close_command(snapshot: &Snapshot, clients: &[&ClientId]) -> Command {
    let mut command = mqctl!["clients", "close", snapshot.profile.name];
    for ClientId { address, .. } in clients {
        command = match snapshot.applications.addresses.pod(address) {
            Some(pod) => command.args(["--pod", pod]),
            None => command.args([format!("--address={address}")]),
        };
    }
    command.args([format!("--user={}", clients[0].user)])
}
