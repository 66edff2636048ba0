//! Plans `mqctl restart`: one broker at a time, and only while every queue keeps its majority.

use crate::engine::report::ready_line;
use crate::engine::{Plan, Step, Verb};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::journal::Operation;
use crate::live::refusals::{refusal, require_all_members, require_running_set};
use crate::live::state::BrokerPod;
use crate::operations::brokers::login::log_in;
use crate::operations::brokers::rollout;
use crate::operations::brokers::start::{brokers_ready, withdraw_announcement};
use crate::profile::Release;
use crate::text::{mqctl, plurals, text};

/// Plans a restart, or the rest of an interrupted one.
///
/// # Errors
/// The release isn't running, has an unfinished change, or keeps its data outside of volumes.
pub(crate) fn restart(live: &Live) -> Result<Plan, Failure> {
    let release = live.release();
    let Release { profile, target, names } = release;
    let set = require_running_set(release, live)?;
    require_all_members(release, live)?;

    // While the gate is mqctl's addition, neither Helm nor Kubernetes can roll out a change.
    let image = set.pod_spec().container(&target.container).and_then(|it| it.image.as_ref());
    let may_apply =
        |pod: &BrokerPod| set.pod_spec().has_added_gate() && pod.image.as_ref() == image;
    if let Some(pod) = live.pods.iter().find(|pod| set.is_newer_than(pod) && !may_apply(pod)) {
        let message = format!(
            "the StatefulSet has a change that hasn't reached `{}`, and a restart would apply it",
            pod.name
        );
        return Err(
            refusal(ErrorCode::ConfNotRolled, &message).hint(mqctl!["doctor", profile.name])
        );
    }

    let recorded = match &live.journal.operation {
        Some(Operation::Restart { old_pods }) => Some(old_pods),
        _ => None,
    };
    let resumes = recorded.is_some();
    let mut pending: Vec<&BrokerPod> =
        live.pods.iter().rev().filter(|pod| names.pods.contains(&pod.name)).collect();
    if let Some(uids) = recorded {
        // Besides the pods that it hasn't reached, an earlier run may have left some that have to
        // read a corrected configuration.
        pending.retain(|pod| {
            uids.contains(&pod.uid)
                || live.journal.outdated_pods.contains(&pod.uid)
                || pod.fails_to_start()
        });
    }

    let pods: Vec<&str> = pending.iter().map(|pod| pod.name.as_str()).collect();
    let detail = "each must serve as well as before";
    let step = match pods[..] {
        [] => Step::changes(Verb::FINISH, "the restart", ""),
        [pod] => Step::changes(Verb::RESTART, pod, ""),
        _ => Step::changes(Verb::RESTART, "the brokers", format!("{}: {detail}", pods.join(", "))),
    };

    let mut steps = Vec::from_iter(withdraw_announcement(live));
    steps.push(record(target, &pending, resumes));
    steps
        .push(rollout::restart(live, step, &pods, resumes)?.done(brokers_ready(release.members())));
    steps.push(log_in(release));

    let mut warnings = Vec::new();
    if let Some(failed) = live.release.get().filter(|release| release.failed()) {
        warnings.push(text![format!(
            "Helm revision {} failed, and the brokers will pick up any settings that it applied",
            failed.revision
        )]);
    }

    let action = if resumes { "Finish restarting" } else { "Restart" };
    Ok(Plan {
        summary: format!("{action} {}", plurals::count(release.members(), "broker")),
        next_steps: vec![ready_line(&release.target)],
        warnings,
        ..Plan::new("restart", release, live, steps)
    })
}

fn record(target: &Target, pods: &[&BrokerPod], resumes: bool) -> Step {
    let restart = Operation::Restart { old_pods: pods.iter().map(|pod| pod.uid.clone()).collect() };

    Step::changes(Verb::RECORD, "the restart", "in the journal, so that it can be resumed")
        .record(target, move |journal| {
            journal.operation = Some(restart.clone());

            // A failed deploy may have left its measurements behind.
            journal.rollout.take_if(|_| !resumes);
        })
        .internal()
}
