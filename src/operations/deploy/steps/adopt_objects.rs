//! Adopts existing objects that the chart would create and that do not belong to the release yet.

use anyhow::Result;
use serde_json::{Value, json};

use crate::context::Context;
use crate::diagnosis::finding::Fix;
use crate::diagnosis::way_to_profile;
use crate::engine::operator::DisownClaims;
use crate::engine::{Plan, Step, Verb};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::helm::manifest_diff::ManifestDiff;
use crate::helm::privileges;
use crate::helm::record;
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::target::Target;
use crate::live::gitops::{self, GitSync, SyncState};
use crate::live::ownership::{self, ConflictingObject, Conflicts, Owner};
use crate::live::refusals;
use crate::live::state::{ClusterState, helm_records};
use crate::operations::deploy::object_changes;
use crate::operations::deploy::request::ChangeRequest;
use crate::profile::{Profile, Release};
use crate::text::mqctl;
use crate::text::printable::one_line;
use crate::text::{Text, plurals};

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
    if !conflicts.current.is_empty() {
        return Some(failure.hint(&side_by_side(profile)));
    }

    let rename = "set a different `release` in the profile, or `fullnameOverride` under `values`";
    Some(failure.hint(rename))
}

/// The way forward for brokers that can't be adopted.
pub(crate) fn side_by_side(profile: &Profile) -> Fix {
    let name = format!("{}/{}", profile.namespace, profile.names().stateful_set);
    let name = if profile.uses_operator() { name.trim_end_matches("-server") } else { &name };
    way_to_profile::side_by_side(name)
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
    let mut step = Step::changes(Verb::ADOPT, objects, "the chart will overwrite the contents")
        .notes(notes)
        .run(kubectl::reclaim_fields("helm", target, conflicts.desired.clone()));

    // These objects change before Helm runs, so the chart review would come too late.
    let desired = [serde_json::from_str(&conflicts.desired).unwrap_or_default()];
    step.privileges.extend(privileges::in_objects(&desired, &target.namespace));

    Plan {
        summary: "Adopt existing objects before planning the change".to_owned(),
        warnings: conflicts.validation.warnings(),
        ..Plan::new(command_name, release, state, vec![step])
    }
}

/// Plans to make brokers part of a Helm release, exactly as they are. That turns the change itself
/// into an ordinary upgrade, which is previewed, paced and compared like any other.
///
/// # Errors
/// Argo CD or Flux may still deploy the brokers, or mqctl can't write Helm's records.
pub(crate) fn plan_for_brokers(
    context: &Context,
    request: &ChangeRequest<'_>,
    conflicts: &Conflicts,
    upgrade: ManifestDiff,
) -> Result<Plan, Failure> {
    let ChangeRequest { release, state, now, .. } = *request;
    let Release { profile, target, .. } = release;
    if !helm_records::are_in_secrets(context) {
        let message = "mqctl can only adopt brokers if Helm keeps its records in Secrets";
        return Err(refusals::refusal(ErrorCode::Ownership, message).hint("unset HELM_DRIVER"));
    }

    let objects = plurals::count(conflicts.current.len(), "object");
    let mut step = Step::changes(Verb::ADOPT, objects, "as they are, into a new Helm release")
        .notes([Text::join(conflicts.all.iter().map(|it| one_line(&it.object)), ", ")]);

    for GitSync { object, state: sync_state, .. } in &state.git_syncs {
        if *sync_state != SyncState::Unknown {
            let message =
                format!("{object} has to let go of the brokers for good, even if it's paused");
            let stay = mqctl!["install", profile.name, "--without-chart"];
            return Err(refusals::refusal(ErrorCode::GitOps, &message)
                .hint(&way_to_profile::adoption(&profile.name, state))
                .hint(stay.comment("or leave the chart to it")));
        }

        // It may be gone, but it may also be hidden or in another cluster.
        if !context.globals.gitops_paused {
            let message = format!("mqctl can't tell whether {object} has let go of the brokers");
            return Err(refusals::refusal(ErrorCode::GitOps, &message)
                .hint(&way_to_profile::adoption(&profile.name, state)));
        }
    }

    // Helm could delete the RabbitmqCluster from now on. The record comes next, because with only
    // the labels, a later install would skip all the checks of an upgrade.
    if state.has_rabbitmq_cluster() {
        step = step.action(DisownClaims);
    }
    let chart = profile.chart_name_and_version();
    let record = record::first_revision(target, chart, &conflicts.current, now);
    step = step.run(kubectl::create(target, Kind::Secret, vec![record]));
    for object in &conflicts.current {
        step = step.run(kubectl::hand_to_helm(target, object, &helm_metadata(object, target)));
    }

    step.notes
        .push("A second plan will apply the profile, and restart one broker at a time".into());
    step.notes.extend(changed_fields(upgrade));
    Ok(Plan {
        summary: "Adopt the running brokers, then upgrade them".to_owned(),
        ..Plan::new(request.operation.command_name(), release, state, vec![step])
    })
}

/// The values are left out, because nothing says yet which of the live ones are secret.
fn changed_fields(upgrade: ManifestDiff) -> Vec<Text> {
    let lines = upgrade.objects.into_iter().flat_map(|mut object| {
        for field in &mut object.fields {
            (field.from, field.to) = (None, None);
        }
        object_changes::object_lines(&object)
    });
    lines.collect()
}

/// The patch that adds Helm's marks to an object, and removes those of other tools.
fn helm_metadata(object: &Value, target: &Target) -> Value {
    let mut patch = json!({"metadata": gitops::without_marks()});
    ownership::add_helm_metadata(&mut patch, target);

    // With no other manager left, a later upgrade doesn't take their fields for manual edits.
    let mut metadata = patch["metadata"].take();
    metadata["annotations"]["kubectl.kubernetes.io/last-applied-configuration"] = Value::Null;
    metadata["managedFields"] = json!([{
        "manager": "helm",
        "operation": "Update",
        "apiVersion": object["apiVersion"],
        "fieldsType": "FieldsV1",
        "fieldsV1": {"f:metadata": {"f:labels": {"f:app.kubernetes.io/managed-by": {}}}},
    }]);
    metadata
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
