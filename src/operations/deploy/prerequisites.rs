//! What has to happen before a change can be planned: moving volumes, adopting existing objects and
//! clearing a pending revision.

use anyhow::Result;
use serde_json::Value;

use super::change_preview::{self, ChangePreview};
use super::next_revision::NextRevision;
use super::phases::DeployPlan;
use super::request::ChangeRequest;
use super::steps::adopt_objects;
use super::survivors;
use crate::context::Context;
use crate::engine::deploy::gate;
use crate::engine::{Plan, Step, Verb, kept_secrets};
use crate::error::Failure;
use crate::helm;
use crate::helm::manifest_diff::ManifestDiff;
use crate::helm::manifest_diff::{ChangeKind, object_name};
use crate::live::Live;
use crate::live::data_location::ExistingData;
use crate::live::ownership;
use crate::live::refusals::deployed_from_git;
use crate::live::rendered::RenderedRelease;
use crate::live::state::{ClusterState, Existence};
use crate::operations::backup::move_volumes;
use crate::operations::{pending_release, rollback};
use crate::profile::Release;
use crate::system::secret::SecretStore;
use crate::text::Text;

/// The result of planning a change.
pub(crate) enum PlannedChange {
    /// This plan has to run before the change can be planned.
    Prerequisite(Box<Plan>),
    Change(Box<DeployPlan>),
}

/// Plans to move the volumes if the profile calls for others. The change itself is planned too, as
/// if they had moved, so that they aren't moved for an upgrade that mqctl would then refuse. If that
/// change has a prerequisite of its own, it comes first.
pub(super) fn volume_move(
    context: &Context,
    release: &Release,
    state: &mut Live,
    secrets: &SecretStore,
    plan_change: impl Fn(&Live) -> Result<PlannedChange>,
) -> Result<Option<Plan>> {
    survivors::require_same_volumes(release, state)?;
    let Some(mut plan) = move_volumes::plan(context, release, state)? else { return Ok(None) };

    move_volumes::assume_moved(&release.profile, state);
    let mut change = match plan_change(state)? {
        PlannedChange::Prerequisite(other) => return Ok(Some(*other)),
        PlannedChange::Change(change) => change.to_plan(),
    };
    change.require_permissions()?;
    gate::check_all(context, &mut change, secrets)?;

    let (storage, rest): (Vec<_>, Vec<_>) =
        change.notes.profile_changes.into_iter().partition(|it| it.field.starts_with("storage."));
    plan.notes.profile_changes = storage;
    if !rest.is_empty() {
        let fields = Text::join(rest.iter().map(|it| &it.field), ", ");
        plan.notes.explanations.push(("Afterward", format!("A second plan will change {fields}")));
    }
    Ok(Some(plan))
}

/// Plans to adopt existing objects that Helm would refuse to import. A first install checks all of
/// the chart's objects, and an upgrade checks only the new ones.
///
/// # Errors
/// There are such objects, and mqctl is unable or not allowed to adopt them.
pub(super) fn adoption(
    context: &Context,
    request: &ChangeRequest<'_>,
    preview: &Result<ChangePreview>,
) -> Result<Option<Plan>> {
    let ChangeRequest { release, state, .. } = *request;
    let objects = match preview {
        Ok(preview) => new_objects(state, preview),
        Err(error) if helm::is_about_ownership(error) => {
            // Without the objects, Helm's own error says the most.
            let Ok(objects) = change_preview::render_offline(context, request)? else {
                return Ok(None);
            };
            objects
        }
        Err(_) => return Ok(None),
    };

    survivors::require_hold_not_among(release, &objects)?;

    let has_brokers = state.release.is_missing()
        && state.stateful_set.is_some()
        && !request.opt_ins.replaces_release;
    let conflicts =
        ownership::fetch_conflicts(&context.tools, &release.target, &objects, has_brokers)?;
    let command_name = request.operation.command_name();
    match adopt_objects::refusal(&release.profile, command_name, &conflicts) {
        None => Ok(None),
        Some(_) if request.opt_ins.adopt && adopt_objects::can_adopt(&conflicts) => {
            Ok(Some(if has_brokers {
                require_same_data(request, &conflicts.current, &objects)?;
                let upgrade = ManifestDiff::between_objects(conflicts.current.clone(), objects);
                adopt_objects::plan_for_brokers(context, request, &conflicts, upgrade)?
            } else {
                adopt_objects::plan(release, state, command_name, &conflicts)
            }))
        }
        Some(refusal) if request.opt_ins.adopt => Err(refusal.into()),
        Some(refusal) => {
            Err(deployed_from_git(state, &release.profile.name).unwrap_or(refusal).into())
        }
    }
}

/// The upgrade would refuse this too, but by then the objects would belong to Helm, and `init` could
/// no longer start over.
fn require_same_data(
    request: &ChangeRequest<'_>,
    current: &[Value],
    next: &[Value],
) -> Result<(), Failure> {
    let ChangeRequest { release, state, .. } = *request;
    let [current, next] = [current, next].map(|objects| RenderedRelease::new(objects.to_vec()));
    let Some(separation) = ExistingData::of(release, state).separation(release, &current?, &next?)
    else {
        return Ok(());
    };

    let mut failure = separation.refusal(release);
    failure.hints.clear();
    Err(failure
        .hint("run `mqctl init` again with --replace, and with all the values that they have")
        .hint(&adopt_objects::side_by_side(&release.profile)))
}

/// The objects that the change creates, and that might already exist.
fn new_objects(state: &ClusterState, preview: &ChangePreview) -> Vec<Value> {
    let Some(upgrade) = &preview.next.preview else {
        // Without a release, all objects are new. But none can exist in a missing namespace.
        if state.release.is_missing() && state.namespace != Existence::Missing {
            return preview.objects.clone();
        }
        return Vec::new();
    };

    let mut objects = preview.objects.clone();
    objects.retain(|object| {
        let name = object_name(object);
        let mut changes = upgrade.changes.objects.iter();
        changes.any(|change| change.what == ChangeKind::Created && change.object == name)
    });
    objects
}

/// Clears a pending Helm revision during a paused rollout. mqctl needs a preview to pace a change
/// and roll it back, and Helm can't render one while the release is pending.
pub(super) fn pending_revision(
    request: &ChangeRequest<'_>,
    next: &NextRevision,
) -> Result<Option<Plan>> {
    let ChangeRequest { release, state, .. } = *request;
    let Some(good) = rollback::pending(state) else { return Ok(None) };
    if !state.is_rollout_paused() {
        return Ok(None);
    }
    let Some(clear) = pending_release::clear(state, false)? else { return Ok(None) };

    let renewed = good.renewed(state.release.get().and_then(|it| it.revision.parse().ok()));
    let record = Step::changes(Verb::RECORD, "the current revision", "in case of a rollback")
        .record(&release.target, move |journal| journal.last_good = Some(renewed.clone()))
        .internal();

    let mut steps = Vec::from_iter(kept_secrets::keep(&next.secrets_to_keep, &release.target));
    steps.extend([record, clear]);
    Ok(Some(Plan {
        summary: "Clear Helm's unfinished revision, then upgrade in a second plan".to_owned(),
        ..Plan::new(request.operation.command_name(), release, state, steps)
    }))
}
