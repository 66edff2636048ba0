//! Rules for how clients connect. Each looks at the clients that share an application and user.

use std::cmp::Reverse;

use super::{close_command, first_few, in_window, old_passwords};
use crate::diagnosis::doctor::fixes::known_message;
use crate::diagnosis::doctor::rules::access;
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix};
use crate::diagnosis::lookup::NameKind;
use crate::error::code::ErrorCode;
use crate::live::applications::Source;
use crate::rabbitmq::traffic::{ClientId, Counter};
use crate::text::mqctl;
use crate::text::numbers::format_number;
use crate::text::plurals::count;

/// Client libraries pool up to a few dozen idle connections or channels.
const LEAKED_CONNECTIONS: usize = 100;
const LEAKED_CHANNELS: usize = 200;
/// Counted over the sample. Health checks open the occasional connection too.
const SHORT_CONNECTIONS: usize = 10;
const SHORT_CHANNELS: usize = 100;
/// Fewer failed logins than this are probably just typos.
const REFUSED_LOGINS: usize = 3;

pub(crate) fn of_applications(
    snapshot: &Snapshot,
    rule: fn(&Snapshot, &[&ClientId]) -> Option<Finding>,
) -> Vec<Finding> {
    let applications = &snapshot.applications;
    let mut groups = Vec::from_iter(applications.group(applications.traffic.clients.keys()));
    groups.sort_by_key(|(_, group)| Reverse(applications.pods(group).len()));

    let findings =
        groups.iter().filter_map(|((name, _), group)| Some(rule(snapshot, group)?.about(name)));
    first_few(findings.collect())
}

/// Symptom: broker memory grows until connections are refused or an alarm is raised.
/// Cause: an application opens connections or channels and never closes them.
/// Source: RabbitMQ documentation, Connections and Channels, "Leaks".
pub(crate) fn leak(snapshot: &Snapshot, clients: &[&ClientId]) -> Option<Finding> {
    let applications = &snapshot.applications;
    let traffic = &applications.traffic;

    // Many well-behaved clients can share an address that doesn't belong to a pod.
    let factor = match applications.addresses.source(&clients[0].address) {
        Source::Plugin => return None,
        Source::Pod { .. } => 1,
        _ => 2,
    };
    let mut leaking = clients.to_vec();
    leaking.retain(|id| {
        let client = &traffic.clients[*id];
        client.idle_connections >= factor * LEAKED_CONNECTIONS
            || client.idle_channels >= factor * LEAKED_CHANNELS + client.connections
    });
    let application = applications.addresses.application(&leaking.first()?.address);

    let title = format!(
        "{application} keeps {} and {} open",
        count(traffic.sum(&leaking, |client| client.connections), "connection"),
        count(traffic.sum(&leaking, |client| client.channels), "channel")
    );
    let idle = format!(
        "no consumers or messages {} on {} and {}",
        in_window(snapshot),
        count(traffic.sum(&leaking, |client| client.idle_connections), "connection"),
        count(traffic.sum(&leaking, |client| client.idle_channels), "channel")
    );
    let close = close_command(snapshot, &leaking);
    let finding = Finding::warning(ErrorCode::Leak, title)
        .evidence(format!("opened by {}", applications.describe_group(&leaking)))
        .evidence(idle)
        .fix(Fix::operation(close).note("a stopgap; the application needs to close what it opens"))
        .risk("its active connections will be closed too");
    Some(finding)
}

/// Symptom: the brokers use a lot of CPU for few messages, and their logs grow quickly.
/// Cause: an application opens a connection or a channel for each message.
/// Source: RabbitMQ documentation, Connections and Channels, "High Churn".
pub(crate) fn churn(snapshot: &Snapshot, clients: &[&ClientId]) -> Option<Finding> {
    let applications = &snapshot.applications;
    let connections = applications.traffic.sum(clients, |client| client.short_connections);
    let channels = applications.traffic.sum(clients, |client| client.short_channels);

    let (number, noun) = if connections >= SHORT_CONNECTIONS + clients.len() {
        (connections, "connection")
    } else if channels >= SHORT_CHANNELS {
        (channels, "channel")
    } else {
        return None;
    };

    let application = applications.addresses.application(&clients[0].address);
    let title =
        format!("{application} opened and closed {} {}", count(number, noun), in_window(snapshot));
    let finding = Finding::warning(ErrorCode::Churn, title)
        .evidence(format!("opened by {}", applications.describe_group(clients)))
        .fix(then_list(snapshot, &format!("have the application keep its {noun} open")));
    Some(finding)
}

/// Symptom: the same as for `churn`, but intermittent.
/// Cause: a job opens a connection for each message, but wasn't running during the sample.
/// Source: RabbitMQ documentation, Connections, "High Connection Churn".
pub(crate) fn earlier_churn(snapshot: &Snapshot) -> Option<Finding> {
    let traffic = &snapshot.applications.traffic;
    let open: usize = traffic.clients.values().map(|client| client.connections).sum();
    let closed = traffic.count(Counter::OpenedConnections).total.saturating_sub(open as u64);
    let seconds = snapshot.statuses().filter_map(|status| status.uptime).max()?;
    if closed < seconds.max(1000) || !of_applications(snapshot, churn).is_empty() {
        return None;
    }

    let title =
        format!("{} connections have closed since the brokers started", format_number(closed));
    let finding = Finding::info(ErrorCode::Churn, title)
        .evidence("that's more than one per second, but no application stands out right now")
        .fix(Fix::inspect(mqctl!["logs", snapshot.profile.name]).note("shows their addresses"));
    Some(finding)
}

/// Symptom: an application gets `ACCESS_REFUSED`.
/// Cause: it has an old password, or its user does not exist.
/// Source: RabbitMQ documentation, Access Control, "Troubleshooting Authentication".
pub(crate) fn refused_logins(snapshot: &Snapshot, clients: &[&ClientId]) -> Option<Finding> {
    let applications = &snapshot.applications;
    let traffic = &applications.traffic;
    let overall = traffic.count(Counter::RefusedLogins);
    let is_ongoing = overall.recent > 0 && overall.total >= REFUSED_LOGINS as u64;

    // A connected pod either has the right password by now or is holding on to an old connection.
    let mut refused = clients.to_vec();
    refused.retain(|id| {
        let client = &traffic.clients[*id];
        let is_fixed = client.connections > 0 && applications.addresses.pod(&id.address).is_some();
        client.refused_logins > 0
            && (is_ongoing || !is_fixed)
            && !access::explains_refusal(snapshot, &id.user)
    });
    let application = applications.addresses.application(&refused.first()?.address);

    // The part of a busy log that mqctl reads may span only seconds.
    let attempts = traffic.sum(&refused, |client| client.refused_logins);
    if attempts < REFUSED_LOGINS && !is_ongoing {
        return None;
    }

    // The name may be a stranger's or a misplaced password, so it stays out of the commands.
    let user = &refused[0].user;
    let lookup = snapshot.running().find_map(|broker| broker.look_up(NameKind::User, user));
    let fix = match &lookup {
        Some(lookup) if lookup.exists() => {
            then_list(snapshot, "correct the application's password, unless its user is brand new")
        }
        Some(_) => then_list(snapshot, "correct the application's username")
            .or(known_message::add_user(snapshot, "USER")
                .placeholder("USER", "its username, but only if you recognize the application")),
        None => then_list(snapshot, "correct the application's username or password"),
    };
    let (rotation, fix) =
        old_passwords::explain_refusal(snapshot, refused[0]).unwrap_or((Vec::new(), fix));

    let finding = Finding::warning(ErrorCode::LoginRefused, format!("{application} cannot log in"))
        .evidence(format!("attempted by {}", applications.describe_group(&refused)))
        .evidence_lines(rotation)
        .evidence_lines(lookup.map(|it| it.to_string()))
        .evidence(format!(
            "{} recently; {} across all clients since the brokers started",
            count(attempts, "refused login"),
            format_number(overall.total)
        ))
        .evidence_lines(
            snapshot
                .definitions_with_user(user)
                .map(|file| format!("{file} sets this user's password on every boot")),
        )
        .fix(fix);
    Some(finding)
}

fn then_list(snapshot: &Snapshot, remedy: &str) -> Fix {
    Fix::manual(remedy).then(Fix::inspect(mqctl!["clients", "list", snapshot.profile.name]))
}
