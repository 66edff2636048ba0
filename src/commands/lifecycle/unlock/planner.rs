//! Removes the lock that another mqctl process holds, or has left behind with the record of its
//! operation.

use crate::commands::deploy::steps::pending_release;
use crate::engine::{LeaseRequest, Plan, Step};
use crate::error::Failure;
use crate::kube::operation_record::OperationKind;
use crate::kube::restart;
use crate::operations::statefulset;
use crate::release::live::Live;
use crate::release::state::Baseline;
use crate::text::{Text, mqctl, text};

/// Plans an unlock. The plan is empty if the release is not locked and no Helm operation was
/// interrupted.
///
/// mqctl takes over the Lease, even from a running process, and releases it at the end. No other
/// process can acquire it in between.
pub(crate) fn unlock(state: &Live) -> Result<Plan, Failure> {
    let release = state.release();
    let name = &release.profile.name;
    let is_expired = state.lease.as_ref().is_some_and(|lease| lease.is_expired);
    let mut steps = Vec::new();
    let mut warnings = Vec::new();

    if let Some(lease) = &state.lease {
        let title = format!("Lease {}", release.names.lease);
        let mut detail = format!("held by {lease}");
        if is_expired {
            detail += "; that process has ended";
        } else {
            warnings.push(Text::from(
                "the process that holds the lock may still run; it stops after its current step",
            ));
        }
        steps.push(Step::changes(&title, detail).done(format!("{title} removed")));
    }

    // mqctl cannot see the processes of other computers.
    if let Some(helm_release) = state.release.get()
        && helm_release.pending()
        && !is_expired
    {
        warnings.push(Text::from(format!(
            "make sure that no Helm process is running: the release is `{}`",
            helm_release.status
        )));
    }

    // The holder may go on changing the release. That matters only to a step that changes it too.
    let mut repairs = Vec::from_iter(pending_release::clear(state, false)?);
    repairs.extend(restore_stateful_set(state));
    let baseline = if repairs.is_empty() { Baseline::default() } else { state.baseline.clone() };
    steps.extend(repairs);

    if is_expired && state.recorded_operation() == Some(OperationKind::Restart) {
        let step = Step::changes("abandon the restart", "the other brokers keep running");
        steps.push(step.run(restart::note(&release.target, None)).done("restart abandoned"));
    }

    let next = text!["unlocked.   ", mqctl!["status", name], "     ", mqctl!["install", name]];
    Ok(Plan {
        summary: "unlock".to_owned(),
        warnings,
        no_change_message: "nothing to unlock: no process holds a lock".into(),
        next_steps: vec![next],
        lease: Some(LeaseRequest {
            profile: name.clone(),
            from: state.lease.clone(),
            baseline,
            unfinished: None,
            record: None,
            additional: None,
        }),
        ..Plan::new("unlock", release, state, steps)
    })
}

/// Restores the StatefulSet that an interrupted upgrade has deleted in order to recreate it.
fn restore_stateful_set(live: &Live) -> Option<Step> {
    let saved = live.awaits_stateful_set()?;

    let title = format!("StatefulSet {}", live.names().stateful_set);
    let step = Step::changes(&title, "restored as it was before the upgrade; pods keep running");
    Some(statefulset::restore(live, step, &saved).done(format!("{title} restored")))
}
