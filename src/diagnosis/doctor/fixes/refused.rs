//! Keeps `doctor` from leading with a command that would only refuse and point back to it.

use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::text::{Subcommand, mqctl};

pub(crate) fn defer(snapshot: &Snapshot, finding: &mut Finding) {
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
