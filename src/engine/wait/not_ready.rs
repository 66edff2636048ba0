//! The error for pods that don't become ready in time, with each pod's state and symptoms.

use anyhow::anyhow;

use super::delays::{fetch_symptoms, redactor};
use super::kind_of_failed_start;
use super::rollout::Rollout;
use crate::context::operation::OperationKind;
use crate::diagnosis::catalog::{self, Origin};
use crate::engine::execution::{CONTINUE, Execution};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::live::redactor::Redactor;
use crate::live::state::{BrokerPod, PodState};
use crate::rabbitmq::log::trusted;
use crate::system::units::format_duration;
use crate::text::{Text, mqctl};

pub(super) fn not_ready(run: &Execution<'_>, last: Option<&Rollout>) -> anyhow::Error {
    let Some(Rollout { pods, .. }) = last else {
        return anyhow!("could not read the pods");
    };
    let plan = run.plan;

    let ready = pods.iter().filter(|pod| pod.state == PodState::Ready).count();
    let mut message = format!(
        "timed out after {} with {ready} of {} brokers ready",
        format_duration(plan.timeout),
        pods.len()
    );
    for pod in pods {
        message += &format!("\n  {}   {}", pod.name, pod.state);

        if pod.state != PodState::Ready {
            message += &evidence(run, pod, &pod.state.to_string(), &redactor(run, pod));
        }
    }

    let events = plan.target.kubectl(&["get", "events", "--sort-by", ".lastTimestamp"]);
    Failure::new(ErrorKind::TimedOut, message)
        .hint(next_command(run, pods))
        .hint(events.comment(format!("shows the events for {}", plan.names.stateful_set)))
        .code(cause(pods))
        .into()
}

/// The error for a broker that there is no point in waiting for.
pub(super) fn wont_start(
    run: &Execution<'_>,
    rollout: &Rollout,
    pod: &BrokerPod,
    symptom: &str,
) -> anyhow::Error {
    let redactor = redactor(run, pod);
    let log = redactor.redact(rollout.logs.get(&pod.name).map_or("", String::as_str));
    let known = catalog::explain_start(&[Origin::Start, Origin::Rule], &trusted::trusted(&log));

    let mut message = format!("`{}` {symptom}", pod.name);
    if let Some(known) = &known {
        message += &format!(": {}", known.cause());
    }

    message += &evidence(run, pod, symptom, &redactor);

    Failure::new(kind_of_failed_start(run), message)
        .hint(mqctl!["doctor", run.plan.profile_name()].comment("shows the fix"))
        .code(known.map_or(ErrorCode::NotReady, |known| known.message.code))
        .into()
}

/// Quotes the pod's symptoms, except for what the `heading` above them already says.
fn evidence(run: &Execution<'_>, pod: &BrokerPod, heading: &str, redactor: &Redactor) -> String {
    let mut symptoms = fetch_symptoms(run, pod, redactor);
    symptoms.retain(|symptom| !symptom.is_in(heading));

    let quotes: String =
        symptoms.iter().flat_map(|symptom| ["\n    | ".to_owned(), symptom.to_string()]).collect();
    match redactor.caveat() {
        Some(caveat) if !quotes.is_empty() => format!("{quotes}\n    ({caveat})"),
        _ => quotes,
    }
}

fn next_command(run: &Execution<'_>, pods: &[BrokerPod]) -> Text {
    let profile = run.plan.profile_name();

    // If a broker fails on every start, waiting won't help, and the user needs a diagnosis.
    let always_fails = pods.iter().any(|pod| match pod.state {
        PodState::Crashed(_) => pod.restarts > 1,
        PodState::ImagePullFailed(_) => true,
        _ => false,
    });
    if always_fails {
        return mqctl!["doctor", profile].comment("explains why the brokers won't start");
    }

    let waits_for_peers = pods
        .iter()
        .any(|pod| matches!(&pod.state, PodState::Booting(phase) if phase.waits_for_tables()));
    let is_deadlock = waits_for_peers && pods.iter().all(|pod| pod.state != PodState::Ready);
    let is_recovering = run.context.operation == Some(OperationKind::Recover);
    let is_starting = run.context.operation == Some(OperationKind::Start);
    if is_starting || (is_deadlock && !is_recovering) {
        return mqctl!["recover", profile].comment("if the brokers are waiting for each other");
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
