//! Starts brokers by scaling the StatefulSet up.

use std::time::Duration;

use super::guards::{self, WHEN_SCALED};
use super::kubectl::scale;
use crate::chart::ResourceNames;
use crate::engine::Step;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::kube::kubectl;
use crate::live::Live;
use crate::live::refusals::{refusal, require_installed};
use crate::live::state::{ClusterState, PodState};
use crate::profile::Release;
use crate::system::units::{count, format_duration};
use crate::text::{Text, mqctl, text};

/// Plans to start as many brokers as the release had before it was shut down. If they start in
/// order, pod 0 is the first. It has stopped last, so on Mnesia it boots without the others.
///
/// # Errors
/// The release is not installed, or all brokers would start empty: exit 78.
pub(crate) fn start(live: &Live) -> Result<Step, Failure> {
    let Release { target, names, .. } = live.release();
    let set = require_installed(live.release(), live)?;
    let size = live.size();

    let brokers = count(size, "broker");
    let order = if set.parallel || size == 1 { "all at once" } else { "one after the other" };
    let mut step = Step::changes(format!("start {brokers}"), order)
        .run(scale(target, size))
        .done(format!("StatefulSet scaled to {brokers}"));

    if set.replicas == 0 {
        if !set.spec.volume_claim_templates.is_empty() && live.claims.is_empty() {
            let message = format!(
                "all volumes of `{}` are missing: the brokers would start empty",
                target.release
            );
            return Err(needs_reinstall(live.release(), &message));
        }
        step.warnings.extend(live.without_volume(names).map(Text::from));
    }

    // From now on the StatefulSet has the number of brokers again.
    Ok(step.record(target, |journal| {
        journal.stop = None;
        journal.size_before_shutdown = None;
    }))
}

/// The refusal for a stopped release that has lost objects which only an installation creates.
pub(crate) fn needs_reinstall(release: &Release, message: &str) -> Failure {
    let name = &release.profile.name;
    let hint = text![mqctl!["delete", name], " && ", mqctl!["install", name]]
        .comment("keeps existing volumes, and writes the Secret from the secrets file");
    refusal(ErrorCode::Volumes, message).hint(hint)
}

/// Adds the action that gives the StatefulSet the size that a deploy asks for. Surplus brokers
/// must have left the cluster and stopped in earlier steps.
///
/// # Errors
/// Kubernetes would delete the volumes of surplus brokers: exit 78.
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

/// Withdraws the announcement of a full shutdown, which an interrupted stop has left on running
/// pods.
pub(crate) fn withdraw_announcement(live: &Live) -> Option<Step> {
    let mut staying = live.pods.iter().filter(|pod| pod.state != PodState::Terminating);
    if !staying.any(|pod| pod.full_stop_announced) {
        return None;
    }

    let step =
        Step::changes("withdraw the shutdown notice", "an interrupted stop left it on the pods")
            .run(kubectl::withdraw_full_stop(live.target()))
            .done("shutdown notice withdrawn");
    Some(step)
}

/// The title and the detail of the wait if brokers boot and none restarts.
pub(crate) fn describe_boot(
    booting: &[&str],
    names: &ResourceNames,
    timeout: Duration,
) -> (String, String) {
    let limit = format!("up to {}", format_duration(timeout));
    if booting.is_empty() || booting.len() == names.pods.len() {
        return (format!("{} booted", count(names.pods.len(), "broker")), limit);
    }

    let title = format!("{} booted", count(booting.len(), "broker"));
    (title, format!("{}; {limit}", booting.join(", ")))
}

/// The pods that are missing or not ready, the highest ordinal first.
pub(crate) fn unready<'a>(state: &ClusterState, names: &'a ResourceNames) -> Vec<&'a str> {
    let pods = names.pods.iter().rev().map(String::as_str);
    pods.filter(|pod| state.ready().all(|ready| ready != *pod)).collect()
}
