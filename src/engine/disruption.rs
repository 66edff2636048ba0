//! What clients will notice of a plan: restarts, closed connections and lost transient messages.
//! All of it is derived from the plan's operations, so no planner can forget to mention it.

use std::time::Duration;

use super::Plan;
use crate::context::Context;
use crate::kube::op::Effect;
use crate::live::state::PodState;
use crate::rabbitmq::connections;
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
}

impl Usage {
    /// Asks a broker, but only if the plan stops one.
    pub(super) fn fetch(context: &Context, plan: &Plan) -> Self {
        if !plan.stops_running_broker() {
            return Self::default();
        }

        let ready = plan.running_pods.iter().find(|(_, state)| *state == PodState::Ready);
        let Some((pod, _)) = ready else { return Self::default() };

        let answer = connections::list().within(TIMEOUT).ask(&context.tools, &plan.target, pod);
        Self { connections: answer.ok().and_then(Result::ok).and_then(|listing| listing.count()) }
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
        rows.extend(unavailable_queues(plan).map(|text| ("Queues", text)));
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
        rows.extend(messages(plan, usage).into_iter().map(|text| ("Messages", text)));
    } else if let Some(prediction) = &plan.prediction {
        rows.extend(prediction.rows(false).into_iter().map(|text| ("Messages", text)));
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

fn unavailable_queues(plan: &Plan) -> Option<String> {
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
    let Some(queues) = plan.prediction.as_ref().and_then(|it| it.unreplicated.as_ref()) else {
        return Some("Classic queues are unavailable while their broker restarts".to_owned());
    };

    let names: Vec<String> = queues.names.iter().map(ToString::to_string).collect();
    (queues.count > 0).then(|| {
        let affected = count(queues.count, "queue");
        format!("{affected} will be unavailable for part of the restart: {}", named(&names))
    })
}

/// How long one broker is probably down for a restart.
pub(super) fn restart_time(plan: &Plan) -> Duration {
    let boot = plan.boot_seconds.unwrap_or(MAX_BOOT_SECONDS).min(MAX_BOOT_SECONDS);
    Duration::from_secs((boot + STOP_SECONDS).into())
}

fn clients(usage: &Usage, stops_all: bool) -> String {
    match usage.connections {
        Some(0) => "None are connected".to_owned(),
        Some(all) if stops_all => format!("{} will be closed", count(all, "connection")),
        Some(all) => format!("Up to {} will be closed", count(all, "connection")),
        None => "Connections are closed when their broker stops".to_owned(),
    }
}

/// The losses that need the release name aren't here, but right before the prompt.
fn messages(plan: &Plan, usage: &Usage) -> Vec<String> {
    let Some(prediction) = &plan.prediction else { return Vec::new() };
    let rows = prediction.rows(usage.connections != Some(0));
    if !rows.is_empty() || !prediction.is_empty() {
        return rows;
    }

    if plan.steps.iter().any(|step| !step.carries.is_empty()) {
        return vec!["Transient ones move with their queues".to_owned()];
    }

    let has_other_risks = plan.impact().is_destructive()
        || plan.steps.iter().any(|step| !step.losses.is_empty())
        || !plan.notes.forecast.is_empty()
        || !plan.all_warnings().is_empty();
    if has_other_risks {
        return vec!["No queue holds transient messages right now".to_owned()];
    }
    vec!["No message loss is expected".to_owned()]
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
