//! Plans `mqctl restart`: one broker at a time, and only while every queue keeps its majority. Pure.

use std::slice;
use std::time::Duration;

use super::install::{log_in, withdraw_announcement};
use super::preconditions::{refusal, unread_queues};
use super::{Action, Condition, Plan, Step, lint};
use crate::cluster::{ClusterState, Pod, PodState, StatefulSet};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::profile::Release;
use crate::tools::kubectl::restart::{self, RESTARTING};
use crate::tools::rabbitmq::membership;
use crate::tools::rabbitmq::pod_of;
use crate::tools::rabbitmq::queues::{ClusterQueues, Queue, QueueType};
use crate::tools::units::{format_brokers, named, show_queues};

/// The input of the planner.
pub(crate) struct RestartInput<'a> {
    /// The release with the number of brokers that the StatefulSet has.
    pub(crate) release: &'a Release,
    pub(crate) state: &'a ClusterState,
    pub(crate) set: &'a StatefulSet,
    /// The answer of a ready broker, or why no broker answered.
    pub(crate) queues: Result<ClusterQueues, String>,
    /// The time limit for each wait.
    pub(crate) timeout: Duration,
}

/// Plans a restart, or the rest of an interrupted one.
///
/// # Errors
/// The data is not on volumes, a broker is missing, a queue would lose its majority, or the queues are unknown.
pub(crate) fn restart(input: &RestartInput<'_>) -> Result<Plan, Failure> {
    let RestartInput { release, state, set, timeout, .. } = *input;
    let Release { profile, target, names } = release;
    let noted = noted_pods(set);
    let is_pending = |pod: &&Pod| {
        noted.as_ref().is_none_or(|uids| uids.contains(&pod.uid.as_str()) && pod.state != PodState::Terminating)
    };
    let pending: Vec<&Pod> =
        state.pods.iter().rev().filter(|pod| names.pods.contains(&pod.name)).filter(is_pending).collect();
    require_volumes(input)?;
    // After an interruption the last broker may still boot. Each step checks the queues again.
    if noted.is_none() || (!pending.is_empty() && is_ready(input)) {
        require_majorities(input, &pending)?;
    }
    let mut steps: Vec<Step> = withdraw_announcement(target, state).into_iter().collect();
    steps.push(if noted.is_some() { all_ready(release) } else { record(input, &pending) });
    steps.extend(pending.iter().map(|pod| restart_one(release, &pod.name)));
    steps.push(Step::changes("remove the record", "").run(restart::note(target, None)).done("restart completed"));
    steps.push(log_in(release));
    let verb = if noted.is_some() { "finish the interrupted restart of" } else { "restart" };
    Ok(Plan {
        summary: format!("{verb} {}, one at a time", format_brokers(profile.replicas)),
        warnings: warnings(input),
        next_steps: vec![format!("{} is ready.   mqctl status {}", target.release, profile.name)],
        timeout,
        ..Plan::new("restart", release, state, steps)
    })
}

/// Returns why the broker in this pod must not stop now; `None` if it may.
pub(crate) fn obstacle(cluster: &ClusterQueues, pod: &str) -> Option<String> {
    let needs_pod = |queue: &&Queue| {
        queue.kind != QueueType::Classic
            && queue.members.iter().any(|broker| pod_of(broker) == pod)
            && !queue.has_majority_without(pod)
    };
    let queues: Vec<String> = cluster.queues.iter().filter(needs_pod).map(|queue| format!("`{queue}`")).collect();
    if !queues.is_empty() {
        return Some(format!(
            "{} would have no majority without `{pod}`: {}",
            show_queues(queues.len()),
            named(&queues)
        ));
    }
    let missing = cluster.brokers.iter().find(|broker| !cluster.running.contains(broker))?;
    Some(format!("`{}` does not run, and a restart needs all brokers", pod_of(missing)))
}

/// Returns an `obstacle` that waiting can remove. A queue that needs the broker although all its members run always
/// needs it, for example a queue with one member.
pub(crate) fn temporary_obstacle(cluster: &ClusterQueues, pod: &str) -> Option<String> {
    let mut cluster = cluster.clone();
    cluster.queues.retain(|queue| queue.online.len() < queue.members.len());
    obstacle(&cluster, pod)
}

/// Returns the uids of the pods that existed before an interrupted restart. The note is out of date if the StatefulSet
/// has changed since, for example by an upgrade.
fn noted_pods(set: &StatefulSet) -> Option<Vec<&str>> {
    let mut words = set.manifest["metadata"]["annotations"][RESTARTING].as_str()?.split(' ');
    (words.next()?.parse() == Ok(set.generation)).then(|| words.collect())
}

fn is_ready(input: &RestartInput<'_>) -> bool {
    input.set.all_ready() && input.release.names.pods.iter().all(|pod| input.state.ready().any(|ready| ready == pod))
}

fn require_volumes(input: &RestartInput<'_>) -> Result<(), Failure> {
    let forecast = lint::of_profile(input.release, slice::from_ref(&input.set.manifest));
    let Some(ephemeral) = forecast.iter().find(|one| one.code == ErrorCode::Ephemeral) else { return Ok(()) };
    let text = format!("`{}` keeps its data in its pods, and a restart deletes them", input.release.name());
    Err(refusal(ErrorCode::Ephemeral, &text).hint(&ephemeral.fix))
}

fn require_majorities(input: &RestartInput<'_>, pending: &[&Pod]) -> Result<(), Failure> {
    let profile = &input.release.profile;
    let (name, size) = (&profile.name, profile.replicas);
    let cluster = input.queues.as_ref().map_err(|reason| unread_queues(profile, reason))?;
    let is_whole = is_ready(input) && cluster.running.len() == size as usize && cluster.running == cluster.brokers;
    let obstacle = pending.iter().find_map(|pod| obstacle(cluster, &pod.name));
    let text = match obstacle {
        Some(text) => text,
        None if is_whole => return Ok(()),
        None => "the brokers are not all ready in one cluster".to_owned(),
    };
    let has_all_members = |queue: &Queue| queue.online.len() == queue.members.len();
    let failure = refusal(ErrorCode::NotWhole, &text);
    if !is_whole || !cluster.queues.iter().all(has_all_members) {
        return Err(failure.hint(format!("mqctl doctor {name}")));
    }
    Err(failure
        .hint(format!("mqctl scale {name} {}   # gives each queue a member on each broker", size.max(3)))
        .hint(format!("mqctl stop {name} && mqctl start {name}   # restarts all brokers, with downtime")))
}

fn record(input: &RestartInput<'_>, pods: &[&Pod]) -> Step {
    let uids: Vec<&str> = pods.iter().map(|pod| pod.uid.as_str()).collect();
    let note = format!("{} {}", input.set.generation, uids.join(" "));
    Step::changes("record the restart", "on the StatefulSet, so that it can be resumed")
        .run(restart::note(&input.release.target, Some(&note)))
        .done("restart recorded on the StatefulSet")
}

fn all_ready(release: &Release) -> Step {
    let title = format!("{} ready", format_brokers(release.profile.replicas));
    Step::reads(title, "").wait(Condition::Ready(release.names.pods.clone()))
}

fn restart_one(release: &Release, pod: &str) -> Step {
    let Release { profile, target, names } = release;
    Step::changes(format!("restart {pod}"), "once every queue has a majority without it")
        // This also waits for the metadata store and the stream coordinator, which are not queues.
        .wait(Condition::Succeeds(membership::await_dispensable(target, pod, profile.replicas)))
        .action(Action::WaitForMajorities(pod.to_owned()))
        .run(restart::restart_pod(target, pod))
        .wait(Condition::Ready(names.pods.clone()))
        .done(format!("{pod} restarted"))
}

fn warnings(input: &RestartInput<'_>) -> Vec<String> {
    let queues = input.queues.iter().flat_map(|cluster| &cluster.queues);
    let classic: Vec<String> =
        queues.filter(|queue| queue.kind == QueueType::Classic).map(|queue| format!("`{queue}`")).collect();
    let few = "with fewer than 3 brokers, the cluster may serve no clients during a restart".to_owned();
    let mut warnings = Vec::from_iter((input.set.replicas < 3).then_some(few));
    if !classic.is_empty() {
        let effect = "classic queues are unavailable while their broker restarts, and lose transient messages";
        warnings.push(format!("{effect}: {}", named(&classic)));
    }
    warnings
}
