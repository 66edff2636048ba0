//! Rotates the password if the pods' probes log in with it.
//!
//! A RabbitMQ user has only one password. During the rotation, some pods therefore have another
//! password than the broker, and their probes fail. After a minute such a pod is not ready, and
//! some time later the kubelet kills its broker. With the chart's defaults a running broker is
//! killed after 150 s, and a new one 270 s after its start. mqctl sets the latter to 750 s. So the
//! order is:
//!
//! 1. Pods that start from now on get the new password. Even a pod that restarts after a crash then
//!    has the expected password.
//! 2. All pods except one restart, the highest ordinal first, as pods that are created in order
//!    require. Their brokers serve connected clients, but the pods are not ready yet. As new pods
//!    they have the long time limit.
//! 3. The brokers take the new password, and these pods are ready at once.
//! 4. The last pod restarts. Only this one has the short time limit, and only one or two of its
//!    probes fail.
//!
//! At every moment all brokers except one run, and at least one pod is ready. If the brokers took
//! the new password first, all pods would have the short time limit at the same time. If the
//! restarts took longer than that, the kubelet would kill all brokers together. The first step
//! records in the journal the UIDs of the pods that have the old password. After an interruption, the
//! next run continues with those that are left.
//!
//! If the pods have the password as a file, no pod restarts. The kubelet updates such files within
//! a minute or two, and at once if something else in the pod changes.

use std::cmp::Reverse;

use super::planner::{
    RotationInput, activate, change_password, finish, secret_with_both, store_new_secret,
};
use super::probe_login::PasswordDelivery;
use crate::engine::{Action, Condition, Step, journal};
use crate::error::Failure;
use crate::kube::op::Op;
use crate::kube::{kubectl, secret_mounts};
use crate::live::journal::Operation;
use crate::live::state::BrokerPod;
use crate::operations::brokers::login::log_in;
use crate::operations::brokers::roll::{Reason, Roll};
use crate::operations::credentials::credentials_secret::CredentialsSecret;
use crate::operations::recovery;
use crate::profile::Release;
use crate::system::process::StdinPart;
use crate::system::secret::SecretKind;

pub(crate) fn new_password(
    input: &RotationInput<'_>,
    delivery: &PasswordDelivery,
) -> Result<Vec<Step>, Failure> {
    let to_restart = match delivery {
        PasswordDelivery::Variable => old_pods(input),
        PasswordDelivery::File(_) => Vec::new(),
    };
    let old_pods = to_restart.iter().map(|pod| pod.uid.clone()).collect();
    let rotation = Operation::RotatePodsFirst { old_pods };
    let record = journal::record(&input.release.target, move |journal| {
        journal.operation = Some(rotation.clone());
    });

    let secret = CredentialsSecret { is_next_in_use: true, ..secret_with_both(input) };
    let mut store = store_new_secret(input, &secret, "pods that start from now on use it");
    store.actions.insert(0, record);

    let mut steps = vec![store];
    match delivery {
        PasswordDelivery::Variable => steps.extend(restart_pods(input, &to_restart)?),
        PasswordDelivery::File(file) => {
            steps.extend([change_password_step(input, &[]), refresh_files(input, file)]);
        }
    }
    steps.extend([activate(input), finish(input), log_in(input.release)]);
    Ok(steps)
}

/// Returns the pods that were started with the old password, the highest ordinal first.
fn old_pods<'a>(input: &RotationInput<'a>) -> Vec<&'a BrokerPod> {
    let mut pods: Vec<&BrokerPod> = input.state.pods.iter().collect();
    if let Some(uids) = input.state.pods_with_old_password() {
        pods.retain(|pod| uids.contains(&pod.uid));
    }
    pods.sort_by_key(|pod| Reverse(pod.ordinal()));
    pods
}

fn restart_pods(input: &RotationInput<'_>, old: &[&BrokerPod]) -> Result<Vec<Step>, Failure> {
    let all_pods = &input.release.names.pods;
    let names: Vec<&str> = old.iter().map(|pod| pod.name.as_str()).collect();
    let roll = Roll::new(input.state, Reason::NewPassword, &names)?;
    let restart =
        |pod: &str, until| roll.restart(pod, "its probes still use the old password", until);

    let mut steps = Vec::new();
    if all_pods.len() > 1 {
        steps.extend(recovery::publish(input.release, input.state));
    }

    if input.state.ready().next().is_none() {
        // All probes fail already. Pods that are created in order have to become ready from the
        // lowest ordinal on.
        steps.push(change_password_step(input, &[]));
        for pod in old.iter().rev() {
            steps.push(restart(&pod.name, Condition::Ready(vec![pod.name.clone()])));
        }
        return Ok(steps);
    }

    let Some((last, others)) = old.split_last() else {
        steps.push(change_password_step(input, all_pods));
        return Ok(steps);
    };

    for pod in others {
        steps.push(restart(&pod.name, Condition::Booted(vec![pod.name.clone()])));
    }
    let restarted: Vec<String> =
        all_pods.iter().filter(|pod| **pod != last.name).cloned().collect();
    steps.push(change_password_step(input, &restarted));
    steps.push(restart(&last.name, Condition::AllReady));
    Ok(steps)
}

/// Returns the step that changes the password in the broker, and then waits until these pods are
/// ready.
fn change_password_step(input: &RotationInput<'_>, ready: &[String]) -> Step {
    let Release { profile, target, .. } = input.release;
    let (change, step) = change_password(target, input.state, &profile.credentials.username);

    // A broker that an earlier run has restarted may still be booting.
    let step = step.action(Action::RepeatWhileBooting(change));
    if ready.is_empty() { step } else { step.wait(Condition::Ready(ready.to_vec())) }
}

fn refresh_files(input: &RotationInput<'_>, file: &str) -> Step {
    let mut step = Step::changes("update the password files", "in all pods, without a restart")
        .try_run(secret_mounts::refresh(&input.release.target))
        .try_run(secret_mounts::untouch_pods(&input.release.target))
        .done("password files updated");
    for pod in &input.release.names.pods {
        step = step.repeat(has_new_password(input, pod, file));
    }
    step
}

/// Returns a command that succeeds if the pod's file has the new password.
fn has_new_password(input: &RotationInput<'_>, pod: &str, file: &str) -> Op {
    let script = vec![
        StdinPart::Text(format!("[ \"$(base64 -w 0 <{})\" = \"", shell_words::quote(file))),
        StdinPart::Secret(SecretKind::NextPassword),
        StdinPart::Text("\" ]\n".to_owned()),
    ];
    let target = &input.release.target;
    Op::in_pod(kubectl::exec_script(target, pod, &target.container, script))
}
