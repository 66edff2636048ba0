//! Adopts existing objects that the chart would create and that do not belong to the release yet. Pure.

use super::{Action, Plan, Step};
use crate::cluster::ClusterState;
use crate::cluster::ownership::{ConflictingObject, Conflicts, Owner};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::profile::{Profile, Release};
use crate::tools::kubectl;
use crate::tools::process::StdinPart;

/// Returns the error for objects that Helm would refuse to import, with a hint if the user can adopt them. `None` if
/// there are no such objects.
pub(crate) fn refusal(profile: &Profile, verb: &str, conflicts: &Conflicts) -> Option<Failure> {
    let first = conflicts.all.iter().find(|one| is_in_use(one)).or(conflicts.all.first())?;
    let more = if conflicts.all.len() > 1 { format!(" (and {} more)", conflicts.all.len() - 1) } else { String::new() };
    let mut text = format!("`{}`{more} already exists and {}", first.object, owner(first));
    let mut hints = vec!["set another `release` in the profile, or `fullnameOverride` under its `values`".to_owned()];
    if can_adopt(conflicts) {
        let command = format!("mqctl {verb} {} --adopt-objects", profile.name);
        hints.insert(0, format!("{command}   # adopts it, with the content from the chart"));
    } else if let Some(reason) = conflicts.rejection.as_ref().filter(|_| !is_in_use(first)) {
        text += &format!("; the chart cannot replace it: {reason}");
    }
    let failure = Failure::before_changes(ExitCode::Mismatch, text).code(ErrorCode::Ownership);
    Some(hints.into_iter().fold(failure, Failure::hint))
}

/// Returns whether the object belongs to another release that still exists.
fn is_in_use(conflict: &ConflictingObject) -> bool {
    matches!(conflict.owner, Owner::OtherRelease(_))
}

/// Returns whether mqctl can adopt the objects: no other release uses them, and the API server accepts the chart's
/// version of each.
pub(crate) fn can_adopt(conflicts: &Conflicts) -> bool {
    !conflicts.all.iter().any(is_in_use) && conflicts.rejection.is_none()
}

fn owner(conflict: &ConflictingObject) -> String {
    match &conflict.owner {
        Owner::Unmanaged => "is not managed by Helm".to_owned(),
        Owner::DeletedRelease(release) => format!("belongs to the deleted release `{release}`"),
        Owner::OtherRelease(release) => format!("belongs to the release `{release}`"),
    }
}

/// Returns the plan that adopts the objects. It runs before the change, which Helm would refuse otherwise.
pub(crate) fn plan(release: &Release, state: &ClusterState, verb: &'static str, conflicts: &Conflicts) -> Plan {
    let objects = super::count(conflicts.all.len(), "object");
    let notes = conflicts.all.iter().map(|one| format!("{} {}", one.object, owner(one))).collect();
    let call = kubectl::reclaim_fields(&release.target, vec![StdinPart::Text(conflicts.desired.clone())]);
    let mut step = Step::changes(format!("adopt {objects}"), "replaces their content by that of the chart");
    let mut warnings = Vec::new();
    if state.has_rabbitmq_cluster() && state.release.is_none() {
        step = step.action(Action::DisownClaims);
        let settings = release.target.kubectl(&["get", "rabbitmqcluster", &release.target.release, "--output", "yaml"]);
        warnings
            .push(format!("the brokers restart, and lose the settings and plugins that the profile lacks: {settings}"));
    }
    let step = step.notes(notes).run(call).done(format!("{objects} adopted"));
    let summary = "adopt existing objects; the change itself is planned after that".to_owned();
    Plan { summary, warnings, ..Plan::new(verb, release, state, vec![step]) }
}
