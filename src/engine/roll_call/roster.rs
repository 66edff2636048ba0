//! Compares what each application did before a restart with what it does now.
//!
//! An application is a workload, and its members are its pods. mqctl counts the members in each
//! role, so pods may replace each other or trade queues. Clients without a known pod are told
//! apart only by their user, because their address may change when they reconnect.

use std::collections::{BTreeMap, BTreeSet};

use super::attendance::{Attendance, SETTLED_AFTER};
use super::outcome::{Delay, MissingApplication, QueueWithoutConsumers, Reconnections};
use crate::kube::target::Target;
use crate::live::applications::{Applications, Source, Startup, Workload};
use crate::rabbitmq::queues::QueueName;
use crate::rabbitmq::traffic::{ClientId, QueueTraffic};
use crate::system::timestamp::Timestamp;
use crate::text::printable::one_line;

/// How many seconds a container that started during the change may take to connect.
const STARTUP: i64 = 120;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Application<'a> {
    Workload(&'a Workload),
    User(&'a str),
}

impl Application<'_> {
    fn name(&self) -> String {
        one_line(&match self {
            Self::Workload(workload) => workload.to_string(),
            Self::User(user) => format!("an unidentified client with user `{user}`"),
        })
    }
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
    clients: Vec<&'a ClientId>,
    connections: usize,
    /// Everything that it does.
    roles: BTreeSet<Role<'a>>,
    /// What it does steadily enough to be expected back.
    expected: BTreeSet<Role<'a>>,
}

/// Keyed by pod name, which is empty if the pod is unknown.
type Members<'a> = BTreeMap<&'a str, Member<'a>>;

pub(super) fn compare(
    attendance: &Attendance,
    now: &Applications,
    time: Timestamp,
    target: &Target,
) -> Reconnections {
    let before = &attendance.applications;
    let present = roster(now, |_| false);
    let nobody = Members::new();
    let mut reconnections = Reconnections::default();

    for (application, members) in roster(before, |queue| was_deleted(queue, before, now)) {
        let present = present.get(&application).unwrap_or(&nobody);

        // A pod that finished or was deleted isn't expected back, but its replacement is.
        let (remaining, successors): (Vec<&Member<'_>>, usize) = match application {
            Application::Workload(workload) => {
                let remaining = members.iter().filter(|(pod, _)| now.addresses.expects(pod));
                let successors =
                    now.addresses.new_pods(workload, &before.addresses, attendance.time);
                (remaining.map(|(_, member)| member).collect(), successors)
            }
            Application::User(_) => (members.values().collect(), 0),
        };
        let roles: BTreeSet<&Role<'_>> = members.values().flat_map(|it| &it.expected).collect();
        if roles.is_empty() || remaining.len() + successors == 0 {
            continue;
        }

        let vacancies = |role: &Role<'_>| {
            let earlier = members.values().filter(|it| it.expected.contains(role)).count();
            let stayed = remaining.iter().filter(|it| it.expected.contains(role)).count();
            let filled = present.values().filter(|it| it.roles.contains(role)).count();
            earlier.min(stayed + successors).saturating_sub(filled)
        };
        let vacant: Vec<Role<'_>> =
            roles.into_iter().filter(|role| vacancies(role) > 0).copied().collect();
        reconnections.expect(application.name());
        if vacant.is_empty() {
            continue;
        }

        let had: usize = remaining.iter().map(|member| member.connections).sum();
        let has: usize = present.values().map(|member| member.connections).sum();
        let mut absence = describe(&application, &vacant, has, now);
        let is_needed = |role: &&Role<'_>| match (&application, role) {
            (Application::Workload(_), Role::Consumer(_)) => true,
            // A client that has restored all its connections may just have nothing to send.
            (Application::Workload(_), Role::Subscriber | Role::Publisher) => has < had.max(1),
            // It may have finished its work, so it only counts if it left a queue without
            // consumers.
            (Application::User(_), Role::Consumer(queue)) => !has_consumer(queue, now),
            _ => false,
        };

        // Each delayed pod accounts for one vacancy, so it can't cover for a pod that is stuck.
        let delays = delays(&application, &members, attendance, now, time);
        let delays_in = |role: &Role<'_>| -> Vec<Delay> {
            let is_awaited = |pod: &str| {
                members.get(pod).is_none_or(|it| it.expected.contains(role))
                    && present.get(pod).is_none_or(|it| !it.roles.contains(role))
            };
            delays.iter().filter(|(pod, _)| is_awaited(pod)).map(|(_, delay)| *delay).collect()
        };
        let needed = || vacant.iter().filter(is_needed);
        absence.delay = needed().flat_map(delays_in).max();
        if needed().all(|role| vacancies(role) <= delays_in(role).len()) {
            reconnections.unconfirmed.push(absence);
            continue;
        }

        // Whoever can forge the journal mustn't get to choose a command for another namespace.
        if let Application::Workload(workload) = application
            && absence.delay != Some(Delay::LongJob)
            && (!attendance.is_restored || workload.namespace == target.namespace)
        {
            absence.fix = workload.restart(target);
        }
        reconnections.missing.push(absence);
    }
    reconnections
}

/// The pods that have a reason to be late.
fn delays<'a>(
    application: &Application<'a>,
    members: &Members<'_>,
    attendance: &Attendance,
    now: &'a Applications,
    time: Timestamp,
) -> Vec<(&'a str, Delay)> {
    let was_working = |pod: &str| {
        members
            .get(pod)
            .is_some_and(|it| it.clients.iter().any(|id| attendance.working.contains(id)))
    };
    let delay = |pod: &str| match now.addresses.startup(pod) {
        Some(Startup::Pending) => Some(Delay::Starting),
        Some(Startup::BackOff(until)) => {
            let seconds = until.and_then(|until| u64::try_from(until.0 - time.0).ok());
            Some(Delay::BackOff { seconds })
        }
        Some(Startup::Started(at)) if at > attendance.time && time < at.plus(STARTUP) => {
            Some(Delay::Starting)
        }
        _ => was_working(pod).then_some(Delay::LongJob),
    };

    let pods = match *application {
        Application::Workload(workload) => now.addresses.pods_of(workload).collect(),
        Application::User(_) => vec![""],
    };
    pods.into_iter().filter_map(|pod| Some((pod, delay(pod)?))).collect()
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
    is_finished: impl Fn(&QueueName) -> bool,
) -> BTreeMap<Application<'_>, Members<'_>> {
    let Applications { traffic, addresses, .. } = applications;
    let mut roster: BTreeMap<_, Members<'_>> = BTreeMap::new();

    for (id, client) in traffic.clients.iter().filter(|(_, client)| client.connections > 0) {
        let (application, pod) = match addresses.source(&id.address) {
            Source::Pod { name, workload } => (Application::Workload(workload), name.as_str()),
            _ => (Application::User(&id.user), ""),
        };
        let member = roster.entry(application).or_default().entry(pod).or_default();
        member.clients.push(id);
        member.connections += client.connections;

        let is_settled = client.connected_for >= SETTLED_AFTER;
        let mut add = |role, is_expected| {
            member.roles.insert(role);
            if is_expected {
                member.expected.insert(role);
            }
        };

        add(Role::Connected, is_settled);
        if client.published > 0 {
            add(Role::Publisher, is_settled && client.publishes_steadily);
        }
        for queue in &client.consumes {
            if traffic.temporary_queues.contains(queue) {
                add(Role::Subscriber, is_settled);
            } else {
                add(Role::Consumer(queue), !is_finished(queue));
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

    MissingApplication {
        name: application.name(),
        connections,
        queues_without_consumers: unattended.collect(),
        stopped_consuming: queues,
        stopped_subscribing: vacant.contains(&Role::Subscriber),
        stopped_publishing: vacant.contains(&Role::Publisher),
        delay: None,
        fix: None,
    }
}
