//! Problems that the journal records, or has itself.

use super::Health;
use crate::context::operation::OperationKind;
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::live::journal::Problem;
use crate::live::state::Unfinished;
use crate::rabbitmq::BrokerStatus;
use crate::text::mqctl;

/// Symptom: mqctl refuses every change.
/// Cause: the journal was edited, or was written by a newer mqctl.
/// Source: the journal itself.
pub(super) fn unusable(health: &Health<'_>) -> Option<Finding> {
    let problem = health.state.stored_journal.problem()?;
    let name = &health.names.journal;
    let (command, remark) = problem.recovery(health.target, name, &health.expected.profile);

    let finding = Finding::error(ErrorCode::Journal, problem.describe(health.target))
        .evidence(format!("mqctl won't make any changes while ConfigMap {name} is unusable"));
    if matches!(problem, Problem::Newer(_)) {
        return Some(finding.fix(Fix::inspect(command).note(remark)));
    }

    let finding = finding
        .fix(Fix::in_place(command).note(remark))
        .risk("you won't be able to resume an interrupted operation");
    Some(finding)
}

pub(super) fn any_unfinished(health: &Health<'_>) -> Vec<Finding> {
    let unfinished = health.state.unfinished_of(&health.expected.profile, &health.target.release);
    if !health.state.journal.given_up.is_empty() || health.state.is_hold_record_damaged {
        // A later operation may have left the survivors down, which is more urgent.
        let later = unfinished.filter(|it| it.kind != OperationKind::Recover);
        return later.map(interrupted).into_iter().chain([given_up(health)]).collect();
    }

    // A plan that leaves them out only has to keep the fence closed.
    if health.target.has_given_up() {
        return Vec::from_iter(open_fence(health, &health.target.given_up));
    }

    // The fence outlives the record.
    let is_fenced =
        |(_, answer): &(&str, &BrokerStatus)| answer.fenced.iter().flatten().count() > 0;
    if let Some((pod, _)) = health.running().find(is_fenced) {
        let title = format!("{pod} has given up on other brokers, but the record of that is gone");
        let fix = health.recover("holds them back again");
        return vec![Finding::error(ErrorCode::GivenUp, title).fix(fix)];
    }

    unfinished.map(interrupted).into_iter().collect()
}

/// Symptom: some pods never become ready, and mqctl refuses some changes.
/// Cause: the user chose to continue without them.
/// Source: the journal.
fn given_up(health: &Health<'_>) -> Finding {
    let state = health.state;
    let recover = Fix::operation(mqctl!["recover", health.expected.profile]);
    let finding = Finding::error(ErrorCode::GivenUp, state.describe_given_up())
        .subjects(&state.journal.given_up);

    if state.is_hold_record_damaged {
        return finding.fix(Fix::operation(mqctl!["abandon", health.expected.profile]));
    }
    if state.is_uninstalled_during_hold() {
        let install = Fix::operation(mqctl!["install", health.expected.profile]);
        return finding
            .evidence("the release was uninstalled since")
            .fix(install.note("reuses the volumes, and holds those brokers back"));
    }
    if !state.awaits_replacements() {
        return finding
            .evidence("the recovery was interrupted, or its hold was lifted")
            .fix(recover);
    }

    if let Some(finding) = open_fence(health, &state.journal.given_up) {
        return finding;
    }

    let ready: Vec<&str> = state.ready().collect();
    if ready.is_empty() {
        let start = Fix::operation(state.start_survivors_command(&health.expected.profile));
        return finding.fix(start.note("starts the other brokers"));
    }
    finding
        .evidence(format!("clients can connect to {}", ready.join(", ")))
        .fix(recover.note("restores full redundancy with empty volumes"))
        .risk("the cluster never gets back what only those brokers had")
}

fn open_fence(health: &Health<'_>, given_up: &[String]) -> Option<Finding> {
    let open = health.running().filter(|(_, answer)| answer.has_open_fence(given_up));
    let open: Vec<&str> = open.map(|(pod, _)| pod).collect();

    let title = format!("the fence against the old brokers is open on {}", open.join(", "));
    let finding = Finding::error(ErrorCode::GivenUp, title)
        .subjects(given_up)
        .evidence("if they were only cut off, they can reconnect and overwrite newer messages")
        .fix(health.recover("closes it"));
    (!open.is_empty()).then_some(finding)
}

pub(crate) fn interrupted(unfinished: Unfinished) -> Finding {
    let Unfinished { kind, description, finish, abandon, is_risky_to_finish } = unfinished;
    let (finish, abandon) = (Fix::operation(finish), Fix::operation(abandon));
    let finding = Finding::error(ErrorCode::Unfinished, description)
        .evidence("the operation is in the journal, but no process is working on it");

    // A new backup would stop the brokers again, and needs a repository.
    if kind == OperationKind::Backup {
        return finding.fix(abandon.note("starts the brokers that the backup stopped"));
    }
    // A rollback can only be finished, and `abandon` is what does that.
    if finish == abandon {
        return finding.fix(finish);
    }
    if is_risky_to_finish {
        let risk = "finishing it may stop brokers or delete data";
        return finding
            .evidence("all brokers are still serving clients")
            .fix(abandon.or_risking(finish, risk));
    }

    let finding = finding.fix(finish.or(abandon));
    if matches!(kind, OperationKind::Rebuild | OperationKind::Purge) {
        return finding.risk("finishing it deletes the old volumes and their messages");
    }
    finding
}
