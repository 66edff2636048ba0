//! Plans `mqctl restart`: one broker at a time, and only while every queue keeps its majority.

use std::time::Duration;

use crate::commands::deploy::planner::{log_in, ready_line};
use crate::engine::{Condition, Plan, Step};
use crate::error::Failure;
use crate::kube::restart::{self, RESTARTING};
use crate::kube::target::Target;
use crate::operations::roll::{Reason, Roll};
use crate::operations::start::withdraw_announcement;
use crate::profile::Release;
use crate::release::live::Live;
use crate::release::refusals::require_running_set;
use crate::release::state::{BrokerPod, BrokerSet, PodState};
use crate::system::units::{self};

/// Plans a restart, or the rest of an interrupted one.
///
/// # Errors
/// The release doesn't run, or its data is not on volumes.
pub(crate) fn restart(live: &Live, timeout: Duration) -> Result<Plan, Failure> {
    let release = live.release();
    let Release { target, names, .. } = release;
    let set = require_running_set(release, live)?;

    // After an interruption, only the pods from before the restart are left to do.
    let recorded = recorded_uids(set);
    let resumes = recorded.is_some();
    let mut pending: Vec<&BrokerPod> =
        live.pods.iter().rev().filter(|pod| names.pods.contains(&pod.name)).collect();
    if let Some(uids) = &recorded {
        pending
            .retain(|pod| uids.contains(&pod.uid.as_str()) && pod.state != PodState::Terminating);
    }

    let pods: Vec<&str> = pending.iter().map(|pod| pod.name.as_str()).collect();
    let roll = Roll::new(live, Reason::Request { is_resumed: resumes }, &pods)?;
    let detail = match live.size() {
        1 => "clients cannot connect meanwhile",
        2 => "once all brokers and queue members run",
        _ => "once every queue has a majority without it",
    };

    let mut steps = Vec::from_iter(withdraw_announcement(live));
    steps.push(if resumes { wait_for_all(live) } else { record(target, set, &pending) });
    for pod in pods {
        steps.push(roll.restart(pod, detail, Condition::Ready(names.pods.clone())));
    }
    steps.push(
        Step::changes("remove the record", "")
            .run(restart::note(target, None))
            .done("restart completed"),
    );
    steps.push(log_in(release));

    let action = if resumes { "finish the interrupted restart of" } else { "restart" };
    Ok(Plan {
        summary: format!("{action} {}, one at a time", units::count(live.size(), "broker")),
        next_steps: vec![ready_line(release)],
        timeout,
        ..Plan::new("restart", release, live, steps)
    })
}

/// Records the generation of the StatefulSet and the uids of the pods, separated by spaces.
fn record(target: &Target, set: &BrokerSet, pods: &[&BrokerPod]) -> Step {
    let uids: Vec<&str> = pods.iter().map(|pod| pod.uid.as_str()).collect();
    let note = format!("{} {}", set.generation, uids.join(" "));

    Step::changes("record the restart", "on the StatefulSet, so that it can be resumed")
        .run(restart::note(target, Some(&note)))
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

fn wait_for_all(live: &Live) -> Step {
    let title = format!("{} ready", units::count(live.size(), "broker"));
    Step::reads(title, "").wait(Condition::Ready(live.names().pods.clone()))
}
