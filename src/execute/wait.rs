//! Waits until the cluster reaches a condition, and shows the state of each pod meanwhile.

use std::fmt::Write as _;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use serde_json::Value;

use crate::cluster::events;
use crate::cluster::{Pod, PodState, StatefulSet};
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::error::{self, Failure};
use crate::execute::execution::{CONTINUE, Execution, timed_out};
use crate::plan::Condition;
use crate::tools::kubectl::objects;
use crate::tools::pause::interruptible_sleep;
use crate::tools::process::{CommandOutput, CommandSpec};
use crate::tools::units::format_duration;
use crate::tools::{kubectl, rabbitmq};

/// The shortest pause between two checks. A check starts one or two kubectl processes, and each takes 0.1 s of CPU
/// time.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// The pause is at least this many times as long as the last check took. A slow check shows that this computer is busy.
/// If the cluster runs on it, the brokers need the CPU time to boot.
const PAUSE_FACTOR: u32 = 3;
const MAX_PAUSE: Duration = Duration::from_secs(5);
/// The number of log lines that the error shows for a pod that is not ready.
const LAST_LINES: usize = 5;

/// Waits until the condition is true.
///
/// # Errors
/// The time limit expires (exit 75, with the state of each pod), the user presses Ctrl-C, or the API server is still
/// unreachable at the time limit (exit 69).
pub(crate) fn wait_for(run: &Execution<'_>, condition: &Condition) -> Result<()> {
    match condition {
        Condition::AllReady => until(run, |_| true, |state| state.set.as_ref().is_some_and(StatefulSet::all_ready)),
        Condition::Deleted(pods) => until_gone(run, pods),
        Condition::WaitingForPeers(pods) => until_each(run, pods, waits_or_serves),
        Condition::Booted(pods) => until_each(run, pods, has_booted),
        Condition::Ready(pods) => until_each(run, pods, |state| *state == PodState::Ready),
        Condition::Succeeds(call) => until_succeeds(run, call),
        Condition::AcceptedByBootingNode(call) => until_accepted(run, call),
        Condition::Completed(pod, limit) => until_completed(run, pod, *limit),
    }
}

/// The StatefulSet, its pods, and the logs of those that boot, at one moment.
struct ReleaseState {
    set: Option<StatefulSet>,
    pods: Vec<Pod>,
    logs: Vec<(String, String)>,
}

/// Waits until `is_done` accepts the state of the release. Meanwhile shows the state of each pod that `is_shown`
/// accepts.
fn until(run: &Execution<'_>, is_shown: impl Fn(&Pod) -> bool, is_done: impl Fn(&ReleaseState) -> bool) -> Result<()> {
    let mut last = None;
    let reached = poll(run, run.plan.timeout, || {
        let Some(state) = read_state(run, last.as_ref())? else { return Ok(None) };
        for pod in state.pods.iter().filter(|pod| is_shown(pod)) {
            show(run, &pod.name, &pod.state);
        }
        let is_done = is_done(&state);
        last = Some(state);
        Ok(Some(is_done))
    })?;
    run.progress.clear_pods();
    if reached { Ok(()) } else { Err(not_ready(run, last.as_ref())) }
}

/// Waits until `accepts` accepts the state of each of these pods.
fn until_each(run: &Execution<'_>, pods: &[String], accepts: impl Fn(&PodState) -> bool) -> Result<()> {
    let is_awaited = |pod: &Pod| pods.contains(&pod.name);
    until(run, is_awaited, |state| state.pods.iter().filter(|pod| is_awaited(pod)).all(|pod| accepts(&pod.state)))
}

fn show(run: &Execution<'_>, pod: &str, state: &PodState) {
    run.progress.pod(pod, &state.to_string(), state.tenths());
}

/// Returns whether the broker waits for its peers, or has passed that phase because it did not need to wait.
fn waits_or_serves(state: &PodState) -> bool {
    use rabbitmq::BootPhase::{RecoveringQueues, StartupComplete, WaitingForTables};
    matches!(state, PodState::Ready | PodState::Booting(WaitingForTables { .. } | RecoveringQueues | StartupComplete))
}

fn has_booted(state: &PodState) -> bool {
    matches!(state, PodState::Ready | PodState::Booting(rabbitmq::BootPhase::StartupComplete))
}

/// Repeats the call until it succeeds. Reports the number of tries if there was more than one.
fn until_succeeds(run: &Execution<'_>, call: &CommandSpec) -> Result<()> {
    let (mut tries, mut problem) = (0, String::new());
    let reached = poll(run, run.plan.timeout, || {
        let reply = run.run(call)?;
        tries += 1;
        if !reply.success() {
            problem = reason_to_repeat(&reply)?;
        }
        Ok(Some(reply.success()))
    })?;
    if !reached {
        return Err(timed_out(format!("failed {tries} times: {problem}")).into());
    }
    if tries > 1 {
        run.progress.message(&format!("succeeded after {tries} tries"));
    }
    Ok(())
}

/// Returns why a call has failed that may succeed later.
///
/// # Errors
/// The user lacks the permission for the call.
fn reason_to_repeat(reply: &CommandOutput) -> Result<String> {
    let failure = kubectl::from_output("kubectl exec", reply);
    if failure.exit_code == ExitCode::PermissionDenied { Err(failure.into()) } else { Ok(failure.message) }
}

fn until_accepted(run: &Execution<'_>, call: &CommandSpec) -> Result<()> {
    let (mut last, mut problem) = (None, String::new());
    let reached = poll(run, run.plan.timeout, || {
        let reply = run.run(call)?;
        if reply.success() {
            return Ok(Some(true));
        }
        problem = reason_to_repeat(&reply)?;
        let Some(state) = read_state(run, last.as_ref())? else { return Ok(None) };
        for pod in &state.pods {
            show(run, &pod.name, &pod.state);
        }
        last = Some(state);
        Ok(Some(false))
    })?;
    run.progress.clear_pods();
    if reached { Ok(()) } else { Err(not_ready(run, last.as_ref()).context(problem)) }
}

/// Waits until a helper pod has ended. Only its phase shows whether its script succeeded.
fn until_completed(run: &Execution<'_>, pod: &str, limit: Duration) -> Result<()> {
    let reached = poll(run, limit, || {
        let Some(pods) = fetch_objects(run, &kubectl::get(&run.plan.target, &[format!("pod/{pod}")]))? else {
            return Ok(None);
        };
        let status = pods.first().map(|object| object["status"].clone()).unwrap_or_default();
        if status["phase"] == "Failed" {
            // A pod that the node rejected for lack of resources has no log, but a message.
            let reason = status["message"].as_str().map(|message| format!(": {message}")).unwrap_or_default();
            let logs = run.plan.target.kubectl(&["logs", pod]) + "   # shows its output";
            let text = format!("the helper pod `{pod}` failed{reason}");
            return Err(Failure::new(ExitCode::Failed, text).hint(logs).into());
        }
        Ok(Some(status["phase"] == "Succeeded"))
    })?;
    let text = format!("the helper pod `{pod}` did not complete within {}", format_duration(limit));
    if reached { Ok(()) } else { Err(timed_out(text).into()) }
}

fn until_gone(run: &Execution<'_>, pods: &[String]) -> Result<()> {
    // A broker that has much data to write may take its whole grace period.
    let limit = run.plan.timeout.max(Duration::from_secs(600));
    if pods.is_empty() {
        return Ok(());
    }
    let (target, names) = (&run.plan.target, pods.iter().map(|p| format!("pod/{p}")).collect::<Vec<_>>());
    let reached = poll(run, limit, || {
        let Some(left) = fetch_objects(run, &kubectl::get(target, &names))? else { return Ok(None) };
        for object in &left {
            show(run, objects::name(object), &PodState::Terminating);
        }
        Ok(Some(left.is_empty()))
    })?;
    run.progress.clear_pods();
    let text = format!("{} did not stop within {}", pods.join(", "), format_duration(limit));
    if reached { Ok(()) } else { Err(timed_out(text).into()) }
}

/// Calls `check` until it returns `Some(true)`, or the limit expires. `None` means that the API server did not answer. It
/// may be restarting, so the wait continues. The user is told when the API server stops answering and when it answers
/// again.
#[expect(clippy::disallowed_methods, reason = "door: the wait has a limit")]
pub(super) fn poll(
    run: &Execution<'_>,
    limit: Duration,
    mut check: impl FnMut() -> Result<Option<bool>>,
) -> Result<bool> {
    let end = Instant::now() + limit;
    loop {
        let begun = Instant::now();
        let answer = tolerate_outage(check(), run.progress.is_server_unreachable())?;
        let took = begun.elapsed();
        run.progress.set_server_reachable(answer.is_some());
        if answer == Some(true) {
            return Ok(true);
        }
        if Instant::now() >= end {
            return if answer.is_none() { Err(unreachable(limit)) } else { Ok(false) };
        }
        interruptible_sleep(MIN_PAUSE.max(took * PAUSE_FACTOR).min(MAX_PAUSE), &|| run.context.interrupted());
        run.context.stop_if_interrupted()?;
    }
}

/// Runs `kubectl get` within a wait. `None` means that there is no usable answer, as for `poll`: an answer that was cut
/// off must not look as if the objects were gone.
///
/// # Errors
/// The user may not read the objects. Waiting would not change that.
pub(super) fn fetch_objects(run: &Execution<'_>, get: &CommandSpec) -> Result<Option<Vec<Value>>> {
    let reply = run.run(get)?;
    if !reply.success() {
        let failure = kubectl::from_output("kubectl get", &reply);
        return if failure.exit_code == ExitCode::PermissionDenied { Err(failure.into()) } else { Ok(None) };
    }
    if !kubectl::is_whole(&reply) {
        return Ok(None);
    }
    run.progress.set_server_reachable(true);
    Ok(Some(kubectl::items(&reply)))
}

/// Ignores denied permissions after an outage. An API server that has just restarted denies every request until it has
/// loaded its authorization rules.
fn tolerate_outage(answer: Result<Option<bool>>, was_unreachable: bool) -> Result<Option<bool>> {
    answer.or_else(|error| match error::outcome_of(&error) {
        ExitCode::PermissionDenied if was_unreachable => Ok(None),
        _ => Err(error),
    })
}

fn unreachable(limit: Duration) -> anyhow::Error {
    let text = format!("the API server did not answer at the end of the wait ({})", format_duration(limit));
    Failure::new(ExitCode::Unreachable, text).hint(CONTINUE).code(ErrorCode::Unreachable).into()
}

fn read_state(run: &Execution<'_>, last: Option<&ReleaseState>) -> Result<Option<ReleaseState>> {
    let (target, names) = (&run.plan.target, &run.plan.names);
    let Some(objects) = fetch_objects(run, &kubectl::list(target, "statefulsets,pods"))? else { return Ok(None) };
    let (mut set, mut pods) = (None, Vec::new());
    for object in objects {
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        match object["kind"].as_str() {
            Some("StatefulSet") if name == names.stateful_set => set = Some(StatefulSet::read(&object)?),
            Some("Pod") if names.is_broker_pod(name) => pods.push(Pod::read(&object, &target.container)?),
            _ => {}
        }
    }
    for name in &names.pods {
        if !pods.iter().any(|pod| pod.name == *name) {
            pods.push(Pod::missing(name));
        }
    }
    pods.sort_by(|a, b| a.name.cmp(&b.name));
    let logs = read_logs(run, &mut pods)?;
    if last.is_some_and(|last| last.pods.iter().any(lacks_container)) {
        explain_creating(run, &mut pods)?;
    }
    Ok(Some(ReleaseState { set, pods, logs }))
}

/// Reads the logs of the pods that boot or have crashed, and sets the boot phase of the former.
fn read_logs(run: &Execution<'_>, pods: &mut [Pod]) -> Result<Vec<(String, String)>> {
    let booting = |p: &&mut Pod| matches!(p.state, PodState::Booting(_) | PodState::Crashed(_));
    let booting: Vec<&mut Pod> = pods.iter_mut().filter(booting).collect();
    if booting.is_empty() {
        return Ok(Vec::new());
    }
    let reply = run.run(&kubectl::logs(&run.plan.target, Some(rabbitmq::broker_log::LOG_LINES)))?;
    let mut logs = Vec::new();
    for pod in booting {
        let log = kubectl::container_lines(&reply.stdout, &pod.name, &run.plan.target.container);
        if let PodState::Booting(phase) = &mut pod.state {
            *phase = rabbitmq::phase(&rabbitmq::broker_log::trusted(&log), &pod.name);
        }
        logs.push((pod.name.clone(), run.secrets.redact(&rabbitmq::character_codes::as_text(&log))));
    }
    Ok(logs)
}

/// Returns whether the broker's container is not created yet. Most pods leave this state between two checks, so only
/// pods that stay in it need an explanation.
fn lacks_container(pod: &Pod) -> bool {
    matches!(pod.state, PodState::Creating(_) | PodState::Rejected(_) | PodState::Missing)
}

/// Explains with events why pods do not start. For a pod whose container is not created yet, this is its newest event,
/// such as an image pull or a missing volume. For a pod that the API server rejects, it is the reason, such as a quota
/// or a policy.
fn explain_creating(run: &Execution<'_>, pods: &mut [Pod]) -> Result<()> {
    if !pods.iter().any(lacks_container) {
        return Ok(());
    }
    let reply = run.run(&kubectl::list_all(&run.plan.target, "events"))?;
    let events = objects::read_all(&reply)?;
    for pod in pods {
        let state = match pod.state {
            PodState::Creating(_) => events::newest_message(&events, &pod.uid).map(PodState::Creating),
            PodState::Missing => events::pod_rejection(&events, &pod.name).map(PodState::Rejected),
            _ => None,
        };
        if let Some(state) = state {
            pod.state = state;
        }
    }
    Ok(())
}

/// Returns the error for pods that are not ready in time, with the state and the last log lines of each.
fn not_ready(run: &Execution<'_>, last: Option<&ReleaseState>) -> anyhow::Error {
    let Some(last) = last else { return anyhow!("mqctl could not read the pods") };
    let ready = last.pods.iter().filter(|pod| pod.state == PodState::Ready).count();
    let (all, limit) = (last.pods.len(), format_duration(run.plan.timeout));
    let mut text = format!("not finished after {limit}: {ready} of {all} brokers are ready");
    for pod in &last.pods {
        write!(text, "\n  {}   {}", pod.name, pod.state).ok();
        let log = last.logs.iter().find(|(name, _)| *name == pod.name);
        if let Some((_, log)) = log.filter(|_| pod.state != PodState::Ready) {
            let tail: Vec<&str> = log.lines().rev().filter(|l| !l.trim().is_empty()).take(LAST_LINES).collect();
            for line in tail.iter().rev() {
                write!(text, "\n    | {line}").ok();
            }
        }
    }
    let events = run.plan.target.kubectl(&["get", "events", "--sort-by", ".lastTimestamp"]);
    Failure::new(ExitCode::TimedOut, text)
        .hint(next_command(run, &last.pods))
        .hint(format!("{events}   # events of {}", run.plan.names.stateful_set))
        .code(cause(&last.pods))
        .into()
}

/// Returns the command to run next. If a broker fails at every start, waiting does not help, and the user needs a
/// diagnosis.
fn next_command(run: &Execution<'_>, pods: &[Pod]) -> String {
    let profile = run.plan.lease.as_ref().map_or(&run.plan.target.release, |claim| &claim.profile);
    let is_final = |pod: &Pod| match pod.state {
        PodState::Crashed(_) => pod.restarts > 1,
        PodState::ImagePullFailed(_) => true,
        _ => false,
    };
    if pods.iter().any(is_final) {
        return format!("mqctl doctor {profile}   # explains why the brokers do not start");
    }
    let waits = |pod: &Pod| matches!(pod.state, PodState::Booting(rabbitmq::BootPhase::WaitingForTables { .. }));
    let is_deadlock = pods.iter().any(waits) && pods.iter().all(|pod| pod.state != PodState::Ready);
    if run.plan.verb == "start" || (is_deadlock && !["recover", "force-boot"].contains(&run.plan.verb)) {
        return format!("mqctl recover {profile}   # if the brokers wait for each other");
    }
    CONTINUE.to_owned()
}

/// Returns the error code for the most basic problem that keeps a pod from becoming ready.
fn cause(pods: &[Pod]) -> ErrorCode {
    let any = |matches: fn(&PodState) -> bool| pods.iter().any(|pod| matches(&pod.state));
    if any(|state| matches!(state, PodState::Unschedulable(_))) {
        ErrorCode::Unschedulable
    } else if any(|state| matches!(state, PodState::Rejected(_))) {
        ErrorCode::Admission
    } else if any(|state| matches!(state, PodState::ImagePullFailed(_))) {
        ErrorCode::Img
    } else {
        ErrorCode::NotReady
    }
}
