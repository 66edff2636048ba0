//! Rules for text that a deploy would refuse, but that a release may already have.

use super::access::{LOCKS_OUT, new_password};
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::text::printable::one_line;

/// The other lines of a file are left to `plan --offline`.
const MAX_LINES: usize = 5;

/// Symptom: a setting has no effect, or a queue has the wrong type.
/// Cause: YAML joins lines without `|`, and RabbitMQ ignores keys that it doesn't know.
/// Source: YAML 1.2, "Line Folding"; `rabbit_definitions`.
pub(super) fn files(snapshot: &Snapshot) -> Vec<Finding> {
    let profile = &snapshot.profile;
    let in_profile: Vec<_> = profile.misread.iter().map(|it| it.diagnostic.clone()).collect();
    let files = [
        (Some(&profile.path), &in_profile),
        (profile.definitions.as_ref(), &snapshot.misread_definitions),
    ];

    let mut findings = Vec::new();
    for (file, diagnostics) in files {
        let Some(file) = file.filter(|_| !diagnostics.is_empty()) else { continue };
        let lines = diagnostics.iter().take(MAX_LINES).map(|it| {
            let line = it.position.map(|(line, _)| format!("line {line}, ")).unwrap_or_default();
            one_line(&format!("{line}`{}`: {}", it.path, it.message))
        });

        let title = format!("some text in {} doesn't have the intended effect", file.display());
        let finding = Finding::warning(ErrorCode::Misread, title)
            .evidence_lines(lines)
            .fix(Fix::manual(format!("correct {}, and then upgrade", file.display())));
        findings.push(finding);
    }
    findings
}

/// Symptom: the password is refused when somebody types it.
/// Cause: it comes from a file that Notepad or PowerShell started with a byte order mark.
/// Source: the password itself.
pub(super) fn marked_passwords(snapshot: &Snapshot) -> Vec<Finding> {
    let Some(broker) = snapshot.running().next() else { return Vec::new() };

    let finding = |user: &String| {
        let title = format!("the password for `{}` starts with a byte order mark", one_line(user));
        Finding::warning(ErrorCode::Misread, title)
            .evidence(
                "it works when it's read from the Secret, but nobody can see or type the mark",
            )
            .fix(new_password(snapshot, broker, user))
            .risk(LOCKS_OUT)
    };
    snapshot.marked_users.iter().map(finding).collect()
}
