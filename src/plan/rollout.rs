//! Which brokers a change restarts, which ones only boot, and how long that takes. Pure.

use std::time::Duration;

use super::replaced_secrets::next_stateful_set;
use super::{distribution, reconfigure};
use crate::chart::ResourceNames;
use crate::cluster::{ClusterState, Pod};
use crate::plan::release_change::ReleaseChange;
use crate::tools::units::{format_brokers, format_duration};

/// The shortest restart of a broker that a plan expects, in seconds: stop, new pod and boot. 10 to 40 seconds were seen
/// with small volumes.
const RESTART: u32 = 30;
/// The seconds of a restart before the new container starts.
const STOP: u32 = 10;

/// Returns the title and the detail of the wait for all brokers. They name those that restart, and those that are down
/// or new.
pub(super) fn describe(change: &ReleaseChange<'_>) -> (String, String) {
    let names = &change.release.names;
    if distribution::needs_shutdown(change) {
        return describe_boot(&[], names, change.timeout);
    }
    let restarting = restarting(change);
    let mut booting = unready(change.state, names);
    booting.retain(|pod| !restarting.contains(pod));
    if restarting.is_empty() {
        return describe_boot(&booting, names, change.timeout);
    }
    let about = about(change, restarting.len() + booting.len());
    let title = format!("{} restarted", count(&restarting));
    if names.pods.len() == 1 {
        return (title, format!("clients cannot connect meanwhile; {about}"));
    }
    let order = match (restarting.len(), change.release.profile.waits_for_quorum_on_stop()) {
        (1, true) => "once no quorum needs it",
        (1, false) => "even if a quorum needs it",
        (_, true) => "one by one, each once no quorum needs it",
        (_, false) => "one by one, even if a quorum needs it",
    };
    let boots = match booting.len() {
        0 => String::new(),
        1 => format!("; {} boots", booting[0]),
        _ => format!("; {} boot", booting.join(", ")),
    };
    (title, format!("{}: {order}{boots}; {about}", restarting.join(", ")))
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
    let booting = unready(change.state, &change.release.names).into_iter().filter(|pod| !restarting.contains(pod));
    format!("{}, {}", super::count(restarting.len(), "restart"), about(change, restarting.len() + booting.count()))
}

/// Returns the title and the detail of the wait if brokers boot and none restarts.
pub(super) fn describe_boot(booting: &[&str], names: &ResourceNames, timeout: Duration) -> (String, String) {
    let timeout = format!("up to {}", format_duration(timeout));
    if booting.is_empty() || booting.len() == names.pods.len() {
        return (format!("{} booted", count(&names.pods)), timeout);
    }
    (format!("{} booted", count(booting)), format!("{}; {timeout}", booting.join(", ")))
}

fn count<T>(pods: &[T]) -> String {
    format_brokers(u32::try_from(pods.len()).unwrap_or(u32::MAX))
}

/// Returns the pods that are missing or not ready, the highest ordinal first.
pub(super) fn unready<'a>(state: &ClusterState, names: &'a ResourceNames) -> Vec<&'a str> {
    let is_ready = |name: &str| state.ready().any(|pod| pod == name);
    names.pods.iter().rev().map(String::as_str).filter(|name| !is_ready(name)).collect()
}

/// Returns the running pods that the change replaces, in the order in which the StatefulSet controller replaces them.
fn restarting<'a>(change: &'a ReleaseChange<'_>) -> Vec<&'a str> {
    let mut pods: Vec<&Pod> = change.state.pods.iter().filter(|pod| pod.is_running()).collect();
    pods.retain(|pod| is_replaced(change, pod));
    pods.sort_by_key(|pod| std::cmp::Reverse(pod.ordinal()));
    pods.into_iter().map(|pod| pod.name.as_str()).collect()
}

/// Returns whether the change replaces this pod. If an earlier change has failed, for example by an image tag that does
/// not exist, pods may still have the template from before it. They stay if that template comes back.
pub(super) fn is_replaced(change: &ReleaseChange<'_>, pod: &Pod) -> bool {
    let newest = change.state.stateful_set.as_ref().and_then(|set| set.revision.as_ref());
    let is_outdated = newest.is_some() && pod.revision.is_some() && pod.revision.as_ref() != newest;
    if change.restarts() {
        !(is_outdated && pod.is_made_from(&next_stateful_set(change)["spec"]["template"]))
    } else {
        is_outdated
    }
}

/// Estimates how long the restarts take, from the median boot time of this release's pods.
fn about(change: &ReleaseChange<'_>, pods: usize) -> String {
    let mut boots: Vec<u32> = change.state.pods.iter().filter_map(|pod| pod.boot).collect();
    boots.sort_unstable();
    let restart = boots.get(boots.len() / 2).map_or(RESTART, |boot| RESTART.max(boot + STOP));
    format!("about {}", format_duration(Duration::from_secs(u64::from(restart) * pods as u64)))
}
