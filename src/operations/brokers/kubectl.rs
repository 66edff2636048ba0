//! The kubectl calls that scale or delete brokers. They check nothing, so only the operations may
//! use them.

#![expect(clippy::disallowed_methods, reason = "the operations guard these calls")]

use std::time::Duration;

use serde_json::json;

use crate::kube::annotations::{PACER, PAUSED};
use crate::kube::kubectl::{self, DELETION_LIMIT, call};
use crate::kube::objects::Kind;
use crate::kube::op::{Effect, Needs, Op};
use crate::kube::target::Target;

/// How long a deleted pod may take to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Grace {
    /// The pod's own grace period.
    Full,
    /// For a broker whose own grace period may end before it has stopped.
    Long,
    /// For brokers that aren't serving clients. A container that just started ignores SIGTERM and
    /// would use up the full period. A pod that is already terminating keeps its original period.
    Short,
    /// Doesn't wait for the kubelet, so the containers may keep running.
    Forced,
}

/// Which pods Kubernetes may give the newest template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pace {
    /// Those with this ordinal or higher. A lower one is recreated from the older template.
    From(usize),
    /// Any that someone deletes.
    OnDelete,
    Unpaused,
}

/// Helm 3 and 4 both keep a partition, but would undo `OnDelete`.
pub(super) fn set_pace(target: &Target, pace: Pace) -> Op {
    let (kind, rolling_update) = match pace {
        Pace::From(ordinal) => ("RollingUpdate", json!({"partition": ordinal})),
        Pace::OnDelete => ("OnDelete", json!(null)),
        // A held pod keeps Kubernetes from ever finishing the rollout. Until it has, it recreates
        // the lowest ordinals from the older template, unless there's an explicit partition.
        Pace::Unpaused if target.has_given_up() => ("RollingUpdate", json!({"partition": 0})),
        Pace::Unpaused => ("RollingUpdate", json!(null)),
    };
    let patch = json!({
        "metadata": {"annotations": {PAUSED: (pace != Pace::Unpaused).then_some("true")}},
        "spec": {"updateStrategy": {"type": kind, "rollingUpdate": rolling_update}},
    })
    .to_string();

    let mut args = vec!["patch", "statefulset", &target.stateful_set, "--field-manager", PACER];
    args.extend(["--type", "merge", "--patch", &patch]);
    Op::on_objects(call(target, &args), &["patch"], &[Kind::StatefulSet])
}

pub(super) fn scale(target: &Target, replicas: u32) -> Op {
    let args = ["scale", "statefulset", &target.stateful_set, "--replicas", &replicas.to_string()];
    let needs = Needs::Permissions(vec![("patch", "apps", "statefulsets/scale")]);
    let effect = if replicas == 0 { Effect::StopsLastBroker } else { Effect::ChangesStatefulSet };
    Op::new(call(target, &args), needs, effect).stopping_from(target, replicas)
}

/// Deletes pods and waits up to 10 minutes for them to disappear.
pub(super) fn delete_pods(target: &Target, pods: &[impl AsRef<str>], grace: Grace) -> Op {
    delete_pods_with(target, pods, grace, Some(Duration::from_secs(600)))
}

/// Deletes pods without waiting for them to disappear.
pub(super) fn begin_deletion(target: &Target, pods: &[impl AsRef<str>], grace: Grace) -> Op {
    delete_pods_with(target, pods, grace, None)
}

fn delete_pods_with(
    target: &Target,
    pods: &[impl AsRef<str>],
    grace: Grace,
    wait: Option<Duration>,
) -> Op {
    let grace: &[&str] = match grace {
        Grace::Full => &[],
        Grace::Long => &["--grace-period", "60"],
        Grace::Short => &["--grace-period", "10"],
        Grace::Forced => &["--force", "--grace-period", "0"],
    };
    let objects: Vec<_> = pods.iter().map(|pod| Kind::Pod.named(pod.as_ref())).collect();
    kubectl::delete_any(target, &objects, grace, wait).stopping(pods)
}

/// Deletes the StatefulSet but keeps its pods and PVCs, regardless of its retention policy.
pub(super) fn orphan_pods(target: &Target) -> Op {
    let set = Kind::StatefulSet.named(&target.stateful_set);

    // After an interruption, only the revisions can prove that the saved copy is genuine.
    kubectl::delete_any(target, &[set], &["--cascade=orphan"], Some(DELETION_LIMIT))
        .also_needing(("list", "apps", "controllerrevisions"))
        .with_effect(Effect::DeletesStatefulSet)
}

/// Deletes the StatefulSet and everything it owns.
pub(super) fn delete_stateful_set(target: &Target) -> Op {
    let set = Kind::StatefulSet.named(&target.stateful_set);
    kubectl::delete_any(target, &[set], &[], Some(DELETION_LIMIT))
        .with_effect(Effect::DeletesStatefulSet)
}

/// Checks whether the API server would delete the StatefulSet. It changes nothing.
pub(super) fn dry_run_delete_stateful_set(target: &Target) -> Op {
    let args = ["delete", "--dry-run=server", "statefulset", &target.stateful_set];
    Op::unchecked(call(target, &args))
}
