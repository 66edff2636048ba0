//! Which brokers a change restarts, which ones only boot, and how long that takes.

use std::cmp::Reverse;
use std::time::Duration;

use super::release_change::ReleaseChange;
use super::steps::replaced_secrets::next_stateful_set;
use super::steps::{distribution, reconfigure};
use crate::diagnosis::health::stop_safety::StopSafety;
use crate::live::state::{BrokerPod, ClusterState};
use crate::operations::brokers::start::{describe_boot, unready};
use crate::profile::Release;
use crate::rabbitmq::{BrokerStatus, streams};
use crate::system::units::{count, format_duration};
use crate::text::{Text, mqctl, text};

/// The shortest restart of a broker that a plan expects: stop, new pod and boot. 10 to 40 seconds
/// were seen with small volumes.
const RESTART_SECONDS: u32 = 30;
/// The part of a restart before the new container starts.
const STOP_SECONDS: u32 = 10;

/// The title and the detail of the wait for all brokers. They name those that restart, and those
/// that are down or new.
pub(super) fn describe(change: &ReleaseChange<'_>) -> (String, String) {
    let Release { profile, names, .. } = change.release;
    if distribution::needs_shutdown(change) {
        return describe_boot(&[], names, change.timeout);
    }

    let restarting = restarting(change);
    let mut booting = unready(change.state, names);
    booting.retain(|pod| !restarting.contains(pod));
    if restarting.is_empty() {
        return describe_boot(&booting, names, change.timeout);
    }

    let title = format!("{} restarted", count(restarting.len(), "broker"));
    let duration = estimate_duration(change.state, restarting.len() + booting.len());
    if names.pods.len() == 1 {
        return (title, format!("clients cannot connect meanwhile; {duration}"));
    }

    let order = match (restarting.len(), profile.waits_for_quorum_on_stop()) {
        (1, true) => "once no quorum needs it",
        (1, false) => "even if a quorum needs it",
        (_, true) => "one by one, each once no quorum needs it",
        (_, false) => "one by one, even if a quorum needs it",
    };
    let boots = match booting.as_slice() {
        [] => String::new(),
        [pod] => format!("; {pod} boots"),
        pods => format!("; {} boot", pods.join(", ")),
    };
    (title, format!("{}: {order}{boots}; {duration}", restarting.join(", ")))
}

/// `3 restarts, about 1m30s`
pub(super) fn summarize(change: &ReleaseChange<'_>) -> String {
    if distribution::needs_shutdown(change) {
        return "full shutdown".to_owned();
    }

    let mut restarting = restarting(change);
    restarting.extend(reconfigure::outdated_pods(change, true).iter().map(|pod| pod.name.as_str()));
    if restarting.is_empty() {
        return "no restart".to_owned();
    }

    let mut booting = unready(change.state, &change.release.names);
    booting.retain(|pod| !restarting.contains(pod));
    let duration = estimate_duration(change.state, restarting.len() + booting.len());
    format!("{}, {duration}", count(restarting.len(), "restart"))
}

pub(super) fn stops_brokers(change: &ReleaseChange<'_>) -> bool {
    !restarting(change).is_empty() || !reconfigure::outdated_pods(change, true).is_empty()
}

/// The warning for a change that gives streams new leaders, by a restart or by other members.
pub(super) fn stream_warning(change: &ReleaseChange<'_>) -> Option<Text> {
    let running = change.statuses().count();
    let scales = change.opt_ins.scale || running != change.release.names.pods.len();
    if !(scales || (stops_brokers(change) && running > 1)) {
        return None;
    }

    let with_streams = change.statuses().filter(|status| status.has_streams);
    with_streams
        .filter_map(|status| status.version.as_deref())
        .find_map(streams::new_leader_warning)
}

/// The warning for a rollout in which a preStop hook will wait for a queue that lacks a member.
pub(super) fn hook_warning(change: &ReleaseChange<'_>) -> Option<Text> {
    let profile = &change.release.profile;
    let report = change.statuses().find_map(BrokerStatus::impaired_queues);

    let mut safeties = restarting(change).into_iter().map(|pod| StopSafety::of(pod, report, false));
    let waiting =
        safeties.find(|it| matches!(it, StopSafety::QueuesNeedIt { may_recover: true, .. }))?;
    let reason = waiting.reason().filter(|_| profile.waits_for_quorum_on_stop())?;
    Some(text![
        format!("a broker may wait for its whole grace period before it stops, because {reason}; "),
        "to add the missing members first: ",
        mqctl!["recover", profile.name]
    ])
}

/// The running pods that the change replaces, in the order of the StatefulSet controller.
pub(super) fn restarting<'a>(change: &'a ReleaseChange<'_>) -> Vec<&'a str> {
    let running = change.state.pods.iter().filter(|pod| pod.is_running());
    let mut pods: Vec<&BrokerPod> = running.filter(|pod| is_replaced(change, pod)).collect();
    pods.sort_by_key(|pod| Reverse(pod.ordinal()));
    pods.into_iter().map(|pod| pod.name.as_str()).collect()
}

pub(super) fn is_replaced(change: &ReleaseChange<'_>, pod: &BrokerPod) -> bool {
    let newest = change.state.stateful_set.as_ref().and_then(|set| set.revision.as_ref());
    let is_outdated = newest.is_some() && pod.revision.is_some() && pod.revision.as_ref() != newest;
    if !change.restarts() {
        return is_outdated;
    }

    // If an earlier change has failed, for example by an image tag that does not exist, pods may
    // still have the template from before it. They stay if that template comes back.
    let stays = is_outdated && pod.is_made_from(&next_stateful_set(change)["spec"]["template"]);
    !stays
}

/// `about 1m30s`, from the median boot time of this release's pods.
fn estimate_duration(state: &ClusterState, restarts: usize) -> String {
    let mut boots: Vec<u32> = state.pods.iter().filter_map(|pod| pod.boot).collect();
    boots.sort_unstable();

    let seconds = match boots.get(boots.len() / 2) {
        Some(median) => RESTART_SECONDS.max(median + STOP_SECONDS),
        None => RESTART_SECONDS,
    };
    let total = Duration::from_secs(u64::from(seconds) * restarts as u64);
    format!("about {}", format_duration(total))
}
