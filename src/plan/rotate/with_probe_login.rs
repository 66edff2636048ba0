//! Rotates the password if the pods' probes log in with it. Pure.
//!
//! A RabbitMQ user has only one password. During the rotation, some pods therefore have another password than the
//! broker, and their probes fail. After a minute such a pod is not ready, and some time later the kubelet kills its
//! broker. With the chart's defaults a running broker is killed after 150 s, and a new one 270 s after its start. mqctl
//! sets the latter to 750 s. So the order is:
//!
//! 1. Pods that start from now on get the new password. Even a pod that restarts after a crash then has the expected
//!    password.
//! 2. All pods except one restart, the highest ordinal first, as pods that are created in order require. Their brokers
//!    serve connected clients, but the pods are not ready yet. As new pods they have the long time limit.
//! 3. The brokers take the new password, and these pods are ready at once.
//! 4. The last pod restarts. Only this one has the short time limit, and only one or two of its probes fail.
//!
//! At every moment all brokers except one run, and at least one pod is ready. If the brokers took the new password
//! first, all pods would have the short time limit at the same time. If the restarts took longer than that, the kubelet
//! would kill all brokers together. The first step notes on the Secret the UIDs of the pods that have the old password.
//! After an interruption, the next run continues with those that are left.
//!
//! If the pods have the password as a file, no pod restarts. The kubelet updates such files within a minute or two, and
//! at once if something else in the pod changes.

use super::{RotationInput, activate, finish, generated, new_secret, write_secret};
use crate::cluster::Pod;
use crate::cluster::probe_login::PasswordDelivery;
use crate::plan::install::log_in;
use crate::plan::{Condition, Step, recover};
use crate::tools::kubectl::{self, restart};
use crate::tools::process::{CommandSpec, StdinPart};
use crate::tools::rabbitmq::membership;
use crate::tools::secret::SecretKind;

pub(super) fn new_password(input: &RotationInput<'_>, delivery: &PasswordDelivery) -> Vec<Step> {
    let (old, between) = match delivery {
        PasswordDelivery::Variable => {
            let old = old_pods(input);
            let steps = restart_pods(input, &old);
            (old.iter().map(|pod| pod.uid.clone()).collect(), steps)
        }
        PasswordDelivery::File(file) => (Vec::new(), vec![change_password(input, &[]), refresh(input, file)]),
    };
    let detail = format!("{}; pods that start from now on use it", new_secret(input));
    let first = generated(input, write_secret(input, &detail, true, Some(&old)));
    let last = [activate(input), finish(input), log_in(input.release)];
    std::iter::once(first).chain(between).chain(last).collect()
}

/// Returns the pods that were started with the old password, the highest ordinal first.
fn old_pods<'a>(input: &RotationInput<'a>) -> Vec<&'a Pod> {
    let state = input.state;
    let noted = state.secret_annotations.rotating.as_ref();
    let is_old = |pod: &&Pod| noted.is_none_or(|uids| uids.contains(&pod.uid));
    let mut pods: Vec<&Pod> = state.pods.iter().filter(is_old).collect();
    pods.sort_by_key(|pod| std::cmp::Reverse(pod.ordinal()));
    pods
}

fn restart_pods(input: &RotationInput<'_>, old: &[&Pod]) -> Vec<Step> {
    let names = &input.release.names;
    let published = recover::publish(input.release, input.state).filter(|_| names.pods.len() > 1);
    let mut steps: Vec<Step> = published.into_iter().collect();
    if input.state.ready().next().is_none() {
        // All probes fail already. Pods that are created in order have to become ready from the lowest ordinal on.
        steps.push(change_password(input, &[]));
        steps.extend(old.iter().rev().map(|pod| restart(input, &pod.name, Condition::Ready(vec![pod.name.clone()]))));
        return steps;
    }
    let (last, others) = match old.split_last() {
        Some((last, others)) => (Some(&last.name), others),
        None => (None, old),
    };
    steps.extend(others.iter().map(|pod| restart(input, &pod.name, Condition::Booted(vec![pod.name.clone()]))));
    let ready: Vec<String> = names.pods.iter().filter(|pod| Some(*pod) != last).cloned().collect();
    steps.push(change_password(input, &ready));
    steps.extend(last.map(|pod| restart(input, pod, Condition::AllReady)));
    steps
}

/// Returns the step that changes the password in the broker, and then waits until these pods are ready.
fn change_password(input: &RotationInput<'_>, ready: &[String]) -> Step {
    let (call, step) =
        super::change_password_call(&input.release.target, input.state, &input.release.profile.credentials.username);
    // A broker that an earlier run has restarted may still be booting.
    let step = step.wait(Condition::AcceptedByBootingNode(call));
    if ready.is_empty() { step } else { step.wait(Condition::Ready(ready.to_vec())) }
}

/// Returns the step that restarts a pod. It first waits until all members run, and until no queue needs this broker for
/// its majority.
fn restart(input: &RotationInput<'_>, pod: &str, condition: Condition) -> Step {
    let call = membership::await_dispensable(&input.release.target, pod, input.release.profile.replicas);
    Step::changes(format!("restart {pod}"), "its probes still use the old password")
        .wait(Condition::Succeeds(call))
        .run(restart::restart_pod(&input.release.target, pod))
        .wait(condition)
        .done(format!("{pod} restarted"))
}

fn refresh(input: &RotationInput<'_>, file: &str) -> Step {
    let mut step = Step::changes("update the password files", "in all pods, without a restart")
        .try_run(restart::refresh_secret_mounts(&input.release.target))
        .try_run(restart::untouch_pods(&input.release.target))
        .done("password files updated");
    for pod in &input.release.names.pods {
        step = step.wait(Condition::Succeeds(has_new_password(input, pod, file)));
    }
    step
}

/// Returns a command that succeeds if the pod's file has the new password.
fn has_new_password(input: &RotationInput<'_>, pod: &str, file: &str) -> CommandSpec {
    let script = vec![
        StdinPart::Text(format!("[ \"$(base64 -w 0 <{})\" = \"", shell_words::quote(file))),
        StdinPart::Secret(SecretKind::NextPassword),
        StdinPart::Text("\" ]\n".to_owned()),
    ];
    kubectl::exec_script(&input.release.target, pod, &input.release.target.container, script)
}
