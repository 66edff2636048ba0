//! The error for pods that are not ready in time, with the state and the last log lines of each.

use anyhow::anyhow;

use super::rollout::Rollout;
use crate::engine::Plan;
use crate::engine::execution::{CONTINUE, Execution};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::rabbitmq::BootPhase;
use crate::release::state::{BrokerPod, PodState};
use crate::system::units::format_duration;
use crate::text::{Text, mqctl};

/// The number of log lines that the error shows for a pod that is not ready.
const LAST_LINES: usize = 5;

pub(super) fn not_ready(run: &Execution<'_>, last: Option<&Rollout>) -> anyhow::Error {
    let Some(Rollout { pods, logs, .. }) = last else {
        return anyhow!("mqctl could not read the pods");
    };
    let plan = run.plan;

    let ready = pods.iter().filter(|pod| pod.state == PodState::Ready).count();
    let mut message = format!(
        "not finished after {}: {ready} of {} brokers are ready",
        format_duration(plan.timeout),
        pods.len()
    );
    for pod in pods {
        message += &format!("\n  {}   {}", pod.name, pod.state);

        let Some(log) = logs.get(&pod.name) else { continue };
        let lines: Vec<&str> = log.lines().filter(|line| !line.trim().is_empty()).collect();
        for line in &lines[lines.len().saturating_sub(LAST_LINES)..] {
            message += &format!("\n    | {line}");
        }
    }

    let events = plan.target.kubectl(&["get", "events", "--sort-by", ".lastTimestamp"]);
    Failure::new(ErrorKind::TimedOut, message)
        .hint(next_command(plan, pods))
        .hint(events.comment(format!("events of {}", plan.names.stateful_set)))
        .code(cause(pods))
        .into()
}

fn next_command(plan: &Plan, pods: &[BrokerPod]) -> Text {
    let profile = plan.profile_name();

    // If a broker fails at every start, waiting does not help, and the user needs a diagnosis.
    let always_fails = pods.iter().any(|pod| match pod.state {
        PodState::Crashed(_) => pod.restarts > 1,
        PodState::ImagePullFailed(_) => true,
        _ => false,
    });
    if always_fails {
        return mqctl!["doctor", profile].comment("explains why the brokers do not start");
    }

    let waits_for_peers = pods
        .iter()
        .any(|pod| matches!(pod.state, PodState::Booting(BootPhase::WaitingForTables { .. })));
    let is_deadlock = waits_for_peers && pods.iter().all(|pod| pod.state != PodState::Ready);
    let is_recovering = matches!(plan.command, "recover" | "force-boot");
    if plan.command == "start" || (is_deadlock && !is_recovering) {
        return mqctl!["recover", profile].comment("if the brokers wait for each other");
    }

    CONTINUE.into()
}

/// The error code for the most basic problem that keeps a pod from becoming ready.
fn cause(pods: &[BrokerPod]) -> ErrorCode {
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
