//! Restarts the brokers for a changed configuration, if the chart does not. Pure.
//!
//! Kubernetes replaces pods only if their template changes. Some charts put no checksum of their ConfigMaps and Secrets
//! into it, and a broker reads its configuration only when it boots.

use super::release_change::ReleaseChange;
use super::{Action, Condition, Impact, Step, distribution, drift, rollout};
use crate::chart::ChartRef;
use crate::cluster::{OUTDATED_PODS_ANNOTATION, Pod, PodState};
use crate::error::code::ErrorCode;
use crate::tools::helm::HelmRelease;
use crate::tools::helm::manifest_diff::{ChangeKind, ObjectChange};
use crate::tools::kubectl::objects::pod::PodSpec;
use crate::tools::kubectl::{self, restart};
use crate::tools::rabbitmq::membership;

/// Returns the pods that mqctl restarts itself, the highest ordinal first. `by_helm` says whether the plan runs Helm.
pub(super) fn outdated_pods<'a>(change: &ReleaseChange<'a>, by_helm: bool) -> Vec<&'a Pod> {
    if change.opt_ins.without_chart || distribution::needs_shutdown(change) {
        return Vec::new();
    }

    let is_reconfigured = by_helm && !changed_objects(change).is_empty();
    let noted = drift::awaiting_restart(change.state);
    let is_outdated = |pod: &Pod| {
        is_reconfigured
            || noted.contains(&pod.name.as_str())
            || (lacks_settings(change, pod) && (by_helm || is_older_than_revision(change, pod)))
    };
    let is_recreated_anyway = |pod: &Pod| {
        pod.state == PodState::Terminating || (by_helm && pod.needs_recreation()) || rollout::is_replaced(change, pod)
    };

    let staying = change.state.pods.iter().filter(|pod| change.release.names.pods.contains(&pod.name));
    let mut pods: Vec<&Pod> = staying.filter(|pod| is_outdated(pod) && !is_recreated_anyway(pod)).collect();
    pods.sort_by_key(|pod| std::cmp::Reverse(pod.ordinal()));
    pods
}

/// Returns the ConfigMaps and Secrets that the pods read and whose content the next revision changes.
fn changed_objects<'a>(change: &'a ReleaseChange<'_>) -> Vec<&'a str> {
    // The built-in chart has a checksum. It leaves out on purpose what scaling changes.
    if change.release.profile.chart == ChartRef::Builtin {
        return Vec::new();
    }
    let Some((preview, pod)) = change.preview().zip(change.state.pod_spec()) else { return Vec::new() };

    let changed = preview.changes.objects.iter().filter(|object| changes_what_pod_reads(object, pod));
    changed.map(|object| object.object.as_str()).collect()
}

fn changes_what_pod_reads(change: &ObjectChange, pod: &PodSpec) -> bool {
    let (uses, name) = match change.object.split_once('/') {
        Some(("ConfigMap", name)) => (pod.config_map_uses(), name),
        Some(("Secret", name)) => (pod.secret_uses(), name),
        _ => return false,
    };

    let changes_key = |used: Option<&str>| {
        change.fields.iter().any(|field| {
            let (section, key) = field.path.split_once('.').unwrap_or((&field.path, ""));
            let is_content = ["data", "stringData", "binaryData"].contains(&section);
            is_content && (key.is_empty() || used.is_none_or(|used| used == key))
        })
    };
    uses.iter().filter(|used| used.secret == name).any(|used| match change.what {
        ChangeKind::Changed => changes_key(used.key),
        // A pod cannot have started without a required object, and would not start again without it.
        ChangeKind::Created | ChangeKind::Removed => used.is_optional,
    })
}

fn lacks_settings(change: &ReleaseChange<'_>, pod: &Pod) -> bool {
    let answer = change.answers().find(|(name, _)| *name == pod.name).and_then(|(_, answer)| answer.as_ref().ok());
    answer.is_some_and(|answer| drift::is_lacking(answer, &change.release.profile.broker_settings()))
}

/// Returns whether the broker started before the last Helm revision. A broker that started later has read all of that
/// revision. If it lacks a setting, every upgrade would restart it in vain.
fn is_older_than_revision(change: &ReleaseChange<'_>, pod: &Pod) -> bool {
    let started = pod.started.as_ref().and_then(|time| time.parse::<jiff::Timestamp>().ok());
    let deployed = change.state.release.as_ref().and_then(HelmRelease::started_at);
    started.zip(deployed).is_some_and(|(started, deployed)| started < deployed)
}

/// Returns the step that notes the outdated pods before Helm runs. Afterwards the revisions no longer differ, and only
/// this note tells the next run which restarts an interruption has left. It needs no removal: a new pod has another uid.
pub(super) fn note_outdated_pods(change: &ReleaseChange<'_>) -> Option<Step> {
    let (pods, objects) = (outdated_pods(change, true), changed_objects(change));
    if pods.is_empty() || objects.is_empty() {
        return None;
    }

    let uids: Vec<&str> = pods.iter().map(|pod| pod.uid.as_str()).collect();
    let (target, secret) = (&change.release.target, &change.release.names.secret);
    let step = Step::changes("record the restart", format!("the chart restarts no pod for {}", objects.join(", ")))
        .run(kubectl::annotate_secret(target, secret, OUTDATED_PODS_ANNOTATION, &uids.join(",")));
    Some(step.done("restart recorded"))
}

/// Returns one step for each pod. They follow the wait for all brokers.
pub(super) fn restart_pods(change: &ReleaseChange<'_>, pods: &[&Pod]) -> Vec<Step> {
    let (target, all_pods) = (&change.release.target, &change.release.names.pods);
    let brokers = change.release.profile.replicas;

    let is_ephemeral = change.forecast.iter().any(|warning| warning.code == ErrorCode::Ephemeral);
    let (impact, effect) = match brokers {
        _ if is_ephemeral => (Impact::Destructive, "its data is in the pod and is lost"),
        1 => (Impact::Modifying, "clients cannot connect meanwhile"),
        _ => (Impact::Modifying, "once all brokers and queue members run; queues with under 3 members pause"),
    };

    let restart = |pod: &&Pod| {
        let pod = &pod.name;
        Step::new(impact, format!("restart {pod}"), format!("loads the configuration; {effect}"))
            .wait(Condition::Succeeds(membership::await_dispensable(target, pod, brokers)))
            .action(Action::WaitForQueueMembers(pod.clone()))
            .run(restart::restart_pod(target, pod))
            .wait(Condition::Ready(all_pods.clone()))
            .done(format!("{pod} restarted"))
    };
    pods.iter().map(restart).collect()
}
