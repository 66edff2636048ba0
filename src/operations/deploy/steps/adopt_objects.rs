//! Adopts existing objects that the chart would create and that do not belong to the release yet.

use crate::engine::operator::DisownClaims;
use crate::engine::{Plan, Step, Verb};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::helm::privileges;
use crate::kube::kubectl;
use crate::live::ownership::{ConflictingObject, Conflicts, Owner};
use crate::live::state::ClusterState;
use crate::profile::{Profile, Release};
use crate::text::plurals;
use crate::text::{mqctl, text};

/// The error for objects that Helm would refuse to import, with a hint if the user can adopt them.
/// `None` if there are no such objects.
pub(crate) fn refusal(
    profile: &Profile,
    command_name: &str,
    conflicts: &Conflicts,
) -> Option<Failure> {
    let first = conflicts.all.iter().find(|object| is_in_use(object)).or(conflicts.all.first())?;
    let more = match conflicts.all.len() - 1 {
        0 => String::new(),
        others => format!(" (and {others} more)"),
    };

    let mut message = format!("`{}`{more} already exists and {}", first.object, ownership(first));
    if !is_in_use(first)
        && let Some(reason) = &conflicts.rejection
    {
        message += &format!("; the chart cannot replace it: {reason}");
    }

    let mut failure =
        Failure::before_changes(ErrorKind::Mismatch, message).code(ErrorCode::Ownership);
    if can_adopt(conflicts) {
        let adopt = mqctl![command_name, profile.name, "--adopt-objects"];
        failure =
            failure.hint(adopt.comment("adopts it and overwrites it with the chart's version"));
    }
    let rename = "set a different `release` in the profile, or `fullnameOverride` under `values`";
    Some(failure.hint(rename))
}

/// Whether no other release uses the objects, and the API server accepts the chart's version of
/// each.
pub(crate) fn can_adopt(conflicts: &Conflicts) -> bool {
    !conflicts.all.iter().any(is_in_use) && conflicts.rejection.is_none()
}

/// Plans to adopt the objects. This runs before the change, which Helm would otherwise refuse.
pub(crate) fn plan(
    release: &Release,
    state: &ClusterState,
    command_name: &'static str,
    conflicts: &Conflicts,
) -> Plan {
    let target = &release.target;
    let objects = plurals::count(conflicts.all.len(), "object");
    let notes =
        conflicts.all.iter().map(|conflict| format!("{} {}", conflict.object, ownership(conflict)));
    let mut step =
        Step::changes(Verb::ADOPT, objects, "the chart will overwrite the contents").notes(notes);

    let mut warnings = Vec::new();
    if state.has_rabbitmq_cluster() && state.release.is_missing() {
        step = step.action(DisownClaims);
        warnings.push(text![
            "the brokers will restart and lose any settings and plugins that aren't in the \
             profile; review them with ",
            target.kubectl(&["get", "rabbitmqcluster", &target.release, "--output", "yaml"]),
        ]);
    }
    step = step.run(kubectl::reclaim_fields("helm", target, conflicts.desired.clone()));

    // These objects change before Helm runs, so the chart review would come too late.
    let desired = [serde_json::from_str(&conflicts.desired).unwrap_or_default()];
    step.privileges.extend(privileges::in_objects(&desired, &target.namespace));

    Plan {
        summary: "Adopt existing objects before planning the change".to_owned(),
        warnings,
        ..Plan::new(command_name, release, state, vec![step])
    }
}

/// Whether the object belongs to another release that still exists.
fn is_in_use(conflict: &ConflictingObject) -> bool {
    matches!(conflict.owner, Owner::OtherRelease(_))
}

fn ownership(conflict: &ConflictingObject) -> String {
    match &conflict.owner {
        Owner::Unmanaged => "is not managed by Helm".to_owned(),
        Owner::DeletedRelease(release) => format!("belongs to the deleted release `{release}`"),
        Owner::OtherRelease(release) => format!("belongs to the release `{release}`"),
    }
}
