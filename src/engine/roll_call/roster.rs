//! Compares what each application did before a restart with what it does now.
//!
//! An application is a workload, and its members are its pods. mqctl counts the members in each
//! role, so pods may replace each other or trade queues. Clients without a known pod are told
//! apart only by their user, because their address may change when they reconnect.

use std::collections::{BTreeMap, BTreeSet};

use super::outcome::{MissingApplication, QueueWithoutConsumers, Reconnections};
use crate::kube::target::Target;
use crate::live::applications::{Applications, Source, Workload};
use crate::rabbitmq::queues::QueueName;
use crate::rabbitmq::traffic::QueueTraffic;
use crate::text::printable::one_line;

/// In seconds. A newer connection may have been opened for a single request.
const SETTLED_AFTER: u64 = 3;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Application<'a> {
    Workload(&'a Workload),
    User(&'a str),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role<'a> {
    Consumer(&'a QueueName),
    /// Consumes from a temporary queue, whose name may change.
    Subscriber,
    Publisher,
    Connected,
}

#[derive(Default)]
struct Member<'a> {
    connections: usize,
    /// Everything that it does.
    roles: BTreeSet<Role<'a>>,
    /// What it does steadily enough to be expected back.
    expected: BTreeSet<Role<'a>>,
}

/// Keyed by pod name, which is empty if the pod is unknown.
type Members<'a> = BTreeMap<&'a str, Member<'a>>;

pub(super) fn compare(before: &Applications, now: &Applications, target: &Target) -> Reconnections {
    let present = roster(now, |queue| now.traffic.temporary_queues.contains(queue));
    let nobody = Members::new();
    let mut reconnections = Reconnections::default();

    let was_temporary = |queue: &QueueName| {
        before.traffic.temporary_queues.contains(queue) || was_deleted(queue, before, now)
    };

    for (application, members) in roster(before, was_temporary) {
        let present = present.get(&application).unwrap_or(&nobody);

        // A pod that finished or was deleted isn't expected back, but its replacement is.
        let (remaining, successors): (Vec<&Member<'_>>, usize) = match application {
            Application::Workload(workload) => {
                let remaining = members.iter().filter(|(pod, _)| now.addresses.expects(pod));
                let successors = now.addresses.new_pods(workload, &before.addresses);
                (remaining.map(|(_, member)| member).collect(), successors)
            }
            Application::User(_) => (members.values().collect(), 0),
        };
        let roles: BTreeSet<&Role<'_>> = members.values().flat_map(|it| &it.expected).collect();
        if roles.is_empty() || remaining.len() + successors == 0 {
            continue;
        }

        let is_vacant = |role: &&Role<'_>| {
            let earlier = members.values().filter(|it| it.expected.contains(role)).count();
            let stayed = remaining.iter().filter(|it| it.expected.contains(role)).count();
            let filled = present.values().filter(|it| it.roles.contains(role)).count();
            filled < earlier.min(stayed + successors)
        };
        let vacant: Vec<Role<'_>> = roles.into_iter().filter(is_vacant).copied().collect();
        reconnections.expected += 1;
        if vacant.is_empty() {
            continue;
        }

        let had: usize = remaining.iter().map(|member| member.connections).sum();
        let has: usize = present.values().map(|member| member.connections).sum();
        let absence = describe(&application, &vacant, has, now, target);
        let is_missing = match application {
            // A client that has restored all its connections may just have nothing to send.
            Application::Workload(_) => vacant.iter().any(|role| match role {
                Role::Consumer(_) => true,
                Role::Subscriber | Role::Publisher => has < had.max(1),
                Role::Connected => false,
            }),
            // It may have finished its work, so it only counts if it left a queue without
            // consumers.
            Application::User(_) => !absence.queues_without_consumers.is_empty(),
        };
        if is_missing { &mut reconnections.missing } else { &mut reconnections.unconfirmed }
            .push(absence);
    }
    reconnections
}

/// Some applications declare an ordinary queue for each job, and delete it when they're done.
fn was_deleted(queue: &QueueName, before: &Applications, now: &Applications) -> bool {
    if !is_gone(queue, now) {
        return false;
    }
    if !before.traffic.non_durable_queues.contains(queue) {
        return true;
    }

    // The restart itself removes non-durable queues, so it takes more evidence: the same user has
    // moved on to a new queue.
    let consumers = before.traffic.clients.iter().filter(|(_, it)| it.consumes.contains(queue));
    let users: BTreeSet<&String> = consumers.map(|(id, _)| &id.user).collect();
    now.traffic
        .clients
        .iter()
        .filter(|(id, _)| users.contains(&id.user))
        .flat_map(|(_, client)| client.consumes.difference(&now.traffic.temporary_queues))
        .any(|queue| !has_consumer(queue, before))
}

/// Each broker lists only the queues that it leads, so this needs a response from all of them.
fn is_gone(queue: &QueueName, now: &Applications) -> bool {
    now.failed.is_empty() && !now.traffic.queues.contains_key(queue) && !has_consumer(queue, now)
}

fn has_consumer(queue: &QueueName, applications: &Applications) -> bool {
    applications.traffic.clients.values().any(|client| client.consumes.contains(queue))
}

fn roster(
    applications: &Applications,
    is_temporary: impl Fn(&QueueName) -> bool,
) -> BTreeMap<Application<'_>, Members<'_>> {
    let Applications { traffic, addresses, .. } = applications;
    let mut roster: BTreeMap<_, Members<'_>> = BTreeMap::new();

    for (id, client) in traffic.clients.iter().filter(|(_, client)| client.connections > 0) {
        let (application, pod) = match addresses.source(&id.address) {
            Source::Pod { name, workload } => (Application::Workload(workload), name.as_str()),
            _ => (Application::User(&id.user), ""),
        };
        let member = roster.entry(application).or_default().entry(pod).or_default();
        member.connections += client.connections;

        let is_settled = client.connected_for >= SETTLED_AFTER;
        let mut add = |role, is_expected| {
            member.roles.insert(role);
            if is_expected {
                member.expected.insert(role);
            }
        };

        add(Role::Connected, is_settled);
        if client.has_published {
            add(Role::Publisher, is_settled && client.publishes_steadily);
        }
        for queue in &client.consumes {
            if is_temporary(queue) {
                add(Role::Subscriber, is_settled);
            } else {
                add(Role::Consumer(queue), true);
            }
        }
    }
    roster
}

fn describe(
    application: &Application<'_>,
    vacant: &[Role<'_>],
    connections: usize,
    now: &Applications,
    target: &Target,
) -> MissingApplication {
    let queues: Vec<QueueName> = vacant
        .iter()
        .filter_map(|role| if let Role::Consumer(queue) = role { Some(*queue) } else { None })
        .cloned()
        .collect();

    let is_unattended = |queue: &&QueueName| !has_consumer(queue, now);
    let unattended = queues.iter().filter(is_unattended).map(|queue| QueueWithoutConsumers {
        queue: queue.clone(),
        messages: now.traffic.queues.get(queue).map_or(0, QueueTraffic::messages),
    });

    let (name, fix) = match application {
        Application::Workload(workload) => (workload.to_string(), workload.restart(target)),
        Application::User(user) => (format!("an unidentified client with user `{user}`"), None),
    };
    MissingApplication {
        name: one_line(&name),
        connections,
        queues_without_consumers: unattended.collect(),
        stopped_consuming: queues,
        stopped_subscribing: vacant.contains(&Role::Subscriber),
        stopped_publishing: vacant.contains(&Role::Publisher),
        fix,
    }
}
