//! Plans for breaking another mqctl process's lock and undoing its unfinished work.

use crate::context::operation::OperationKind;
use crate::engine::lease::WaitForHolderToStop;
use crate::engine::{Condition, Danger, LeaseRequest, Plan, Step, Verb};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::helm::HelmRelease;
use crate::live::Live;
use crate::live::journal::{Journal, Problem};
use crate::live::refusals::refusal;
use crate::live::state::Baseline;
use crate::operations::brokers::{start, statefulset, stuck_pods};
use crate::operations::lifecycle::stop;
use crate::operations::recreation::unfinished;
use crate::operations::{pending_release, rollback};
use crate::profile::Release;
use crate::rabbitmq::membership::{self, Placement};
use crate::rabbitmq::recreation::Unfinished;
use crate::rabbitmq::{BrokerStatus, pod_of};
use crate::text::{Text, mqctl, text};

/// Plans to take the Lease from a process that may still be running an operation.
pub(super) fn stop_holder(live: &Live, now: jiff::Timestamp) -> Plan {
    let mut steps = Vec::from_iter(remove_lock(live));
    if !live.lease.as_ref().is_some_and(|lease| lease.is_stale(now)) {
        let step =
            Step::reads(Verb::WAIT_FOR, "the other process to stop", "takes up to 20 seconds");
        steps.push(step.action(WaitForHolderToStop).listed());
    }

    // No baseline: the holder may keep changing the release until it stops.
    let request = LeaseRequest { baseline: Baseline::default(), ..take_over(live) };
    Plan {
        summary: "Remove the lock, then undo the operation in a second plan".to_owned(),
        lease: Some(request),
        ..Plan::new("abandon", live.release(), live, steps)
    }
}

/// Plans to give the queues of an interrupted recreation their old shapes back.
pub(super) fn restore_queues(live: &Live, left: &Unfinished) -> Plan {
    let mut steps = Vec::from_iter(remove_lock(live));
    steps.push(unfinished::reverse(live, left));
    Plan {
        summary: "Undo the recreation of queues".to_owned(),
        next_steps: vec![text!["Next: ", mqctl!["status", live.release().profile.name]]],
        lease: Some(LeaseRequest { unfinished: None, ..take_over(live) }),
        ..Plan::new("abandon", live.release(), live, steps)
    }
}

/// Plans to start over with an empty journal. The old one's contents are lost, so the user must
/// confirm with the release name.
pub(super) fn replace_journal(live: &Live, problem: &Problem) -> Plan {
    let Release { profile, target, names } = live.release();
    let show = target.kubectl(&["get", "configmap", &names.journal, "--output", "yaml"]);

    let mut steps = Vec::from_iter(remove_lock(live));
    steps.push(
        Step::destroys(
            Danger::DiscardsJournal,
            Verb::REPLACE,
            "the journal",
            format!("it {problem}"),
        )
        .effects(["The history will be lost, and an interrupted operation can't be resumed"]),
    );

    let given_up = live.journal.given_up.clone();
    let journal = live.stored_journal.with_content(Journal { given_up, ..Journal::default() });
    Plan {
        summary: "Start a new journal".to_owned(),
        warnings: vec![text!["to keep a copy of the old journal, first run: ", show]],
        next_steps: vec![text!["Next: ", mqctl!["doctor", profile.name]]],
        lease: Some(LeaseRequest { journal, ..take_over(live) }),
        ..Plan::new("abandon", live.release(), live, steps)
    }
}

/// Plans to undo the operation in progress. The plan is empty if there is none, the release isn't
/// locked, and no Helm operation was interrupted.
///
/// # Errors
/// The release has to be uninstalled, and Kubernetes would delete its volumes, or a paused rollout
/// can only go forward.
pub(super) fn undo(live: &Live, statuses: &[(String, BrokerStatus)]) -> Result<Plan, Failure> {
    let mut warnings = Vec::from_iter(running_helm_warning(live));
    let mut repairs = Vec::from_iter(pending_release::clear(live, false)?);
    match reverse_rollout(live, &repairs) {
        Ok(steps) => repairs = steps,
        Err(reason) => {
            let message = format!("mqctl won't roll back, because {reason}");
            if live.is_rollout_paused() && repairs.is_empty() {
                return Err(only_forward(live, &message));
            }
            warnings.push(message.into());
        }
    }

    if !is_being_uninstalled(live) {
        repairs.extend(restore_stateful_set(live));
        repairs.extend(bring_back_stopped_brokers(live, statuses));

        // If the brokers can't start, `next_steps` suggests a command that explains why.
        let needs_start = restarts_brokers(live) || (live.is_sync_suspended() && is_whole(live));
        match needs_start.then(|| stop::start(live)) {
            Some(Ok(start)) => repairs.extend(start.steps),
            _ if live.operation().is_some() => repairs.extend(start::withdraw_announcement(live)),
            _ => {}
        }
    }

    // A running holder may go on changing the release. That matters only if this plan changes it too.
    let baseline = if repairs.is_empty() { Baseline::default() } else { live.baseline.clone() };

    let mut steps = Vec::from_iter(remove_lock(live));
    steps.extend(repairs);
    let unfinished = live.unfinished(&live.release().profile);
    if unfinished.is_some() {
        // Not `internal`: this may be the only step, and its detail matters to the user.
        steps.push(Step::changes(Verb::END, "the operation", "its other changes stay in place"));
    }

    let plan = Plan {
        summary: match unfinished {
            _ if rollback::pending(live).is_some() => "Reverse the rollout".to_owned(),
            Some(operation) => format!("Undo unfinished work: {}", operation.description),
            None => "Remove the lock".to_owned(),
        },
        // A rollback ends with the checks that the deploy never got to.
        operation: rollback::pending(live).map(|_| OperationKind::Upgrade),
        warnings,
        no_change_message: "nothing to abandon: no command was interrupted".into(),
        next_steps: next_steps(live),
        lease: Some(LeaseRequest { baseline, ..take_over(live) }),
        ..Plan::new("abandon", live.release(), live, steps)
    };
    Ok(plan.abandoning())
}

/// Returns the steps that replace `clearing`, which only clear a pending Helm release.
///
/// # Errors
/// The rollout can't be reversed. The message gives only the reason.
fn reverse_rollout(live: &Live, clearing: &[Step]) -> anyhow::Result<Vec<Step>> {
    // This clears a pending release too, whose previous revision may be the failed one.
    if let Some(good) = rollback::pending(live) {
        return rollback::steps(live, good, None);
    }
    Ok(clearing.iter().cloned().chain(rollback::end_in_place(live)?).collect())
}

fn only_forward(live: &Live, message: &str) -> Failure {
    let name = &live.release().profile.name;
    let finish = live.unfinished(&live.release().profile).map(|unfinished| unfinished.finish);

    refusal(ErrorCode::Unfinished, message)
        .hint(finish.unwrap_or_else(|| mqctl!["upgrade", name]).comment("finishes the rollout"))
        .hint("to undo a setting, restore it in the profile first")
}

/// Takes over the Lease, even from a running process, and holds it until the plan finishes so that
/// no other process can slip in.
fn take_over(live: &Live) -> LeaseRequest {
    LeaseRequest { from: live.lease.clone(), ..LeaseRequest::on(live.release(), live) }
}

fn remove_lock(live: &Live) -> Option<Step> {
    let lease = live.lease.as_ref()?;
    let object = format!("Lease {}", live.names().lease);
    let mut step = Step::changes(Verb::REMOVE, object, format!("held by {lease}"));
    if lease.is_expired {
        step.detail += "; that process has exited";
    } else {
        let warning = "the process holding the lock may still be running; it will stop after its \
             current step";
        step.warnings.push(warning.into());
    }
    Some(step)
}

/// Leaves the check to the user, because mqctl can't see processes on other machines.
fn running_helm_warning(live: &Live) -> Option<Text> {
    let pending = live.release.get().filter(|release| release.pending())?;
    let is_holder_dead = live.lease.as_ref().is_some_and(|lease| lease.is_expired);

    let warning =
        format!("the release is `{}`, so make sure Helm isn't still running", pending.status);
    (!is_holder_dead).then(|| warning.into())
}

fn is_whole(live: &Live) -> bool {
    live.stateful_set.as_ref().is_some_and(|set| set.replicas == live.size() && set.all_ready())
}

fn is_being_uninstalled(live: &Live) -> bool {
    live.release.get().is_some_and(HelmRelease::needs_uninstall)
}

/// Whether the operation stopped brokers by scaling down the StatefulSet. An interrupted `start`
/// looks the same, but abandoning it must not finish it.
pub(super) fn restarts_brokers(live: &Live) -> bool {
    let is_scaled_down = live.stateful_set.as_ref().is_some_and(|set| set.replicas < live.size());
    is_scaled_down && live.operation().is_some_and(|kind| kind != OperationKind::Start)
}

/// Restores the StatefulSet that an interrupted upgrade deleted in order to recreate it.
fn restore_stateful_set(live: &Live) -> Option<Step> {
    live.journal.saved_stateful_set.as_ref()?;
    let Some(saved) = live.awaits_stateful_set() else {
        let step = Step::changes(Verb::REMOVE, "the saved StatefulSet copy", "").internal();
        return Some(statefulset::drop_saved_copy(live, step));
    };
    let object = format!("StatefulSet {}", live.names().stateful_set);
    let step = Step::changes(Verb::RESTORE, object, "as before the upgrade; pods keep running");
    Some(statefulset::restore(live, step, &saved))
}

/// A departing broker is first stopped inside its pod, then forgotten by the cluster. If that pod
/// still exists, replacing it is the only way to bring the broker back.
fn bring_back_stopped_brokers(live: &Live, statuses: &[(String, BrokerStatus)]) -> Vec<Step> {
    let target = live.target();
    let Some((peer_pod, peer)) = statuses.iter().find(|(_, it)| it.running == Some(true)) else {
        return Vec::new();
    };
    let Some(members) = &peer.members else { return Vec::new() };

    let stopped = statuses
        .iter()
        .filter(|(pod, status)| status.is_stopped == Some(true) && live.names().pods.contains(pod));

    let mut steps = Vec::new();
    for (pod, _) in stopped {
        let is_member = members.iter().any(|member| pod_of(member) == *pod);
        let mut step = if is_member {
            Step::changes(Verb::RESTART, pod, "its broker was stopped")
        } else {
            // With its old data, the broker would still believe that it's a member.
            let detail = "it was removed from the cluster, so it will join as a new broker";
            Step::changes(Verb::RESTART, pod, detail)
                .run(membership::leave(&peer.node, &[]).op(target, pod))
        };

        let pods = vec![pod.clone()];
        step = stuck_pods::delete(live, step, &pods);
        if !is_member {
            let join = membership::join(&peer.node).op(target, pod);
            step = step.wait(Condition::Booted(pods.clone())).repeat(join);
        }
        steps.push(step.wait(Condition::Ready(pods)));
    }

    if !steps.is_empty() {
        let place =
            membership::place_members(live.size(), Placement::AllQueues).op(target, peer_pod);
        let detail = "one per broker for each quorum queue and stream";
        steps.push(Step::changes(Verb::ADD, "queue members", detail).repeat(place));
    }
    steps
}

/// Explains what's left over, and suggests the one command that gets the release working again.
fn next_steps(live: &Live) -> Vec<Text> {
    let profile = &live.release().profile;
    let name = &profile.name;
    let operation = live.operation();

    let old_size = live.journal.unfinished_changes().find(|change| change.field == "replicas");
    let old_size = old_size.and_then(|change| change.old.first()?.parse::<u32>().ok());
    let is_incomplete = is_being_uninstalled(live)
        || live.manifest().is_none()
        || matches!(
            operation,
            Some(OperationKind::Delete | OperationKind::Purge | OperationKind::Rebuild)
        );
    let is_stopped = live.stateful_set.as_ref().is_some_and(|set| set.replicas == 0);

    let next = match old_size {
        _ if is_incomplete && profile.discovered.is_none() => mqctl!["install", name].into(),
        _ if is_stopped && !restarts_brokers(live) => live.start_command(profile).into(),
        Some(brokers) if operation.is_some() => {
            text![
                format!("set `replicas: {brokers}` in the profile, then run "),
                mqctl!["upgrade", name]
            ]
        }
        _ => mqctl!["status", name].into(),
    };
    let mut lines = vec![Text::from("Abandoned the interrupted command.")];

    if let Some(file) = live.journal.rebuild().and_then(|rebuild| rebuild.backup.as_ref()) {
        lines.push(format!("The old cluster's definitions are saved in {file}").into());
    }
    match operation {
        Some(OperationKind::StartWithNewCookie) => {
            lines.push(
                "The old Erlang cookie was already gone, so the new one remains in use.".into(),
            );
        }
        Some(_) if live.journal.unfinished_changes().next().is_some() => lines.push(text![
            "The profile may still contain the change. To see the old values, run: ",
            mqctl!["status", name, "-v"]
        ]),
        _ => {}
    }
    lines.push(text!["Next: ", next]);
    lines
}
