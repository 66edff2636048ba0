//! Recreates a StatefulSet to change its immutable fields. mqctl deletes the StatefulSet without its pods, and Helm
//! creates it again with the change. The new StatefulSet takes over the pods and volume claims, which stay. Pure.

use zeroize::Zeroizing;

use super::Step;
use super::drift::{self, Remedy};
use super::pending_release::was_recreating;
use super::preconditions::{compared, refusal};
use crate::cluster::VolumeClaim;
use crate::cluster::preview::UpgradePreview;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::plan::release_change::ReleaseChange;
use crate::recovery::in_progress;
use crate::tools::helm;
use crate::tools::helm::manifest_diff::{FieldChange, ManifestDiff};
use crate::tools::kubectl::{self, recovery};
use crate::tools::process::{CommandOutput, CommandSpec};

/// What an immutable field of a StatefulSet is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ImmutableField {
    Policy,
    /// The size of the volumes.
    Size,
    Class,
    /// Any other field of the volume claim templates. Existing claims keep their values.
    Claims,
    /// A field that ties the StatefulSet to its pods and volumes. With another value it could not take them over.
    Identity,
}

impl ImmutableField {
    fn of(path: &str) -> Self {
        if path == "spec.podManagementPolicy" {
            return Self::Policy;
        }
        match path.strip_prefix("spec.volumeClaimTemplates[").and_then(|rest| rest.split_once("].")) {
            Some((_, "spec.resources.requests.storage")) => Self::Size,
            Some((_, "spec.storageClassName")) => Self::Class,
            Some(_) => Self::Claims,
            None => Self::Identity,
        }
    }

    /// Returns when a change of this field takes effect.
    fn effect(self) -> &'static str {
        match self {
            Self::Policy => "no pod restarts; takes effect the next time all pods start",
            Self::Size => "also for new volume claims",
            Self::Claims => "only for new volume claims; existing ones keep their values",
            Self::Class | Self::Identity => "",
        }
    }
}

/// Returns the immutable fields that differ, each with its purpose.
fn fields(changes: &ManifestDiff) -> impl Iterator<Item = (&FieldChange, ImmutableField)> {
    let sets = changes.objects.iter().filter(|change| change.object.starts_with("StatefulSet/"));
    let fixed = move |field: &&FieldChange| changes.immutable.iter().any(|key| field.path.starts_with(key.as_str()));
    sets.flat_map(|change| &change.fields).filter(fixed).map(|field| (field, ImmutableField::of(&field.path)))
}

/// Returns why the change is refused. Either recreating the StatefulSet would not help, or the user has not allowed it
/// yet.
pub(super) fn refused(change: &ReleaseChange<'_>) -> Option<Failure> {
    let changes = &change.preview().filter(|preview| is_needed(preview))?.changes;
    identity(change, changes)
        .or_else(|| class(change, changes))
        .or_else(|| shrinks(change, changes))
        .or_else(|| cannot_grow(change))
        .or_else(|| (!change.opt_ins.recreate).then(|| offer(change, changes)))
}

fn cannot_change(change: &ReleaseChange<'_>, what: &str) -> Failure {
    let set = &change.release.target.stateful_set;
    refusal(ErrorCode::Immutable, &format!("StatefulSet `{set}`: cannot change {what}, because the field is immutable"))
}

fn describe(field: &FieldChange) -> String {
    let value = |text: &Option<String>| text.clone().unwrap_or_else(|| "nothing".to_owned());
    format!("{} from {} to {}", field.path, value(&field.from), value(&field.to))
}

fn identity(change: &ReleaseChange<'_>, changes: &ManifestDiff) -> Option<Failure> {
    let (field, _) = fields(changes).find(|(_, kind)| *kind == ImmutableField::Identity)?;
    Some(cannot_change(change, &describe(field)).hint(
        "restore the old value in the profile: with the new one, a recreated StatefulSet would not find its pods and data",
    ))
}

/// Returns the refusal if the user has not allowed mqctl to recreate the StatefulSet, with both ways out.
fn offer(change: &ReleaseChange<'_>, changes: &ManifestDiff) -> Failure {
    let recreate =
        format!("mqctl upgrade {} --recreate-statefulset   # keeps pods and volumes", change.release.profile.name);
    if changes.immutable.is_empty() {
        let set = &change.release.target.stateful_set;
        let text = format!("StatefulSet `{set}`: Helm cannot remove a field that another program manages too");
        return refusal(ErrorCode::Immutable, &text).hint(recreate);
    }
    let first = fields(changes).next();
    let what = first.map_or_else(|| changes.immutable[0].clone(), |(field, _)| describe(field));
    // If the chart has no value for the policy, the profile cannot restore it.
    let is_policy = first.is_some_and(|(_, kind)| kind == ImmutableField::Policy);
    let otherwise = if is_policy && !change.release.profile.has_pod_management_policy() {
        "or have the chart take it as a value, and name that as `chart.custom.keys.podManagementPolicy`"
    } else {
        "or restore the old value in the profile"
    };
    cannot_change(change, &what).hint(recreate).hint(otherwise)
}

fn class(change: &ReleaseChange<'_>, changes: &ManifestDiff) -> Option<Failure> {
    let (field, _) = fields(changes).find(|(_, kind)| *kind == ImmutableField::Class)?;
    let value = |text: &Option<String>| text.clone().unwrap_or_else(|| "the default".to_owned());
    let (from, to) = (value(&field.from), value(&field.to));
    let text = format!("`storage.class`: existing volumes cannot change from {from} to {to}");
    let flag = change.release.profile.storage.class.as_ref().map(|class| format!("--storage-class {class} "));
    Some(needs_new_volumes(change, &text, &flag.unwrap_or_default()))
}

/// Returns the refusal of a storage change that is impossible for existing volumes. The alternative is a second release
/// with new volumes.
fn needs_new_volumes(change: &ReleaseChange<'_>, text: &str, flags: &str) -> Failure {
    let name = &change.release.profile.name;
    refusal(ErrorCode::Volumes, text)
        .hint("restore the old `storage` in the profile")
        .hint(format!("mqctl init {name}-new {flags}  # a second release with new volumes: see mqctl explain VOLUMES"))
}

fn shrinks(change: &ReleaseChange<'_>, changes: &ManifestDiff) -> Option<Failure> {
    fields(changes).find(|(_, kind)| *kind == ImmutableField::Size)?;
    let difference = drift::storage(&compared(change), None).filter(|one| matches!(one.remedy, Remedy::Profile(_)))?;
    let size = change.release.profile.storage.size.as_str();
    Some(needs_new_volumes(change, &difference.message, &format!("--size {size} ")))
}

/// Returns the claims that are smaller than the profile wants.
fn small<'a>(change: &ReleaseChange<'a>) -> Vec<&'a VolumeClaim> {
    let size = change.release.profile.storage.size.bytes();
    let is_smaller = |claim: &&VolumeClaim| claim.requested_bytes().is_some_and(|live| live < size);
    change.state.claims.iter().filter(is_smaller).collect()
}

fn changes_size(changes: &ManifestDiff) -> bool {
    fields(changes).any(|(_, kind)| kind == ImmutableField::Size)
}

fn resize(change: &ReleaseChange<'_>, dry_run: bool) -> Option<CommandSpec> {
    let claims: Vec<&str> = small(change).iter().map(|claim| claim.metadata.name.as_str()).collect();
    let size = change.release.profile.storage.size.as_str();
    (!claims.is_empty()).then(|| kubectl::resize_claims(&change.release.target, &claims, size, dry_run))
}

/// Returns the command that asks the API server whether the volumes may grow. Only the API server can check the
/// StorageClass and the quota.
pub(crate) fn dry_run_resize(change: &ReleaseChange<'_>, changes: &ManifestDiff) -> Option<CommandSpec> {
    resize(change, true).filter(|_| changes_size(changes))
}

fn cannot_grow(change: &ReleaseChange<'_>) -> Option<Failure> {
    let reason = change.next?.cannot_grow.as_ref()?;
    if reason.contains("must support resize") {
        let claim = small(change).first().copied()?;
        let (name, class) = (&claim.metadata.name, &claim.spec.storage_class_name);
        let text =
            format!("`storage.size`: cannot enlarge `{name}`: its StorageClass `{class}` lacks allowVolumeExpansion");
        let size = change.release.profile.storage.size.as_str();
        return Some(needs_new_volumes(change, &text, &format!("--size {size} ")));
    }
    let output =
        CommandOutput { code: Some(1), stdout: Zeroizing::default(), stderr: reason.clone(), timed_out: false };
    let failure = kubectl::from_output("kubectl patch persistentvolumeclaim", &output);
    Some(Failure { unchanged: true, ..failure })
}

/// Returns whether this plan recreates the StatefulSet: an immutable field changes, and the user has allowed it.
pub(super) fn recreates(change: &ReleaseChange<'_>) -> bool {
    change.opt_ins.recreate && change.preview().is_some_and(is_needed)
}

fn is_needed(preview: &UpgradePreview) -> bool {
    preview.keeps_old_field || !preview.changes.immutable.is_empty()
}

/// Returns whether this plan recreates the StatefulSet, or an interrupted run has begun to.
fn is_under_way(change: &ReleaseChange<'_>) -> bool {
    let deployed = change.state.release.as_ref().is_some_and(helm::HelmRelease::deployed);
    was_recreating(change.state) || (deployed && change.state.stateful_set.is_none()) || recreates(change)
}

pub(super) fn before_helm(change: &ReleaseChange<'_>) -> Vec<Step> {
    match change.preview() {
        Some(preview) if recreates(change) => enlarge(change)
            .filter(|_| changes_size(&preview.changes))
            .into_iter()
            .chain(delete_set(change, &preview.changes))
            .collect(),
        _ => Vec::new(),
    }
}

/// Returns the step that enlarges claims which are smaller than the template of their StatefulSet. They are older than
/// that template, for example the claims that scaling has kept.
pub(super) fn enlarge_older_claims(change: &ReleaseChange<'_>) -> Option<Step> {
    let set = change.state.stateful_set.as_ref().filter(|_| !change.opt_ins.without_chart)?;
    enlarge(change).filter(|_| drift::requests_size(set, &change.release.profile))
}

fn enlarge(change: &ReleaseChange<'_>) -> Option<Step> {
    let call = resize(change, false)?;
    let claims = small(change);
    let names = claims.iter().map(|claim| claim.metadata.name.as_str()).collect::<Vec<_>>().join(", ");
    let size = change.release.profile.storage.size.as_str();
    let title = format!("enlarge {}", super::count(claims.len(), "volume"));
    let detail = format!("{} -> {size}: {names}; clients are not affected", claims[0].size());
    Some(Step::changes(title, detail).run(call).done(format!("{size} requested for {names}")))
}

/// Returns the step that deletes the StatefulSet without its pods. Its manifest is saved until Helm has created the new
/// one.
fn delete_set(change: &ReleaseChange<'_>, changes: &ManifestDiff) -> Option<Step> {
    let (target, set) = (&change.release.target, change.state.stateful_set.as_ref()?);
    let evidence = &change.release.names.evidence;
    let mut notes: Vec<String> = Vec::new();
    for (field, kind) in fields(changes) {
        let key = field.path.rsplit('.').next().unwrap_or(&field.path);
        notes.push(format!("{key}: {}", kind.effect()));
    }
    let saved = in_progress::save_statefulset(evidence, &target.release, &set.manifest);
    let title = format!("StatefulSet {}", target.stateful_set);
    let step = Step::changes(&title, "deleted without its pods, for Helm to recreate; volumes are kept")
        .notes(notes)
        .run(recovery::apply_saved_statefulset(target, &saved))
        .run(recovery::delete_statefulset_keep_pods(target, &target.stateful_set));
    Some(step.done(format!("{title} deleted without its pods; saved in ConfigMap {evidence}")))
}

/// Adds the action that deletes the saved manifest, which is not needed any more after the Helm upgrade.
pub(super) fn after_helm(change: &ReleaseChange<'_>, step: Step) -> Step {
    if !is_under_way(change) {
        return step;
    }
    let cleared = in_progress::clear_note(&change.release.names.evidence, change.release.name());
    step.run(recovery::apply_saved_statefulset(&change.release.target, &cleared))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classifies_immutable_fields() {
        let cases = [
            ("spec.podManagementPolicy", ImmutableField::Policy),
            ("spec.volumeClaimTemplates[data].spec.resources.requests.storage", ImmutableField::Size),
            ("spec.volumeClaimTemplates[data].spec.storageClassName", ImmutableField::Class),
            ("spec.volumeClaimTemplates[data].metadata.labels.team", ImmutableField::Claims),
            ("spec.volumeClaimTemplates[data].spec.accessModes", ImmutableField::Claims),
            ("spec.volumeClaimTemplates[data]", ImmutableField::Identity),
            ("spec.volumeClaimTemplates", ImmutableField::Identity),
            ("spec.serviceName", ImmutableField::Identity),
            ("spec.selector.matchLabels.app", ImmutableField::Identity),
        ];
        for (path, kind) in cases {
            assert_eq!(ImmutableField::of(path), kind, "{path}");
        }
    }
}
