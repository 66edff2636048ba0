//! Rules for the journal and the interrupted operations it records.

use crate::context::operation::OperationKind;
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix};
use crate::diagnosis::health::journal::interrupted;
use crate::diagnosis::health::recreation::unfinished_recreation;
use crate::error::code::ErrorCode;
use crate::live::state::{PodState, Unfinished};
use crate::text::mqctl;

/// Symptom: pods are held back or missing, or a force boot is still enabled.
/// Cause: a recovery was killed before it had restored everything.
/// Source: the journal.
pub(super) fn interrupted_recovery(snapshot: &Snapshot) -> Option<Finding> {
    if !snapshot.cluster.journal.given_up.is_empty() {
        return None;
    }

    let strategy = snapshot.cluster.recovery().or_else(|| held_back_without_recovery(snapshot))?;
    let recover = mqctl!["recover", snapshot.profile.name];
    if let Some(lease) = snapshot.active_lease() {
        let title = format!("a recovery ({strategy}) is in progress: {lease}");
        let fix = Fix::operation(recover).note("if that process has exited");
        return Some(Finding::info(ErrorCode::Recovery, title).fix(fix));
    }

    let title = format!("a recovery ({strategy}) {}", snapshot.cluster.interruption());
    let evidence = format!(
        "its progress is saved in the journal, and `{}` will resume from there",
        mqctl!["recover"]
    );
    let fix = match snapshot.cluster.unfinished(&snapshot.profile) {
        Some(unfinished) if unfinished.is_risky_to_finish => interrupted(unfinished).fix,
        _ => Fix::operation(recover),
    };
    let finding = Finding::error(ErrorCode::Recovery, title)
        .warning_if(snapshot.all_brokers_running())
        .evidence(evidence)
        .fix(fix);
    Some(finding)
}

/// Symptom: brokers are stopped or have unexpected credentials, and mqctl refuses most commands.
/// Cause: an operation was interrupted.
/// Source: the journal.
pub(super) fn unfinished(snapshot: &Snapshot) -> Option<Finding> {
    explaining_operation(snapshot).filter(|it| it.kind != OperationKind::Recover).map(interrupted)
}

/// Symptom: clients are refused, or consumers don't get all messages.
/// Cause: queues are being recreated, or that was interrupted.
/// Source: the brokers' record of it.
pub(super) fn recreation(snapshot: &Snapshot) -> Option<Finding> {
    let left =
        snapshot.running().find_map(|it| it.status()?.serving.as_ref()?.recreation.as_ref())?;
    let finding = unfinished_recreation(left, &snapshot.profile.name);
    Some(match snapshot.active_lease() {
        Some(lease) => finding.evidence(format!("mqctl may still be working on it: {lease}")),
        None => finding,
    })
}

/// Symptom: the brokers may be running, but a command never got to its last steps.
/// Cause: the command was interrupted, perhaps because a wait timed out. Broker problems have to be
/// solved first, so this rule is in the last layer.
/// Source: the journal.
pub(super) fn unfinished_wait(snapshot: &Snapshot) -> Option<Finding> {
    let unfinished = snapshot.cluster.unfinished(&snapshot.profile)?;
    unfinished.kind.waits_for_brokers().then(|| interrupted(unfinished))
}

/// Symptom: messages are split between two releases, or don't reach the consumers that have moved.
/// Cause: a side-by-side migration is waiting for its next step.
/// Source: the journal.
pub(super) fn open_migration(snapshot: &Snapshot) -> Option<Finding> {
    let new = &snapshot.cluster.migration().filter(|mark| !mark.retired)?.to;
    let name = &snapshot.profile.name;

    // Other rules report a command that is running or was interrupted.
    if snapshot.cluster.operation() == Some(OperationKind::Migrate) {
        return None;
    }

    let resume = Fix::operation(mqctl!["migrate", name]).note("says when you can use --retire");
    let end = Fix::operation(mqctl!["abandon", name]).note("says where the messages are");
    let finding = Finding::warning(ErrorCode::Migration, format!("the migration to {new} is open"))
        .evidence(format!("some messages may already be in {new}"))
        .evidence("after consumers move, their messages only follow once you resume the migration")
        .fix(resume.or(end));
    Some(finding)
}

/// The unfinished operation, if it explains why brokers or the StatefulSet are missing.
pub(super) fn explaining_operation(snapshot: &Snapshot) -> Option<Unfinished> {
    snapshot.cluster.unfinished(&snapshot.profile).filter(|it| !it.kind.waits_for_brokers())
}

/// Detects pods that are held back with no recovery on record. Deleting a release deletes the
/// record, but may leave the ConfigMap that holds the pods back.
fn held_back_without_recovery(snapshot: &Snapshot) -> Option<String> {
    let is_held_back = snapshot.cluster.pods.iter().any(|pod| pod.state == PodState::HeldBack);
    (snapshot.cluster.pods_held_back && is_held_back).then(|| "pods held back".to_owned())
}
