//! Stops brokers by scaling the StatefulSet down, highest ordinal first. Pod 0 stops last, so it
//! has the newest metadata, and on Mnesia it can boot without the others.

use std::cmp::Reverse;

use super::guards::{self, ReferenceGuard, WHEN_DELETED, WHEN_SCALED};
use super::kubectl::{self, Grace};
use super::ordered_start;
use crate::engine::{Condition, Step, Verb};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::kube::kubectl::{announce_full_stop, exec};
use crate::kube::objects::pod::PodSpec;
use crate::kube::objects::stateful_set::StatefulSetSpec;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::journal::Stop;
use crate::live::refusals::refusal;
use crate::live::state::{BrokerPod, BrokerSet};
use crate::profile::Release;
use crate::rabbitmq::versions::{LAST_WITH_MNESIA, Series};
use crate::system::timestamp::Timestamp;
use crate::text::{Text, mqctl, text};

/// The reason for a full shutdown, which determines what must survive it.
pub(crate) enum Shutdown {
    /// `mqctl stop`. The user and the time are recorded in the journal.
    Stop { user: String, now: Timestamp },
    /// The same plan starts the brokers again with a new Erlang cookie.
    NewCookie,
    /// The StatefulSet is deleted too, and Helm recreates it with a change that can't be rolled out
    /// to running brokers.
    Redeploy,
    /// Helm then uninstalls the release, keeping the volumes.
    Uninstall,
    /// Helm then uninstalls the release, and the plan deletes the volumes.
    Purge,
}

/// Plans to stop all brokers, or the ones still running after an interrupted shutdown.
///
/// # Errors
/// The data would not survive (exit code 78).
pub(crate) fn shut_down(live: &Live, reason: &Shutdown) -> Result<Vec<Step>, Failure> {
    let running = live.stateful_set.as_ref().filter(|set| set.replicas > 0);
    match reason {
        Shutdown::Stop { .. } | Shutdown::NewCookie if running.is_none() => {}
        Shutdown::Stop { .. } => require_data_survives(live, "stopping it")?,
        Shutdown::NewCookie => require_data_survives(live, "changing the Erlang cookie")?,
        Shutdown::Redeploy | Shutdown::Uninstall => {
            guards::require_retained_volumes(live, &[WHEN_SCALED, WHEN_DELETED])?;
        }
        Shutdown::Purge => {}
    }

    let mut steps = match (running, reason) {
        (Some(set), _) => stop_all(live, set, reason),
        (None, Shutdown::Uninstall | Shutdown::Purge) => stop_orphans(live),
        (None, Shutdown::Redeploy) if live.stateful_set.is_none() => return Ok(stop_orphans(live)),
        (None, _) => Vec::from_iter(wait_for_last_pods(live)),
    };

    if let Some(first) = steps.first_mut() {
        if !matches!(reason, Shutdown::Purge) {
            first.warnings = Vec::from_iter(stop_order_warning(live));
        }
        if matches!(reason, Shutdown::Stop { .. } | Shutdown::Uninstall) {
            first.warnings.extend(live.size_before_scaling.map(|size| {
                text![format!(
                    "some members were scaled away, so all {size} brokers will start next time"
                )]
            }));
        }
        if matches!(reason, Shutdown::NewCookie) {
            first.guards.push(ReferenceGuard::with_own_secrets(live, live.release()));
        }
    }
    if matches!(reason, Shutdown::Redeploy) {
        steps.insert(0, check_permission(live.target()));
        steps.push(delete_empty_set(live));
    }
    Ok(steps)
}

fn require_data_survives(live: &Live, action: &str) -> Result<(), Failure> {
    guards::require_retained_volumes(live, &[WHEN_SCALED])?;
    guards::require_persistent_data(live, action)
}

/// Plans to stop the broker with the highest ordinal for good, after it has left the cluster.
///
/// # Errors
/// Kubernetes would delete its volume (exit code 78).
pub(crate) fn stop_removed(live: &Live, ordinal: u32) -> Result<Step, Failure> {
    guards::require_retained_volumes(live, &[WHEN_SCALED])?;
    Ok(Step { detail: "keeps its volume".to_owned(), ..stop_one(live, ordinal) })
}

/// Removes the pods that an earlier step just created, so that their empty volumes can be filled.
/// `spec` describes their StatefulSet.
///
/// # Errors
/// Kubernetes would delete the new volumes along with their pods (exit code 78).
pub(crate) fn stop_new_brokers(
    release: &Release,
    spec: &StatefulSetSpec,
    step: Step,
) -> Result<Step, Failure> {
    let Release { target, names, .. } = release;
    if let Some(message) = guards::deletion(target, spec, &[WHEN_SCALED]) {
        let hint = "set `whenScaled` to `Retain` under `values` in the profile";
        return Err(refusal(ErrorCode::Retention, &message).hint(hint));
    }

    Ok(step.run(kubectl::scale(target, 0)).run(kubectl::delete_pods(
        target,
        &names.pods,
        Grace::Short,
    )))
}

fn stop_all(live: &Live, set: &BrokerSet, reason: &Shutdown) -> Vec<Step> {
    let target = live.target();
    let size = live.size();

    // Scaling down erases the number of brokers, so it has to be recorded first.
    let mut steps = Vec::new();
    let mut announcement = announce();
    match reason {
        Shutdown::Stop { user, now } if live.journal.stop.is_none() => {
            steps.push(record_stop(target, Stop::new(size, set.generation, *now, user)));
        }
        Shutdown::Stop { .. } | Shutdown::Purge => {}
        Shutdown::NewCookie | Shutdown::Redeploy | Shutdown::Uninstall => {
            announcement = announcement
                .record(target, move |journal| journal.size_before_shutdown = Some(size));
        }
    }
    if !matches!(reason, Shutdown::Purge) {
        announcement = ordered_start::record_shutdown(live, announcement);
    }
    steps.push(announcement.try_run(announce_full_stop(target)));

    for ordinal in (0..set.replicas).rev() {
        steps.push(guards::announce_lost_data(live, stop_one(live, ordinal)));
    }
    steps
}

fn record_stop(target: &Target, stop: Stop) -> Step {
    Step::changes(Verb::RECORD, "the stop", "saves the user, time and broker count in the journal")
        .record(target, move |journal| journal.stop = Some(stop.clone()))
        .internal()
}

fn announce() -> Step {
    Step::changes(Verb::ANNOUNCE, "the shutdown", "so that no broker waits for a quorum").internal()
}

fn stop_one(live: &Live, ordinal: u32) -> Step {
    let target = live.target();
    let pod = format!("{}-{ordinal}", target.stateful_set);
    let is_last_of_several = ordinal == 0 && live.size() > 1;
    let detail = if is_last_of_several { "last, so that it has the newest metadata" } else { "" };
    let mut step = Step::changes(Verb::STOP, &pod, detail);

    // If a broker is killed, pod 0 may not notice before it stops too, and then won't boot alone.
    // Only the first deletion can extend the grace period, so it has to come before the controller's.
    let grace = live.pod_spec().and_then(|spec| spec.termination_grace_period_seconds);
    if grace.is_some_and(|seconds| seconds < 30) && live.ready().any(|ready| ready == pod) {
        step = step.run(kubectl::begin_deletion(target, &[&pod], Grace::Long));
    }
    step = step.run(kubectl::scale(target, ordinal));

    // Stopping the broker makes the container exit, which also kills the hook. The pod must already
    // be terminating, or the kubelet would restart the container.
    let has_waiting_hook = live.pod_spec().is_some_and(|spec| waits_for_quorum(target, spec));
    if has_waiting_hook || live.stateful_set.as_ref().is_some_and(may_not_scale_down) {
        step = step.run(kubectl::begin_deletion(target, &[&pod], Grace::Full));
    }
    if has_waiting_hook {
        step = step.try_run(exec(target, &pod, &["rabbitmqctl", "stop"]));
    }

    step.wait(Condition::Deleted(vec![pod]))
}

/// An ordered StatefulSet only removes a pod while the ones before it are ready. With more than
/// three brokers, `pause_minority` can make them unready halfway through a shutdown.
fn may_not_scale_down(set: &BrokerSet) -> bool {
    !set.parallel && (set.ready < set.replicas || set.replicas > 3)
}

/// Stops pods whose StatefulSet is gone. Helm would leave them running.
fn stop_orphans(live: &Live) -> Vec<Step> {
    if live.stateful_set.is_some() || live.pods.is_empty() || !live.release.is_present() {
        return Vec::new();
    }

    let target = live.target();
    let mut pods: Vec<&BrokerPod> = live.pods.iter().collect();
    pods.sort_by_key(|pod| Reverse(pod.ordinal()));

    let mut steps = vec![announce().try_run(announce_full_stop(target))];
    for BrokerPod { name, object, .. } in pods {
        let mut step = Step::changes(Verb::STOP, name, "its StatefulSet is gone")
            .run(kubectl::begin_deletion(target, &[name], Grace::Full));
        if waits_for_quorum(target, &object.spec) {
            step = step.try_run(exec(target, name, &["rabbitmqctl", "stop"]));
        }

        let step = step.wait(Condition::Deleted(vec![name.clone()]));
        steps.push(guards::announce_lost_data(live, step));
    }
    steps
}

/// Waits for pods that are still stopping after an interrupted shutdown.
fn wait_for_last_pods(live: &Live) -> Option<Step> {
    if live.stateful_set.is_none() || live.pods.is_empty() {
        return None;
    }

    let pods: Vec<String> = live.pods.iter().map(|pod| pod.name.clone()).collect();
    let step = Step::reads(Verb::WAIT_FOR, "the last brokers to stop", pods.join(", "))
        .wait(Condition::Deleted(pods))
        .done("All brokers are stopped");
    Some(step)
}

fn check_permission(target: &Target) -> Step {
    Step::reads(Verb::CHECK, "permissions", "to delete the StatefulSet, before any broker stops")
        .run(kubectl::dry_run_delete_stateful_set(target))
}

/// Helm 4 refuses to change a replica count set by kubectl, and scaling up first would start pods
/// with the old template, so Helm has to recreate the StatefulSet.
fn delete_empty_set(live: &Live) -> Step {
    Step::changes(
        Verb::DELETE,
        "the StatefulSet",
        "Helm recreates it; volumes and Services are kept",
    )
    .wait(Condition::Deleted(live.names().pods.clone()))
    .run(kubectl::delete_stateful_set(live.target()))
}

/// Whether the broker's preStop hook may wait for a quorum. The hooks of external charts wait until
/// no quorum needs the broker. That never happens if all brokers stop, so each pod would use its
/// whole grace period. The built-in chart's hook reads the announcement instead.
fn waits_for_quorum(target: &Target, pod_spec: &PodSpec) -> bool {
    let hook =
        pod_spec.container(&target.container).and_then(|broker| broker.lifecycle.pre_stop.as_ref());
    hook.is_some_and(|hook| !hook.command().contains("/mqctl/scripts/pre-stop.sh"))
}

/// Warns if broker 0 can't stop last because it's already down. The order only matters on Mnesia.
fn stop_order_warning(live: &Live) -> Option<Text> {
    let has_peers = live.stateful_set.as_ref()?.replicas > 1;
    let has_khepri =
        Series::parse(live.volume_image()?).is_some_and(|series| series > LAST_WITH_MNESIA);
    let first = live.target().first_pod();
    if !has_peers || has_khepri || live.ready().any(|pod| pod == first) {
        return None;
    }

    let risk = format!(
        "`{first}` is down and may have stale metadata, so the next start could hang or lose \
         queues that it doesn't know about"
    );
    let recover = mqctl!["recover", live.release().profile.name];
    Some(text![risk, "; to prevent that, first run: ", recover])
}
