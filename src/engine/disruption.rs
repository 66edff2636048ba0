//! What clients will notice of a plan: restarts, closed connections and lost transient messages.
//! All of it is derived from the plan's operations, so no planner can forget to mention it.

use std::time::Duration;

use super::{Loss, Plan};
use crate::context::Context;
use crate::kube::op::Effect;
use crate::live::state::PodState;
use crate::rabbitmq::message_counts::{CountedQueue, MessageCounts};
use crate::rabbitmq::queues::QueueType;
use crate::rabbitmq::{connections, message_counts};
use crate::text::plurals::{count, named};

/// If a broker takes longer than this to respond, the plan is shown without its numbers.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The time it takes to stop a broker and create its new pod.
const STOP_SECONDS: u32 = 10;
/// A slower boot was probably spent waiting for peers, and says nothing about the next one.
const MAX_BOOT_SECONDS: u32 = 120;

/// How the cluster is being used right now. `None` means unknown.
#[derive(Default)]
pub(super) struct Usage {
    connections: Option<usize>,
    counts: Option<MessageCounts>,
}

impl Usage {
    /// Asks a broker, but only if the plan stops one.
    pub(super) fn fetch(context: &Context, plan: &Plan) -> Self {
        if !plan.stops_running_broker() {
            return Self::default();
        }

        let ready = plan.running_pods.iter().find(|(_, state)| *state == PodState::Ready);
        let Some((pod, _)) = ready else { return Self::default() };

        let clients = connections::list().within(TIMEOUT);
        let counts = message_counts::count_messages().within(TIMEOUT);
        let commands = [clients.on(&plan.target, pod), counts.on(&plan.target, pod)];
        let replies = context.tools.run_all(&commands);
        let [Ok(listed), Ok(counted)] = replies.as_slice() else { return Self::default() };

        Self {
            connections: clients.read(listed).ok().and_then(|listing| listing.count()),
            counts: counts.read(counted).ok(),
        }
    }
}

/// Returns labeled rows for the plan, or none if it leaves the running brokers alone.
pub(super) fn rows(plan: &Plan, usage: &Usage) -> Vec<(&'static str, String)> {
    let ops: Vec<_> = plan.ops().collect();
    let pods = || plan.running_pods.iter().map(|(pod, _)| pod);

    let stopped = pods().filter(|pod| ops.iter().any(|op| op.stops(pod))).count();
    if stopped == 0 {
        return Vec::new();
    }
    let stops_all = stopped == plan.running_pods.len();

    // An upgrade across several versions restarts each broker once per version.
    let restarts_per_broker: Vec<usize> = pods()
        .map(|pod| ops.iter().filter(|op| op.restarts(pod)).count())
        .filter(|restarts| *restarts > 0)
        .collect();

    let mut rows = Vec::new();
    if !restarts_per_broker.is_empty() {
        rows.push(("Restarts", restarts(&restarts_per_broker, plan.boot_seconds)));
        rows.extend(unavailable_queues(plan, usage).map(|text| ("Queues", text)));
        rows.extend(expiring_queues(plan, usage).map(|text| ("Expires", text)));
    }

    // A broker that isn't ready, as during a recovery, serves no clients.
    if plan.running_pods.iter().any(|(_, state)| *state == PodState::Ready) {
        if ops.iter().any(|op| *op.effect() == Effect::StopsLastBroker) {
            rows.push((
                "Downtime",
                "All queues are unavailable while the brokers are stopped".to_owned(),
            ));
        }
        rows.push(("Clients", clients(usage, stops_all)));
        rows.extend(messages(plan, usage, stops_all).map(|text| ("Messages", text)));
    }
    rows
}

/// `3 brokers, one at a time, about 2 minutes`
fn restarts(per_broker: &[usize], boot_seconds: Option<u32>) -> String {
    let mut parts = vec![count(per_broker.len(), "broker")];
    if per_broker.len() > 1 {
        parts.push("one at a time".to_owned());
    }
    if let Some(rounds @ 2..) = per_broker.iter().max() {
        parts.push(format!("in {rounds} rounds"));
    }

    if let Some(boot) = boot_seconds.filter(|seconds| *seconds <= MAX_BOOT_SECONDS) {
        let seconds = (boot + STOP_SECONDS) as usize * per_broker.iter().sum::<usize>();
        parts.push(match seconds {
            0..45 => "less than a minute".to_owned(),
            _ => format!("about {}", count((seconds + 30) / 60, "minute")),
        });
    }
    parts.join(", ")
}

fn unavailable_queues(plan: &Plan, usage: &Usage) -> Option<String> {
    // The step that rolls out a change to the only broker already says so.
    if plan.fallback.is_some() && plan.names.pods.len() == 1 && plan.running_pods.len() == 1 {
        return None;
    }

    // An unfinished rollout brings back the brokers that it stopped before it stops another.
    let rollout = plan.lease.as_ref().and_then(|it| it.journal.content()?.rollout.as_ref());
    let running = plan.running_pods.len().max(rollout.map_or(0, |it| it.before.len()));
    if running.min(plan.names.pods.len()) < 3 {
        return Some("All queues are unavailable during the restart".to_owned());
    }
    let Some(MessageCounts { queues, .. }) = &usage.counts else {
        return Some("Classic queues are unavailable while their broker restarts".to_owned());
    };

    let is_affected =
        |queue: &&CountedQueue| queue.kind == QueueType::Classic || queue.members.len() < 3;
    let names: Vec<String> =
        queues.iter().filter(is_affected).map(|it| it.id.to_string()).collect();
    (!names.is_empty()).then(|| {
        let affected = count(names.len(), "queue");
        format!("{affected} will be unavailable for part of the restart: {}", named(&names))
    })
}

/// A quorum queue with a majority keeps its consumers during a restart.
fn expiring_queues(plan: &Plan, usage: &Usage) -> Option<String> {
    let MessageCounts { queues, version, .. } = usage.counts.as_ref()?;
    let boot = plan.boot_seconds.unwrap_or(MAX_BOOT_SECONDS).min(MAX_BOOT_SECONDS);
    let downtime = Duration::from_secs((2 * (boot + STOP_SECONDS)).into());

    let interrupted = queues.iter().filter(|queue| queue.members.len() < 3);
    let at_risk = MessageCounts::expiring(interrupted, version, downtime)?;
    Some(format!("A queue is deleted if its `expires` runs out during the restart: {at_risk}"))
}

fn clients(usage: &Usage, stops_all: bool) -> String {
    match usage.connections {
        Some(0) => "None are connected".to_owned(),
        Some(all) if stops_all => format!("{} will be closed", count(all, "connection")),
        Some(all) => format!("Up to {} will be closed", count(all, "connection")),
        None => "Connections are closed when their broker stops".to_owned(),
    }
}

fn messages(plan: &Plan, usage: &Usage, stops_all: bool) -> Option<String> {
    // Singling out the transient messages would suggest that the others are safe.
    let losses: Vec<&Loss> = plan.steps.iter().flat_map(|step| &step.losses).collect();
    if plan.notes.lost_messages.is_some() || losses.contains(&&Loss::Everything) {
        return None;
    }

    let Some(MessageCounts { queues, .. }) = &usage.counts else {
        return Some("Transient messages are lost when their broker stops".to_owned());
    };
    let has_other_risks = plan.impact().is_destructive()
        || !losses.is_empty()
        || expiring_queues(plan, usage).is_some()
        || !plan.notes.forecast.is_empty()
        || !plan.all_warnings().is_empty();
    match MessageCounts::transient(queues) {
        Some(lost) if stops_all => Some(format!("Transient messages will be lost: {lost}")),
        Some(lost) => Some(format!("Transient messages may be lost: {lost}")),
        None if has_other_risks && usage.connections == Some(0) => {
            Some("No queue holds transient messages right now".to_owned())
        }
        None if has_other_risks => {
            Some("No transient messages found; exclusive queues weren't checked".to_owned())
        }
        None if usage.connections == Some(0) => Some("No message loss is expected".to_owned()),
        // The counts leave out exclusive queues, which are deleted along with their connection.
        None => Some("No message loss is expected, except in exclusive queues".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimates_the_time_only_from_a_plausible_boot() {
        assert_eq!(restarts(&[1], Some(15)), "1 broker, less than a minute");
        assert_eq!(
            restarts(&[2, 2, 2], Some(20)),
            "3 brokers, one at a time, in 2 rounds, about 3 minutes"
        );
        assert_eq!(restarts(&[1, 1, 1], Some(173)), "3 brokers, one at a time");
        assert_eq!(restarts(&[1], None), "1 broker");
    }
}
