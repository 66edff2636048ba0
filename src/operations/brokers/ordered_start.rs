//! Keeps pods that start in order from deadlocking after a shutdown that mqctl performed.
//!
//! Pod 0 stops last, so it can usually boot alone. But Khepri needs a majority, and under
//! `pause_minority` the last brokers of a large cluster stop together. Kubernetes would then never
//! create the pods that pod 0 is waiting for, so mqctl does.

use anyhow::Result;

use super::missing_pods;
use crate::chart::{ChartRef, ResourceNames};
use crate::engine::execution::Execution;
use crate::engine::{Action, Condition, Step, Task, wait};
use crate::kube::kubectl;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::journal::OrderlyShutdown;
use crate::rabbitmq::membership::{self, VmState};

/// Adds the action that records whether pod 0 is about to stop last, and which store it uses.
pub(super) fn record_shutdown(live: &Live, step: Step) -> Step {
    // An interrupted shutdown has already made its record, and pod 0 may have paused since.
    let is_needed = live
        .stateful_set
        .as_ref()
        .is_some_and(|set| set.replicas > 1 && set.replicas == live.size());
    if is_needed && !is_builtin(live) { step.then(record_first_broker) } else { step }
}

/// Returns the action that starts the other pods if pod 0 needs them and that's safe. Earlier actions
/// must have created or scaled up the ordered StatefulSet.
pub(crate) fn avoid_deadlock(live: &Live) -> Option<Action> {
    // Up to three Mnesia brokers always stop one at a time.
    let boots_alone = live.size() == 1 || (live.size() <= 3 && live.uses_khepri() == Some(false));
    if boots_alone || is_builtin(live) {
        return None;
    }

    Some(StartPeers { was_orderly: was_orderly(live), latest: None }.into())
}

/// Like [`avoid_deadlock`], and also starts the other pods as soon as pod 0 has booted. Its readiness
/// probe may fail for as long as its queues have no quorum.
///
/// A broker that was killed may not know that it stopped last. If `is_first_newest`, its peers join it
/// while it's waiting for them, and its metadata wins.
pub(crate) fn without_waiting_for_probes(live: &Live, is_first_newest: bool) -> Option<Action> {
    // With only two, neither can win with stale metadata.
    let first = vec![live.target().first_pod()];
    let latest = if is_first_newest || live.size() == 2 {
        Condition::WaitingForPeers(first)
    } else {
        Condition::Booted(first)
    };
    (live.size() > 1)
        .then(|| StartPeers { was_orderly: was_orderly(live), latest: Some(latest) }.into())
}

/// If pod 0 is still serving, the shutdown is part of the same plan.
fn was_orderly(live: &Live) -> bool {
    let first = live.target().first_pod();
    live.journal.orderly_shutdown.is_some() || live.ready().any(|pod| pod == first)
}

/// Like [`avoid_deadlock`], for the volumes of a cold backup, during which pod 0 stops last.
/// Backups rule out Khepri with ordered pods beforehand.
pub(crate) fn after_cold_backup(live: &Live, brokers: usize) -> Option<Action> {
    (brokers > 3 && !is_builtin(live))
        .then(|| StartPeers { was_orderly: true, latest: None }.into())
}

/// That chart always starts its pods together.
fn is_builtin(live: &Live) -> bool {
    live.release().profile.chart == ChartRef::Builtin
}

fn record_first_broker(run: &mut Execution<'_>) -> Result<()> {
    let report = ask_first_broker(run)?;
    let is_serving = report.running == Some(true);
    let record = is_serving.then_some(OrderlyShutdown { uses_khepri: report.khepri == Some(true) });

    let plan = run.plan;
    run.record(&plan.target.release, &|journal| journal.orderly_shutdown = record)
}

#[derive(Debug)]
struct StartPeers {
    /// Whether mqctl stopped the brokers while pod 0 was serving.
    was_orderly: bool,
    /// When to start the peers even if pod 0 may not need them.
    latest: Option<Condition>,
}

impl Task for StartPeers {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        // Most starts don't need the permission, so its absence mustn't block them.
        vec![Op::unchecked(kubectl::create_any(target, Vec::new()))]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let needs_peers = should_start_peers(run, self.was_orderly)?;
        if !needs_peers {
            let Some(condition) = &self.latest else { return Ok(()) };
            wait::wait_for(run, condition)?;
        }

        // If this fails, the next wait ends with a hint to run `recover`.
        let first = run.plan.target.first_pod();
        for (pod, outcome) in missing_pods::create(run)?.into_iter().filter(|_| needs_peers) {
            run.progress.message(&match outcome {
                Ok(()) => format!("Started {pod} early, because {first} can't boot alone"),
                Err(failure) => format!("Could not start {pod} early: {}", failure.message),
            });
        }
        Ok(())
    }
}

/// Whether pod 0 needs its peers, and no stale metadata can win if they start.
fn should_start_peers(run: &Execution<'_>, was_orderly: bool) -> Result<bool> {
    let first = vec![run.plan.target.first_pod()];
    wait::wait_for(run, &Condition::LoadingMetadata(first.clone()))?;

    let report = ask_first_broker(run)?;
    if report.running == Some(true) {
        return Ok(false);
    }
    if report.khepri == Some(true) {
        return Ok(true);
    }

    // On Mnesia, pod 0's copy will win. It should have been among the last to stop, and its own
    // record has to agree.
    if !was_orderly {
        return Ok(false);
    }
    wait::wait_for(run, &Condition::WaitingForPeers(first))?;
    let Some(outlived) = ask_first_broker(run)?.downs else { return Ok(false) };

    let size = run.plan.names.pods.len();
    Ok(2 * outlived.len() >= size && outlived.len() + 1 < size)
}

/// Every field is `None` if the broker doesn't respond.
fn ask_first_broker(run: &Execution<'_>) -> Result<VmState> {
    let target = &run.plan.target;
    let answer = membership::evidence().ask(&run.context.tools, target, &target.first_pod())?;
    Ok(answer.unwrap_or_default())
}
