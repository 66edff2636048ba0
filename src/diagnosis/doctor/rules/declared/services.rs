//! Compares the Services in a Helm release with the ones that exist.

use crate::diagnosis::doctor::fixes;
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::Finding;
use crate::error::code::ErrorCode;
use crate::text::printable::one_line;

/// Symptom: clients can't resolve the brokers' address.
/// Cause: its Service was deleted. Without a profile, only Helm's record shows that it ever existed.
/// Source: Kubernetes documentation, "DNS for Services and Pods".
pub(crate) fn deleted(snapshot: &Snapshot) -> Option<Finding> {
    let names = &snapshot.records.chart.as_ref()?.deleted_services;
    let is_reported = snapshot.problems.iter().any(|it| it.code == ErrorCode::NoEndpoints);
    if names.is_empty() || is_reported {
        return None;
    }

    let evidence = names.iter().map(|name| {
        format!("Service {} is in the Helm release, but doesn't exist", one_line(name))
    });
    let finding = Finding::warning(
        ErrorCode::NoEndpoints,
        "clients that use a deleted Service can't connect",
    )
    .evidence_lines(evidence)
    .fix(fixes::reapply(snapshot));
    Some(finding)
}
