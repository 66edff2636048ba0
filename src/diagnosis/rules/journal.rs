//! Rules for the journal, and for the operations that it shows as interrupted.

use crate::context::operation::OperationKind;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::health::Health;
use crate::diagnosis::snapshot::Snapshot;
use crate::error::code::ErrorCode;
use crate::live::state::{PodState, Unfinished};
use crate::text::{mqctl, text, with_remark};

/// Symptom: mqctl refuses every change.
/// Cause: the journal was edited, or a newer mqctl has written it.
/// Source: the journal itself.
pub(crate) fn unusable(health: &Health<'_>) -> Option<Finding> {
    let problem = health.state.stored_journal.problem()?;
    let name = &health.names.journal;

    let finding = Finding::error(ErrorCode::Journal, problem.describe(health.target))
        .evidence(format!("ConfigMap {name}; mqctl changes nothing while it can't use it"))
        .fix(problem.way_out(health.target, name, &health.expected.profile))
        .risk("an operation that was interrupted can then no longer be resumed");
    Some(finding)
}

pub(crate) fn any_unfinished(health: &Health<'_>) -> Vec<Finding> {
    let unfinished = health.state.unfinished_of(&health.expected.profile, &health.target.release);
    unfinished.map(finding).into_iter().collect()
}

/// Symptom: pods are held back or missing, or a force boot is still enabled.
/// Cause: a recovery was killed before it had restored everything.
/// Source: the journal.
pub(super) fn interrupted_recovery(snapshot: &Snapshot) -> Option<Finding> {
    let strategy = snapshot.cluster.recovery().or_else(|| held_back_without_recovery(snapshot))?;
    let recover = mqctl!["recover", snapshot.profile.name];
    if let Some(lease) = snapshot.active_lease() {
        let title = format!("a recovery ({strategy}) is in progress: {lease}");
        let fix = with_remark(recover, "if that process has ended");
        return Some(Finding::information(ErrorCode::Recovery, title).fix(fix));
    }

    let title = format!("a recovery ({strategy}) was interrupted");
    let evidence =
        format!("the journal has its progress, and `{}` continues from there", mqctl!["recover"]);
    let finding = Finding::error(ErrorCode::Recovery, title)
        .warning_if(snapshot.all_brokers_run())
        .evidence(evidence)
        .fix(recover);
    Some(finding)
}

/// Symptom: brokers are stopped or have other secrets, and mqctl refuses most commands.
/// Cause: an operation was interrupted.
/// Source: the journal.
pub(super) fn unfinished(snapshot: &Snapshot) -> Option<Finding> {
    explaining_operation(snapshot).filter(|it| it.kind != OperationKind::Recover).map(finding)
}

/// Symptom: the brokers may run, but the last steps of a command are missing.
/// Cause: the command was interrupted, perhaps because it waited in vain. Any problem of the
/// brokers must be solved first, so this rule is in the last layer.
/// Source: the journal.
pub(super) fn unfinished_wait(snapshot: &Snapshot) -> Option<Finding> {
    let unfinished = snapshot.cluster.unfinished(&snapshot.profile)?;
    unfinished.kind.waits_for_brokers().then(|| finding(unfinished))
}

/// The operation that is half done, if it explains why brokers or the StatefulSet are missing.
pub(super) fn explaining_operation(snapshot: &Snapshot) -> Option<Unfinished> {
    snapshot.cluster.unfinished(&snapshot.profile).filter(|it| !it.kind.waits_for_brokers())
}

/// Detects pods that are held back although no recovery is noted. Deleting a release also deletes
/// the note, but the ConfigMap that holds the pods back may stay.
fn held_back_without_recovery(snapshot: &Snapshot) -> Option<String> {
    let is_held_back = snapshot.cluster.pods.iter().any(|pod| pod.state == PodState::HeldBack);
    (snapshot.cluster.pods_held_back && is_held_back).then(|| "pods held back".to_owned())
}

fn finding(unfinished: Unfinished) -> Finding {
    let Unfinished { kind, description, finish, abandon } = unfinished;

    // A new backup would stop the brokers again, and needs a repository.
    let fix = if kind == OperationKind::Backup {
        with_remark(abandon, "starts the brokers that it has stopped")
    } else {
        with_remark(finish, text!["or abandon it: ", abandon])
    };

    let finding = Finding::error(ErrorCode::Unfinished, description)
        .evidence("the journal has the operation, and no process works on it")
        .fix(fix);
    if matches!(kind, OperationKind::Rebuild | OperationKind::Restore | OperationKind::Purge) {
        return finding.risk("finishing it deletes the old volumes with their messages");
    }
    finding
}
