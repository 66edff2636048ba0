//! Plans `mqctl restart`: one broker at a time, and only while every queue keeps its majority.

use std::slice;
use std::time::Duration;

use super::majorities::{WaitForMajorities, find_obstacle, find_temporary_obstacle};
use crate::commands::deploy::planner::{log_in, ready_line, withdraw_announcement};
use crate::commands::deploy::preconditions::{refusal, unread_queues};
use crate::engine::{Condition, Plan, Step};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::kube::restart::{self, RESTARTING};
use crate::profile::Release;
use crate::rabbitmq::membership;
use crate::rabbitmq::queues::{ClusterQueues, QueueType};
use crate::release::lint;
use crate::release::state::{BrokerPod, BrokerSet, ClusterState, PodState};
use crate::system::units::{self, named};
use crate::text::{Text, mqctl, text};

/// The input of the planner.
pub(crate) struct RestartInput<'a> {
    /// The release with the number of brokers that the StatefulSet has.
    pub(crate) release: &'a Release,
    pub(crate) state: &'a ClusterState,
    pub(crate) set: &'a BrokerSet,
    /// The answer of a ready broker, or why no broker answered.
    pub(crate) queues: Result<ClusterQueues, String>,
    /// The time limit for each wait.
    pub(crate) timeout: Duration,
}

/// Plans a restart, or the rest of an interrupted one.
///
/// # Errors
/// The data is not on volumes, a broker is missing, a queue would lose its majority, or the queues
/// are unknown.
pub(crate) fn restart(input: &RestartInput<'_>) -> Result<Plan, Failure> {
    let RestartInput { release, state, set, timeout, .. } = *input;
    let Release { profile, target, names } = release;

    // After an interruption, only the pods from before the restart are left to do.
    let recorded = recorded_uids(set);
    let resumes = recorded.is_some();
    let mut pending: Vec<&BrokerPod> =
        state.pods.iter().rev().filter(|pod| names.pods.contains(&pod.name)).collect();
    if let Some(uids) = &recorded {
        pending
            .retain(|pod| uids.contains(&pod.uid.as_str()) && pod.state != PodState::Terminating);
    }

    let forecast = lint::of_profile(release, slice::from_ref(&set.manifest));
    lint::require_lasting_data(release, &forecast, "a restart")?;

    // After an interruption the last broker may still boot. Each step checks the queues again.
    if !resumes || (!pending.is_empty() && is_ready(input)) {
        require_majorities(input, &pending)?;
    }

    let mut steps = Vec::new();
    steps.extend(withdraw_announcement(target, state));
    steps.push(if resumes { wait_for_all(release) } else { record(input, &pending) });
    steps.extend(pending.iter().map(|pod| restart_one(release, &pod.name)));
    steps.push(
        Step::changes("remove the record", "")
            .run(restart::note(target, None))
            .done("restart completed"),
    );
    steps.push(log_in(release));

    let action = if resumes { "finish the interrupted restart of" } else { "restart" };
    Ok(Plan {
        summary: format!("{action} {}, one at a time", units::count(profile.replicas, "broker")),
        warnings: warnings(input),
        next_steps: vec![ready_line(release)],
        timeout,
        ..Plan::new("restart", release, state, steps)
    })
}

/// Records the generation of the StatefulSet and the uids of the pods, separated by spaces.
fn record(input: &RestartInput<'_>, pods: &[&BrokerPod]) -> Step {
    let uids: Vec<&str> = pods.iter().map(|pod| pod.uid.as_str()).collect();
    let note = format!("{} {}", input.set.generation, uids.join(" "));

    Step::changes("record the restart", "on the StatefulSet, so that it can be resumed")
        .run(restart::note(&input.release.target, Some(&note)))
        .done("restart recorded on the StatefulSet")
}

/// The uids of the pods that existed before an interrupted restart. The record is out of date if
/// the StatefulSet has changed since, for example by an upgrade.
fn recorded_uids(set: &BrokerSet) -> Option<Vec<&str>> {
    let mut words = set.manifest["metadata"]["annotations"][RESTARTING].as_str()?.split(' ');
    if words.next()?.parse() != Ok(set.generation) {
        return None;
    }
    Some(words.collect())
}

fn is_ready(input: &RestartInput<'_>) -> bool {
    input.set.all_ready()
        && input.release.names.pods.iter().all(|pod| input.state.ready().any(|ready| ready == pod))
}

fn require_majorities(input: &RestartInput<'_>, pending: &[&BrokerPod]) -> Result<(), Failure> {
    let profile = &input.release.profile;
    let name = &profile.name;
    let cluster = input.queues.as_ref().map_err(|reason| unread_queues(profile, reason))?;
    let is_whole = is_ready(input)
        && cluster.running.len() == profile.replicas as usize
        && cluster.running == cluster.brokers;

    let obstacle = pending.iter().find_map(|pod| {
        if has_spare_broker(input.release) {
            find_obstacle(cluster, &pod.name)
        } else {
            find_temporary_obstacle(cluster.clone(), &pod.name)
        }
    });
    let message = match obstacle {
        Some(obstacle) => obstacle,
        None if is_whole => return Ok(()),
        None => "the brokers are not all ready in one cluster".to_owned(),
    };
    let failure = refusal(ErrorCode::NotWhole, &message);

    let lacks_members =
        cluster.queues.iter().any(|queue| queue.online.len() != queue.members.len());
    if !is_whole || lacks_members {
        return Err(failure.hint(mqctl!["doctor", name]));
    }

    // Nothing is broken: a queue has too few members.
    let scale =
        mqctl!["scale", name, profile.replicas].comment("gives each queue a member on each broker");
    let stop_and_start = text![mqctl!["stop", name], " && ", mqctl!["start", name]]
        .comment("restarts all brokers, with downtime");
    Err(failure.hint(scale).hint(stop_and_start))
}

/// Whether the other brokers are a majority while one restarts. If not, every restart interrupts
/// the queues, and a refusal would protect nothing.
fn has_spare_broker(release: &Release) -> bool {
    release.profile.replicas >= 3
}

fn wait_for_all(release: &Release) -> Step {
    let title = format!("{} ready", units::count(release.profile.replicas, "broker"));
    Step::reads(title, "").wait(Condition::Ready(release.names.pods.clone()))
}

fn restart_one(release: &Release, pod: &str) -> Step {
    let Release { profile, target, names } = release;

    let skips_small_queues = !has_spare_broker(release);
    let detail = match profile.replicas {
        1 => "clients cannot connect meanwhile",
        2 => "once all brokers and queue members run",
        _ => "once every queue has a majority without it",
    };

    Step::changes(format!("restart {pod}"), detail)
        // This also waits for the metadata store and the stream coordinator, which are not queues.
        .repeat(membership::await_dispensable(target, pod, profile.replicas))
        .action(WaitForMajorities { pod: pod.to_owned(), skips_small_queues })
        .run(restart::restart_pod(target, pod))
        .wait(Condition::Ready(names.pods.clone()))
        .done(format!("{pod} restarted"))
}

fn warnings(input: &RestartInput<'_>) -> Vec<Text> {
    let mut warnings = Vec::new();
    if !has_spare_broker(input.release) {
        warnings.push(Text::from(
            "with fewer than 3 brokers, quorum queues and streams are unavailable during a \
             restart; they keep their messages",
        ));
    }

    let queues = input.queues.iter().flat_map(|cluster| &cluster.queues);
    let classic: Vec<String> = queues
        .filter(|queue| queue.kind == QueueType::Classic)
        .map(|queue| format!("`{queue}`"))
        .collect();
    if !classic.is_empty() {
        warnings.push(text![
            "classic queues are unavailable while their broker restarts, \
             and lose transient messages: ",
            named(&classic),
        ]);
    }

    warnings.extend(input.queues.iter().filter_map(ClusterQueues::stream_warning));
    warnings
}
