//! The kubectl calls that scale or delete brokers. They check nothing, so only the operations may
//! use them.

use std::time::Duration;

use crate::kube::kubectl::{self, call};
use crate::kube::objects::Kind;
use crate::kube::op::{Effect, Needs, Op};
use crate::kube::target::Target;

/// How long a deleted pod may take to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Grace {
    /// The pod's own grace period.
    Full,
    /// For brokers that aren't serving clients. A container that just started ignores SIGTERM and
    /// would use up the full period. A pod that is already terminating keeps its original period.
    Short,
    /// Doesn't wait for the kubelet, so the containers may keep running.
    Forced,
}

pub(super) fn scale(target: &Target, replicas: u32) -> Op {
    let args = ["scale", "statefulset", &target.stateful_set, "--replicas", &replicas.to_string()];
    let needs = Needs::Permissions(vec![("patch", "apps", "statefulsets/scale")]);
    let effect = if replicas == 0 { Effect::StopsLastBroker } else { Effect::ChangesStatefulSet };
    Op::new(call(target, &args), needs, effect).stopping_from(target, replicas)
}

/// Deletes pods and waits up to 10 minutes for them to disappear.
pub(super) fn delete_pods(target: &Target, pods: &[impl AsRef<str>], grace: Grace) -> Op {
    delete_pods_with(target, pods, grace, &["--wait=true", "--timeout", "10m"])
        .with_timeout(Duration::from_secs(620))
}

/// Deletes pods without waiting for them to disappear.
pub(super) fn begin_deletion(target: &Target, pods: &[impl AsRef<str>], grace: Grace) -> Op {
    delete_pods_with(target, pods, grace, &["--wait=false"])
}

fn delete_pods_with(target: &Target, pods: &[impl AsRef<str>], grace: Grace, wait: &[&str]) -> Op {
    let grace: &[&str] = match grace {
        Grace::Full => &[],
        Grace::Short => &["--grace-period", "10"],
        Grace::Forced => &["--force", "--grace-period", "0"],
    };
    let objects: Vec<_> = pods.iter().map(|pod| Kind::Pod.named(pod.as_ref())).collect();
    let names: Vec<String> = objects.iter().map(ToString::to_string).collect();

    let mut args = [&["delete", "--ignore-not-found"], grace, wait].concat();
    args.extend(names.iter().map(String::as_str));
    Op::on_objects(call(target, &args), &["delete"], &[Kind::Pod]).deleting(objects).stopping(pods)
}

/// Deletes the StatefulSet but keeps its pods and PVCs, regardless of its retention policy.
pub(super) fn orphan_pods(target: &Target) -> Op {
    let set = &target.stateful_set;
    let args = ["delete", "statefulset", set, "--cascade=orphan", "--ignore-not-found"];

    // After an interruption, only the revisions can prove that the saved copy is genuine.
    let needs =
        vec![Kind::StatefulSet.permission("delete"), ("list", "apps", "controllerrevisions")];
    Op::new(call(target, &args), Needs::Permissions(needs), Effect::ChangesStatefulSet)
}

/// Deletes the StatefulSet and everything it owns.
#[expect(clippy::disallowed_methods, reason = "the operations guard this call")]
pub(super) fn delete_stateful_set(target: &Target) -> Op {
    kubectl::delete_any(target, &[Kind::StatefulSet.named(&target.stateful_set)])
}

/// Checks whether the API server would delete the StatefulSet. It changes nothing.
pub(super) fn dry_run_delete_stateful_set(target: &Target) -> Op {
    let args = ["delete", "--dry-run=server", "statefulset", &target.stateful_set];
    Op::unchecked(call(target, &args))
}
