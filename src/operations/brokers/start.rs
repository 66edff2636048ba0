//! Starts brokers by scaling the StatefulSet up.

use std::time::Duration;

use super::guards::{self, WHEN_SCALED};
use super::kubectl::scale;
use super::{hold, ordered_start};
use crate::chart::ResourceNames;
use crate::engine::{Step, Verb};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::kube::kubectl;
use crate::kube::op::Effect;
use crate::live::Live;
use crate::live::recovery::publish_not_ready_addresses;
use crate::live::refusals::{refusal, require_installed};
use crate::live::state::{ClusterState, PodState};
use crate::profile::Release;
use crate::system::units::format_duration;
use crate::text::plurals::count;
use crate::text::{Text, mqctl, text};

/// Plans to start as many brokers as the release had before it was shut down. If they start in
/// order, pod 0 goes first. It stopped last, so on Mnesia it can boot without the others.
///
/// # Errors
/// The release is not installed, or all brokers would start empty (exit code 78).
pub(crate) fn start(live: &Live) -> Result<Step, Failure> {
    let Release { target, names, .. } = live.release();
    let set = require_installed(live.release(), live)?;
    let size = live.size();

    // The pods of given-up brokers are created too, but stop at the start gate.
    let starting = live.release().members();
    let order = match starting {
        1 => "",
        _ if set.parallel => "all at once",
        _ => "one at a time",
    };
    let mut step = Step::changes(Verb::START, count(starting, "broker"), order)
        .run(scale(target, size).with_effect(Effect::StartsBrokers))
        .done(format!("Scaled the StatefulSet to {}", count(size, "broker")));

    if set.replicas == 0 {
        if !set.spec.volume_claim_templates.is_empty() && live.claims.is_empty() {
            let message = format!(
                "all volumes of `{}` are missing, so the brokers would start empty",
                target.release
            );
            return Err(needs_reinstall(live.release(), &message));
        }
        step.warnings.extend(live.without_volume(names).map(Text::from));
    }

    if !set.parallel {
        step.actions.extend(ordered_start::avoid_deadlock(live));
    }

    // From here on, the StatefulSet is once again the source of truth for the broker count.
    Ok(hold::require_in_template(live, step).record(target, |journal| {
        journal.stop = None;
        journal.orderly_shutdown = None;
        journal.size_before_shutdown = None;
    }))
}

/// The error for a stopped release that is missing objects only an install can create.
pub(crate) fn needs_reinstall(release: &Release, message: &str) -> Failure {
    let name = &release.profile.name;
    let hint = text![mqctl!["delete", name], " && ", mqctl!["install", name]]
        .comment("keeps existing volumes and recreates the Secret from the secrets file");
    refusal(ErrorCode::Volumes, message).hint(hint)
}

/// Scales the StatefulSet to the size that a deploy asks for. Earlier steps must have removed any
/// surplus brokers from the cluster and stopped them.
///
/// # Errors
/// Kubernetes would delete the volumes of surplus brokers (exit code 78).
pub(crate) fn resize(live: &Live, step: Step, replicas: u32) -> Result<Step, Failure> {
    if live.stateful_set.as_ref().is_some_and(|set| set.replicas > replicas) {
        guards::require_retained_volumes(live, &[WHEN_SCALED])?;
    }
    Ok(step.run(scale(live.target(), replicas)))
}

/// Adds the action that starts the first `brokers` of a StatefulSet that an earlier step has
/// created or scaled to zero. The plan starts the others later.
pub(crate) fn start_first(live: &Live, step: Step, brokers: usize) -> Step {
    step.run(scale(live.target(), u32::try_from(brokers).unwrap_or(u32::MAX)))
}

/// Clears the shutdown notice that an interrupted stop left on running pods.
pub(crate) fn withdraw_announcement(live: &Live) -> Option<Step> {
    let mut staying = live.pods.iter().filter(|pod| pod.state != PodState::Terminating);
    if !staying.any(|pod| pod.full_stop_announced) {
        return None;
    }

    let step = Step::changes(
        Verb::CLEAR,
        "the shutdown notice",
        "left on the pods by an interrupted stop",
    )
    .run(kubectl::withdraw_full_stop(live.target()))
    .internal();
    Some(step)
}

/// The object and detail of the [`Verb::WAIT_FOR`] step when brokers start and none restart.
pub(crate) fn describe_boot(
    booting: &[&str],
    names: &ResourceNames,
    timeout: Duration,
) -> (String, String) {
    let limit = format!("up to {}", format_duration(timeout));
    if booting.is_empty() || booting.len() == names.pods.len() {
        return (format!("{} to start", count(names.pods.len(), "broker")), limit);
    }

    let object = format!("{} to start", count(booting.len(), "broker"));
    (object, format!("{}; {limit}", booting.join(", ")))
}

/// The result of a step that waits for all brokers, such as "3 brokers are ready".
pub(crate) fn brokers_ready(size: u32) -> String {
    format!("{} {} ready", count(size, "broker"), if size == 1 { "is" } else { "are" })
}

/// The pods that are missing or not ready, highest ordinal first.
pub(crate) fn unready<'a>(state: &ClusterState, names: &'a ResourceNames) -> Vec<&'a str> {
    let pods = names.pods.iter().rev().map(String::as_str);
    pods.filter(|pod| state.ready().all(|ready| ready != *pod)).collect()
}

/// Makes the headless Service publish unready pods. The setting is left on, because the next full
/// shutdown will need it too.
pub(crate) fn publish_unready_pods(release: &Release) -> Step {
    let headless = release.names.headless_service();
    let detail = "publishes unready pods so that waiting brokers can find each other";
    Step::changes(Verb::UPDATE, format!("Service {headless}"), detail)
        .run(publish_not_ready_addresses(&release.target, headless))
        .done(format!("Service {headless} now publishes unready pods"))
}
