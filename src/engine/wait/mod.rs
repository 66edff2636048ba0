//! Waits for the cluster to reach a condition, showing each pod's state in the meantime.

use std::ops::ControlFlow::{Break, Continue};
use std::time::Duration;

use anyhow::Result;
use serde_json::Value;

use super::Condition;
use super::execution::{CONTINUE, Execution, timed_out};
use super::manual_pause;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::read::Query;
use crate::live::state::{BrokerPod, BrokerSet, PodState};
use crate::rabbitmq::BootPhase::{
    AtGate, MetadataStore, RecoveringQueues, StartupComplete, WaitingForTables,
};
use crate::system::clock;
use crate::system::units::format_duration;
use delays::Delays;
use failed_starts::FailedStarts;
use not_ready::{not_ready, wont_start};
use rollout::Rollout;

pub(crate) use helper_pods::{current_warnings, describe_start, show_helper};
pub(crate) use retries::{Obstacles, until_accepted, until_clear, until_succeeds};
pub(crate) use stuck_pods::{StuckPods, awaits_node};

mod delays;
mod failed_starts;
mod helper_pods;
mod milestones;
mod not_ready;
mod retries;
mod rollout;
mod stuck_pods;

const MIN_PAUSE: Duration = Duration::from_millis(400);
/// The pause is this multiple of the last check's duration. A slow check means that this machine is
/// busy, and if it also hosts the cluster, the brokers need the CPU to boot.
const PAUSE_FACTOR: u32 = 3;
const MAX_PAUSE: Duration = Duration::from_secs(5);
/// The minimum default timeout for pods to stop. A broker with a lot of data to write may use its
/// whole grace period.
const MIN_STOP_LIMIT: Duration = Duration::from_secs(600);

/// Waits until the condition is true.
///
/// # Errors
/// The wait times out (exit 75), a broker won't start, the user presses Ctrl-C, or the API server
/// is still unreachable when time runs out (exit 69).
pub(crate) fn wait_for(run: &Execution<'_>, condition: &Condition) -> Result<()> {
    match condition {
        Condition::AllReady => until_all_ready(run),
        Condition::Replaced(name, uid) => {
            until(run, |pod| pod.name == *name, |now| now.pods.iter().all(|pod| pod.uid != *uid))
        }
        Condition::Deleted(pods) => until_gone(run, pods),
        Condition::LoadingMetadata(pods) => until_each(run, pods, |state| {
            *state == PodState::Booting(MetadataStore) || waits_or_serves(state)
        }),
        Condition::WaitingForPeers(pods) => until_each(run, pods, waits_or_serves),
        Condition::Booted(pods) => until_each(run, pods, has_booted),
        Condition::Ready(pods) => until_each(run, pods, |state| *state == PodState::Ready),
        Condition::Completed(pod, limit) => helper_pods::until_completed(run, pod, *limit),
        Condition::Running(pod) => helper_pods::until_started(run, pod),
        Condition::Started(pods) => until_each(run, pods, has_started),
    }
}

/// Reads the StatefulSet and these pods, once Kubernetes has seen the latest change to it.
pub(crate) fn observe(
    run: &Execution<'_>,
    pods: &[String],
) -> Result<(Option<BrokerSet>, Vec<BrokerPod>)> {
    const UNOBSERVED: &str = "Kubernetes hasn't acted on the StatefulSet";

    let mut last = None;
    let mut obstacles = Obstacles::new(run.plan.timeout);
    poll(run, run.plan.timeout, || {
        let Some(now) = Rollout::fetch(run, None)? else { return Ok(None) };
        if now.stateful_set.as_ref().is_none_or(BrokerSet::is_observed) {
            last = Some(now);
        } else {
            obstacles.show(run, UNOBSERVED);
        }
        Ok(Some(last.is_some()))
    })?;

    let now = last.ok_or_else(|| timed_out(UNOBSERVED))?;
    let find = |name: &String| {
        let found = now.pods.iter().find(|pod| pod.name == *name);
        found.cloned().unwrap_or_else(|| BrokerPod::missing(name))
    };
    let pods = pods.iter().map(find).collect();
    Ok((now.stateful_set, pods))
}

fn until_all_ready(run: &Execution<'_>) -> Result<()> {
    let absent = &run.report.absent;
    until(
        run,
        |_| true,
        |rollout| {
            let is_complete = |set: &BrokerSet| {
                set.all_ready() || (set.is_paused && set.ready == set.replicas && set.is_observed())
            };
            if rollout.stateful_set.as_ref().is_some_and(is_complete) {
                absent.reasons().clear();
                return true;
            }

            let is_settled =
                |pod: &BrokerPod| pod.state == PodState::Ready || absent.contains(&pod.name);
            !absent.is_empty() && rollout.pods.iter().all(is_settled)
        },
    )
}

/// Waits until `is_done` returns true, showing the state of each pod that matches `is_shown`.
fn until(
    run: &Execution<'_>,
    is_shown: impl Fn(&BrokerPod) -> bool,
    is_done: impl Fn(&Rollout) -> bool,
) -> Result<()> {
    let is_awaited = |pod: &BrokerPod| is_shown(pod) && !run.report.absent.contains(&pod.name);
    let go_on_without = |pod: &BrokerPod, reason: String| {
        run.report.absent.reasons().insert(pod.name.clone(), reason);
    };

    let mut last = None;
    let mut delays = Delays::default();
    let mut failed_starts = FailedStarts::default();
    let mut stuck_pods = StuckPods::default();
    let reached = poll(run, run.plan.timeout, || {
        let Some(rollout) = Rollout::fetch(run, last.as_ref())? else { return Ok(None) };
        let can_do_without = has_enough(run, &rollout);
        for pod in rollout.pods.iter().filter(|pod| is_awaited(pod)) {
            run.progress.broker(&delays.describe(run, pod));

            // Kubernetes may still replace a pod that was created from an earlier template.
            if rollout.is_outdated(pod) {
                continue;
            }

            let symptom = failed_starts.find(run, &rollout, pod);
            if can_do_without {
                if let Some(reason) = symptom.or(stuck_pods.reason(run, pod)) {
                    go_on_without(pod, reason);
                }
                continue;
            }
            if let Some(symptom) = symptom {
                run.progress.clear_pods();
                return Err(wont_start(run, &rollout, pod, &symptom));
            }
            stuck_pods.check(run, pod).inspect_err(|_| run.progress.clear_pods())?;
        }
        Ok(Some(is_done(last.insert(rollout))))
    })?;

    run.progress.clear_pods();
    if reached {
        return Ok(());
    }

    // A broker that is still booting may only be slow, so it deserves another run.
    if let Some(rollout) = last.as_ref().filter(|rollout| has_enough(run, rollout)) {
        let failing = rollout.pods.iter().filter(|pod| !pod.is_running() || pod.fails_to_start());
        for pod in failing.filter(|pod| is_awaited(pod)) {
            let limit = format_duration(run.plan.timeout);
            go_on_without(pod, format!("not ready after {limit}: {}", pod.state));
        }
        if is_done(rollout) {
            return Ok(());
        }
    }
    Err(not_ready(run, last.as_ref()))
}

/// Whether the plan can finish with the brokers that are ready.
fn has_enough(run: &Execution<'_>, rollout: &Rollout) -> bool {
    let ready = rollout.pods.iter().filter(|pod| pod.state == PodState::Ready).count();
    run.plan.tolerance.as_ref().is_some_and(|tolerance| ready >= tolerance.enough)
}

/// Waits until `accepts` returns true for each of these pods.
fn until_each(
    run: &Execution<'_>,
    pods: &[String],
    accepts: impl Fn(&PodState) -> bool,
) -> Result<()> {
    let is_awaited =
        |pod: &BrokerPod| pods.contains(&pod.name) && !run.report.absent.contains(&pod.name);
    until(run, is_awaited, |rollout| {
        rollout.pods.iter().filter(|pod| is_awaited(pod)).all(|pod| accepts(&pod.state))
    })
}

/// Whether the broker is waiting for its peers, or is already past that phase.
fn waits_or_serves(state: &PodState) -> bool {
    matches!(
        state,
        PodState::Ready
            | PodState::Booting(
                AtGate | WaitingForTables { .. } | RecoveringQueues | StartupComplete
            )
    )
}

fn has_started(state: &PodState) -> bool {
    matches!(
        state,
        PodState::HeldBack | PodState::Booting(_) | PodState::Ready | PodState::Crashed(_)
    )
}

fn has_booted(state: &PodState) -> bool {
    matches!(state, PodState::Ready | PodState::Booting(StartupComplete))
}

fn until_gone(run: &Execution<'_>, pods: &[String]) -> Result<()> {
    if pods.is_empty() {
        return Ok(());
    }

    let limit = run.plan.requested_timeout.unwrap_or(run.plan.timeout.max(MIN_STOP_LIMIT));
    let names: Vec<String> = pods.iter().map(|pod| Kind::Pod.named(pod).to_string()).collect();
    let get = kubectl::get(&run.plan.target, &names);

    let reached = poll(run, limit, || {
        let Some(remaining) = fetch_objects(run, &get)? else { return Ok(None) };
        for pod in &remaining {
            let mut pod = BrokerPod::read(pod, &run.plan.target.container)?;
            pod.state = PodState::Terminating;
            run.progress.broker(&milestones::update_for(&pod));
        }
        require_scaled_down(run, pods)?;
        Ok(Some(remaining.is_empty()))
    })?;

    run.progress.clear_pods();
    if !reached {
        let text = format!("{} did not stop within {}", pods.join(", "), format_duration(limit));
        return Err(timed_out(text).into());
    }
    Ok(())
}

/// Fails if the StatefulSet wants these stopping pods back, although the user said that Argo CD or
/// Flux is paused.
fn require_scaled_down(run: &Execution<'_>, pods: &[String]) -> Result<()> {
    let Some(sync) = run.plan.unpaused.first() else { return Ok(()) };

    let replicas = observe(run, &[])?.0.map_or(0, |set| set.replicas as usize);
    if run.plan.names.pods.iter().take(replicas).any(|pod| pods.contains(pod)) {
        return Err(manual_pause::scaled_up_again(run.plan, &sync.object).into());
    }
    Ok(())
}

/// The kind of error for a pod that won't start. Unless the plan's own change is the likely cause,
/// the same command may well succeed once the user has removed the obstacle.
fn kind_of_failed_start(run: &Execution<'_>) -> ErrorKind {
    if run.plan.fallback.is_some() { ErrorKind::BrokerFailed } else { ErrorKind::TimedOut }
}

/// Calls `check` until it returns `Some(true)` or time runs out. `None` means that the API server
/// didn't respond. A wait outlasts the usual limit for an outage, since it has its own.
pub(crate) fn poll(
    run: &Execution<'_>,
    limit: Duration,
    mut check: impl FnMut() -> Result<Option<bool>>,
) -> Result<bool> {
    let pause = |took: Duration| (took * PAUSE_FACTOR).clamp(MIN_PAUSE, MAX_PAUSE);
    let stop = || run.context.stop_if_interrupted();

    let last_answer = clock::poll(limit, pause, stop, || {
        let answer = check()?;

        // Ctrl-C also kills kubectl, which says nothing about the API server.
        if answer.is_none() {
            run.context.stop_if_interrupted()?;
        }

        Ok(if answer == Some(true) { Break(answer) } else { Continue(answer) })
    })?;

    last_answer.ok_or_else(|| unreachable(limit))
}

fn unreachable(limit: Duration) -> anyhow::Error {
    let text =
        format!("timed out after {}, and the API server is not responding", format_duration(limit));
    Failure::new(ErrorKind::Unreachable, text).hint(CONTINUE).code(ErrorCode::Unreachable).into()
}

/// Reads objects during a wait. As in `poll`, `None` means that there was no usable response.
///
/// # Errors
/// The read failed for a reason that waiting won't change, such as a missing permission.
pub(crate) fn fetch_objects(run: &Execution<'_>, query: &Query) -> Result<Option<Vec<Value>>> {
    match run.read(query).require() {
        Ok(objects) => Ok(Some(objects)),
        Err(failure) if failure.kind.is_transient() => Ok(None),
        Err(failure) => Err(failure.into()),
    }
}
