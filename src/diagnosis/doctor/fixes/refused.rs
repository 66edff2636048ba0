//! Keeps `doctor` from leading with a command that would only refuse and point back to it.

use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix};
use crate::diagnosis::outage::obstacle::Obstacle;
use crate::error::code::ErrorCode;
use crate::text::{Subcommand, mqctl};

pub(crate) fn defer(snapshot: &Snapshot, finding: &mut Finding) {
    defer_recovery(snapshot, &mut finding.fix);
    defer_migration(snapshot, finding);
}

fn defer_recovery(snapshot: &Snapshot, fix: &mut Fix) {
    let Some(obstacle) = Obstacle::find(&snapshot.evidence, &snapshot.cluster, &snapshot.names)
    else {
        return;
    };

    let recover = mqctl!["recover", snapshot.profile.name];
    let is_refused = |fix: &Fix| fix.commands().next().is_some_and(|(first, _)| *first == recover);
    fix.alternatives.retain(|alternative| !is_refused(&alternative.fix));
    if is_refused(fix) {
        let first = Fix::manual(format!("first fix what no recovery can: {obstacle}"));
        *fix = first.then(std::mem::take(fix));
    }
}

fn defer_migration(snapshot: &Snapshot, finding: &mut Finding) {
    // An interrupted operation can be resumed in the state that it left behind.
    let resumes = matches!(finding.code, ErrorCode::Unfinished | ErrorCode::Migration);

    // A migration needs every broker to be ready.
    let is_refused =
        snapshot.in_trouble().next().is_some() && finding.fix.runs_any(&[Subcommand::Migrate]);
    if resumes || finding.is_error() || !is_refused {
        return;
    }

    let wait = Fix::manual("get all brokers ready first").then(Fix::inspect(mqctl![
        "doctor",
        snapshot.profile.name,
        "--wait"
    ]));
    finding.fix = wait.then(std::mem::take(&mut finding.fix));
}
