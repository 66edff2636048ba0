//! Plans `mqctl restart`: one broker at a time, and only while every queue keeps its majority.

use std::time::Duration;

use crate::engine::report::ready_line;
use crate::engine::{Condition, Plan, Step, Verb};
use crate::error::Failure;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::journal::Operation;
use crate::live::refusals::require_running_set;
use crate::live::state::{BrokerPod, PodState};
use crate::operations::brokers::login::log_in;
use crate::operations::brokers::roll::Roll;
use crate::operations::brokers::start::{brokers_ready, withdraw_announcement};
use crate::profile::Release;
use crate::text::plurals;

/// Plans a restart, or the rest of an interrupted one.
///
/// # Errors
/// The release isn't running, or its data isn't on volumes.
pub(crate) fn restart(live: &Live, timeout: Duration) -> Result<Plan, Failure> {
    let release = live.release();
    let Release { target, names, .. } = release;
    require_running_set(release, live)?;

    // After an interruption, only the pods from before the restart are left to do.
    let recorded = match &live.journal.operation {
        Some(Operation::Restart { old_pods }) => Some(old_pods),
        _ => None,
    };
    let resumes = recorded.is_some();
    let mut pending: Vec<&BrokerPod> =
        live.pods.iter().rev().filter(|pod| names.pods.contains(&pod.name)).collect();
    if let Some(uids) = recorded {
        pending.retain(|pod| uids.contains(&pod.uid) && pod.state != PodState::Terminating);
    }

    let pods: Vec<&str> = pending.iter().map(|pod| pod.name.as_str()).collect();
    let roll = Roll::new(live, &pods, resumes)?;
    let detail = match live.size() {
        1 => "",
        2 => "once all brokers and queue members are running",
        _ => "once every queue has a majority without it",
    };

    let mut steps = Vec::from_iter(withdraw_announcement(live));
    steps.push(if resumes { wait_for_all(live) } else { record(target, &pending) });
    for pod in pods {
        steps.push(roll.restart(pod, detail, Condition::Ready(names.pods.clone())));
    }
    steps.push(log_in(release));

    let action = if resumes { "Finish restarting" } else { "Restart" };
    Ok(Plan {
        summary: format!("{action} {}", plurals::count(live.size(), "broker")),
        next_steps: vec![ready_line(&release.target)],
        timeout,
        ..Plan::new("restart", release, live, steps)
    })
}

fn record(target: &Target, pods: &[&BrokerPod]) -> Step {
    let restart = Operation::Restart { old_pods: pods.iter().map(|pod| pod.uid.clone()).collect() };

    Step::changes(Verb::RECORD, "the restart", "in the journal, so that it can be resumed")
        .record(target, move |journal| journal.operation = Some(restart.clone()))
        .internal()
}

fn wait_for_all(live: &Live) -> Step {
    Step::reads(Verb::WAIT_FOR, plurals::count(live.size(), "broker"), "")
        .done(brokers_ready(live.size()))
        .wait(Condition::Ready(live.names().pods.clone()))
}
