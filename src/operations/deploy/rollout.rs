//! Which brokers a change restarts, and whether mqctl can pace that.

use std::cmp::Reverse;

use super::release_change::ReleaseChange;
use super::request::ChangeRequest;
use super::steps::reconfigure;
use crate::diagnosis::health::stop_safety::StopSafety;
use crate::engine::{Step, Verb};
use crate::kube::objects::stateful_set::StatefulSet;
use crate::live::state::BrokerPod;
use crate::operations::brokers::rollout::{self, Direction, Rollout};
use crate::operations::brokers::{majorities, old_mounts};
use crate::rabbitmq::{BrokerStatus, streams};
use crate::text::{Text, mqctl, text};

/// `None` unless the change restarts a running broker, or follows one that began to.
pub(super) fn plan(change: &ReleaseChange<'_>, runs_helm: bool) -> Option<Rollout> {
    let ChangeRequest { release, state, .. } = *change.request;
    let transition = change.transition;
    if change.opt_ins.without_chart || transition.is_full_stop {
        return None;
    }

    let mut pods = restarting(change);
    pods.extend(reconfigure::outdated_pods(change, runs_helm).iter().map(|it| it.name.as_str()));
    let is_needed = !pods.is_empty() && !change.repairs_first_install();
    if !is_needed && !state.has_unfinished_rollout() {
        return None;
    }

    let by_kubernetes = left_to_kubernetes(change);
    pods.retain(|pod| !by_kubernetes.contains(pod) && !has_restarted_for_settings(change));
    Some(Rollout {
        release: release.clone(),
        is_paced: is_paced(change),
        announced: pods.into_iter().map(str::to_owned).collect(),
        was_degraded: missing_members(change).is_some(),
        direction: Direction::Forward,
    })
}

/// Whether Helm will leave a pause in place, and nobody else owns the rollout.
pub(super) fn is_paced(change: &ReleaseChange<'_>) -> bool {
    let ChangeRequest { release, state, .. } = *change.request;
    let transition = change.transition;
    let Some(set) = &state.stateful_set else { return false };
    if (rollout::has_other_owner(state) && !set.is_paused) || transition.recreates_set {
        return false;
    }

    let Some(preview) = change.preview() else {
        return set.is_paused || set.spec.update_strategy.is_default();
    };
    let [deployed, next] = [&preview.deployed, &preview.rendered].map(|objects| {
        let set = StatefulSet::find(objects, &release.target.stateful_set).ok()??;
        Some(set.spec.update_strategy)
    });
    deployed == next && next.is_some_and(|strategy| strategy.is_default())
}

/// The running pods that Kubernetes replaces as soon as Helm has run.
pub(super) fn left_to_kubernetes<'a>(change: &'a ReleaseChange<'_>) -> Vec<&'a str> {
    if is_paced(change) || has_restarted_for_settings(change) {
        return Vec::new();
    }
    restarting(change)
}

/// Whether the restarts in the preview are all due to settings that the plan applies earlier.
fn has_restarted_for_settings(change: &ReleaseChange<'_>) -> bool {
    change.transition.follows_settings && !change.changes_series()
}

/// The step that comes before anything changes the release's objects.
pub(super) fn begin(change: &ReleaseChange<'_>, rollout: &Rollout, runs_helm: bool) -> Step {
    let state = change.state;
    let step = Step::changes(Verb::START, "the rollout", "records how well each broker serves");
    let mut step = rollout.measure(step.internal(), change.intended.clone());
    if !runs_helm {
        return step;
    }

    if !change.transition.follows_settings || change.changes_series() {
        let objects = change.preview().map(|it| (it.deployed.as_slice(), it.rendered.as_slice()));
        let (deployed, next) = objects.unwrap_or_default();
        step.actions.extend(old_mounts::keep(state, deployed, next));
    }

    // Below the partition, an upgraded broker would come back on the old version if evicted.
    let has_old_series = |pod: &BrokerPod| pod.tag().is_some_and(|it| !state.is_other_series(it));
    let mut tags = state.pods.iter().filter_map(BrokerPod::tag);
    if change.continues_version_step() || tags.any(|tag| state.is_other_series(tag)) {
        let is_old =
            |name: &&String| state.pods.iter().any(|it| it.name == **name && has_old_series(it));
        return rollout.pause_below(step, state.names().pods.iter().take_while(is_old).count());
    }
    rollout.pause(step)
}

/// Ends an earlier pause during a full stop, or the brokers would start from the old template.
pub(super) fn unpause(change: &ReleaseChange<'_>) -> Option<Step> {
    let is_in_the_way = change.state.is_rollout_paused() && change.transition.is_full_stop;
    let step = Step::changes(Verb::END, "the paused rollout", "this change replaces it");
    is_in_the_way.then(|| step.action(rollout::unpause()))
}

pub(super) fn replace_pods(change: &ReleaseChange<'_>, rollout: &Rollout) -> Step {
    let profile = &change.release.profile;
    let mut pods = left_to_kubernetes(change);
    let order = if change.release.members() == 1 {
        "clients can't connect in the meantime"
    } else if pods.is_empty() {
        "each must serve as well as before"
    } else if profile.waits_for_quorum_on_stop() {
        "Kubernetes restarts each once it's safe to stop"
    } else {
        "Kubernetes restarts them even if a queue loses quorum"
    };
    pods.extend(rollout.announced.iter().map(String::as_str));

    let mut step = if pods.is_empty() {
        Step::changes(Verb::FINISH, "the rollout", "")
    } else {
        Step::changes(Verb::ROLL_OUT, "the change", format!("{}: {order}", pods.join(", ")))
    };
    if has_restarted_for_settings(change) {
        step = step.internal();
    }

    // The preconditions only ask for an intact cluster if the template changes.
    if !change.restarts() && !change.state.has_unfinished_rollout() {
        step.guards.push(majorities::require_intact(change.state, &pods));
    }
    rollout.replace_pods(change.state, step)
}

pub(super) fn stops_brokers(change: &ReleaseChange<'_>) -> bool {
    !restarting(change).is_empty() || !reconfigure::outdated_pods(change, true).is_empty()
}

/// Warns if a restart or a membership change will give streams new leaders.
pub(super) fn stream_warning(change: &ReleaseChange<'_>) -> Option<Text> {
    let running = change.statuses().count();
    let scales = running != change.release.names.pods.len();
    if !(scales || (stops_brokers(change) && running > 1)) {
        return None;
    }

    let with_streams = change.statuses().filter(|status| status.has_streams);
    with_streams
        .filter_map(|status| status.version.as_deref())
        .find_map(streams::new_leader_warning)
}

/// Warns if a queue that is missing a member will lose its quorum.
pub(super) fn quorum_warning(change: &ReleaseChange<'_>) -> Option<Text> {
    let reason = missing_members(change)?;
    Some(text![
        format!("the restart may be slow and interrupt queues, because {reason}; "),
        "to add the missing members first, run ",
        mqctl!["recover", change.release.profile.name]
    ])
}

fn missing_members(change: &ReleaseChange<'_>) -> Option<String> {
    // A broker that the last run restarted is still booting, and its members will be back.
    if change.state.has_unfinished_rollout() && change.state.is_outage() {
        return None;
    }

    let report = change.statuses().find_map(BrokerStatus::impaired_queues);
    let mut safeties = restarting(change).into_iter().map(|pod| StopSafety::of(pod, report, false));
    safeties.find(|it| matches!(it, StopSafety::QueuesNeedIt { may_recover: true, .. }))?.reason()
}

/// The running pods that get another template, highest ordinal first.
pub(super) fn restarting<'a>(change: &'a ReleaseChange<'_>) -> Vec<&'a str> {
    // A broker that the change removes is stopped before the rollout.
    let staying = &change.release.names.pods;
    let running =
        change.state.pods.iter().filter(|pod| pod.is_running() && staying.contains(&pod.name));
    let mut pods: Vec<&BrokerPod> = running.filter(|pod| change.replaces(pod)).collect();
    pods.sort_by_key(|pod| Reverse(pod.ordinal()));
    pods.into_iter().map(|pod| pod.name.as_str()).collect()
}
