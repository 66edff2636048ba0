//! Recreates a StatefulSet to change its immutable fields. mqctl deletes the StatefulSet but
//! orphans its pods, and Helm recreates it with the change. The new StatefulSet adopts the existing
//! pods and volume claims.

use crate::diagnosis::forecast::data_in_pods::DataInPods;
use crate::diagnosis::forecast::drift;
use crate::engine::{Step, Verb};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::helm::HelmRelease;
use crate::helm::manifest_diff::{FieldChange, ManifestDiff};
use crate::kube::api::{ApiError, Checked, Denier};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::tools::Tools;
use crate::live::preview::UpgradePreview;
use crate::live::refusals::refusal;
use crate::live::state::VolumeClaim;
use crate::operations::brokers::statefulset;
use crate::operations::deploy::next_revision::NextRevision;
use crate::operations::deploy::release_change::ReleaseChange;
use crate::operations::deploy::request::ChangeRequest;
use crate::operations::pending_release::was_recreating;
use crate::profile::Release;
use crate::system::parallel;
use crate::text::mqctl;
use crate::text::plurals;

/// The kinds of immutable StatefulSet fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ImmutableField {
    Policy,
    /// The volume size.
    Size,
    Class,
    /// Any other field of the volume claim templates. Existing claims keep their values.
    Claims,
    /// A field that ties the StatefulSet to its pods and volumes. With a different value, it
    /// couldn't adopt them.
    Identity,
}

impl ImmutableField {
    fn from_path(path: &str) -> Self {
        if path == "spec.podManagementPolicy" {
            return Self::Policy;
        }

        let template = path.strip_prefix("spec.volumeClaimTemplates[");
        match template.and_then(|rest| rest.split_once("].")) {
            Some((_, "spec.resources.requests.storage")) => Self::Size,
            Some((_, "spec.storageClassName")) => Self::Class,
            Some(_) => Self::Claims,
            None => Self::Identity,
        }
    }

    /// When a change to this field takes effect.
    fn effect(self) -> &'static str {
        match self {
            Self::Policy => {
                "takes effect the next time all pods start, and doesn't restart any now"
            }
            Self::Size | Self::Class => "also applies to new volume claims",
            Self::Claims => "only applies to new volume claims; existing ones keep their values",
            Self::Identity => "",
        }
    }

    /// The first change to a field of this kind.
    fn find_in(self, changes: &ManifestDiff) -> Option<&FieldChange> {
        immutable_changes(changes).find(|field| Self::from_path(&field.path) == self)
    }
}

fn immutable_changes(changes: &ManifestDiff) -> impl Iterator<Item = &FieldChange> {
    changes
        .objects
        .iter()
        .filter(|change| change.kind == "StatefulSet")
        .flat_map(|change| &change.fields)
        .filter(|field| changes.immutable.iter().any(|path| field.path.starts_with(path.as_str())))
}

/// Whether this plan recreates the StatefulSet: an immutable field changes, and the user has
/// allowed it.
pub(crate) fn recreates(request: &ChangeRequest<'_>, next: &NextRevision) -> bool {
    next.preview.as_ref().is_some_and(|preview| {
        is_needed(preview) && (request.opt_ins.recreate || is_only_storage(&preview.changes))
    })
}

/// Changing `storage` is routine, so it doesn't need a flag.
fn is_only_storage(changes: &ManifestDiff) -> bool {
    let is_storage = |field: &FieldChange| {
        matches!(
            ImmutableField::from_path(&field.path),
            ImmutableField::Size | ImmutableField::Class
        )
    };
    immutable_changes(changes).next().is_some() && immutable_changes(changes).all(is_storage)
}

/// Whether the volume size is the only reason to recreate the StatefulSet.
pub(crate) fn is_only_for_size(change: &ReleaseChange<'_>) -> bool {
    change.preview().is_some_and(|preview| {
        is_only_storage(&preview.changes)
            && ImmutableField::Class.find_in(&preview.changes).is_none()
            && !preview.keeps_old_field
    })
}

pub(crate) fn grow_volumes(change: &ReleaseChange<'_>) -> Option<Step> {
    ImmutableField::Size.find_in(&change.preview()?.changes)?;
    enlarge_claims(change)
}

fn is_needed(preview: &UpgradePreview) -> bool {
    preview.keeps_old_field || !preview.changes.immutable.is_empty()
}

pub(crate) fn before_helm(change: &ReleaseChange<'_>) -> Vec<Step> {
    let Some(preview) = change.preview() else { return Vec::new() };
    if !change.transition.recreates_set {
        return Vec::new();
    }

    let mut steps = Vec::new();
    if !change.transition.follows_settings {
        steps.extend(grow_volumes(change));
    }
    steps.extend(delete_set(change, &preview.changes));
    steps
}

/// Makes the Helm step also delete the saved manifest, which is no longer needed at that point.
pub(crate) fn after_helm(change: &ReleaseChange<'_>, step: Step) -> Step {
    let state = change.state;
    let is_deployed = state.release.get().is_some_and(HelmRelease::deployed);
    let was_interrupted = was_recreating(state) || (is_deployed && state.stateful_set.is_none());
    if !was_interrupted && !change.transition.recreates_set {
        return step;
    }

    statefulset::drop_saved_copy(state, step)
}

/// Deletes the StatefulSet without its pods. Its manifest is saved until Helm has created the new
/// one.
fn delete_set(change: &ReleaseChange<'_>, changes: &ManifestDiff) -> Option<Step> {
    let Release { target, .. } = change.release;
    change.state.stateful_set.as_ref()?;

    let object = format!("StatefulSet {}", target.stateful_set);
    let notes = immutable_changes(changes).map(|field| {
        let key = field.path.rsplit('.').next().unwrap_or(&field.path);
        format!("{key}: {}", ImmutableField::from_path(&field.path).effect())
    });
    let step =
        Step::changes(Verb::DELETE, &object, "Helm will recreate it; pods and volumes are kept")
            .notes(notes)
            .done(format!("Deleted {object}, but kept its pods"));
    Some(statefulset::save_latest_and_remove(change.state, step))
}

/// Expands claims that are smaller than their StatefulSet's template because they predate it, such
/// as claims kept after a scale-down.
pub(crate) fn enlarge_older_claims(change: &ReleaseChange<'_>) -> Option<Step> {
    let set = change.state.stateful_set.as_ref()?;
    if change.opt_ins.without_chart || !drift::requests_size(set, &change.release.profile) {
        return None;
    }
    enlarge_claims(change)
}

fn enlarge_claims(change: &ReleaseChange<'_>) -> Option<Step> {
    let claims = too_small_claims(change);
    let old_size = claims.first()?.size();
    let size = change.release.profile.storage.size.as_str();
    let names: Vec<&str> = claims.iter().map(|claim| claim.metadata.name.as_str()).collect();
    let list = names.join(", ");

    let object = plurals::count(claims.len(), "volume");
    let detail = format!("{old_size} -> {size}: {list}; clients are not affected");
    let step = Step::changes(Verb::EXPAND, object, detail)
        .run(kubectl::resize_claims(&change.release.target, &names, size))
        .done(format!("Requested {size} for {list}"));
    Some(step)
}

/// The API server's error if the volumes have to grow but cannot. Only it can check the StorageClass
/// and the quota. The StatefulSet is deleted for this, so an unchecked claim counts too.
pub(crate) fn fetch_resize_error(
    tools: &Tools,
    request: &ChangeRequest<'_>,
    changes: &ManifestDiff,
) -> Option<ApiError> {
    ImmutableField::Size.find_in(changes)?;
    let patch = kubectl::resize_patch(request.release.profile.storage.size.as_str());

    let results = parallel::map(&too_small_claims(request), usize::MAX, |claim| {
        let claim = Kind::PersistentVolumeClaim.named(&claim.metadata.name);
        tools.api(&request.release.target).dry_run_patch(&claim.to_string(), &patch)
    });
    results.into_iter().find_map(|checked| match checked {
        Checked::Accepted(_) => None,
        Checked::Rejected(error) | Checked::Unchecked(error) => Some(error),
    })
}

fn too_small_claims<'a>(request: &ChangeRequest<'a>) -> Vec<&'a VolumeClaim> {
    let desired = request.release.profile.storage.size.bytes();

    // Only a bound claim can grow, and a given-up broker's must not block the survivors'.
    let is_beyond_help = |claim: &VolumeClaim| {
        request.release.target.is_given_up_claim(&claim.metadata.name)
            && matches!(claim.status.phase.as_str(), "Pending" | "Lost")
    };
    let claims = request.state.claims.iter().filter(|claim| !is_beyond_help(claim));
    claims.filter(|claim| claim.requested_bytes().is_some_and(|live| live < desired)).collect()
}

/// Why the change is refused. Either recreating the StatefulSet would not help, or the user has not
/// allowed it yet.
pub(crate) fn refused(change: &ReleaseChange<'_>) -> Option<Failure> {
    let changes = &change.preview().filter(|preview| is_needed(preview))?.changes;

    let impossible = first_volumes(change, changes)
        .or_else(|| other_identity(change, changes))
        .or_else(|| other_volumes(change, changes))
        .or_else(|| cannot_grow(change));
    if impossible.is_some() || change.transition.recreates_set {
        return impossible;
    }
    Some(not_allowed(change, changes))
}

/// Kubernetes can't add a volume to a pod, and a new pod would start empty.
fn first_volumes(change: &ReleaseChange<'_>, changes: &ManifestDiff) -> Option<Failure> {
    let ChangeRequest { release, state, .. } = *change.request;
    let DataInPods { code, reason, .. } = DataInPods::by_template(state, release)?;
    let field = ImmutableField::Identity.find_in(changes)?;
    let adds_claim = field.path.starts_with("spec.volumeClaimTemplates") && field.from.is_none();
    if code != ErrorCode::Ephemeral || !adds_claim {
        return None;
    }

    let name = &release.profile.name;

    let migrate = release.profile.side_by_side();
    let rebuild = mqctl!["rebuild", name];

    let message =
        format!("`{}` {reason}, and would lose it if an upgrade added volumes", release.name());
    let failure = refusal(code, &message)
        .hint(migrate.comment("moves the messages to a new release with volumes"))
        .hint(rebuild.comment("adds volumes and keeps queues and users, but loses the messages"));
    Some(failure)
}

fn other_identity(change: &ReleaseChange<'_>, changes: &ManifestDiff) -> Option<Failure> {
    let field = ImmutableField::Identity.find_in(changes)?;
    Some(cannot_change(change, &describe(field)).hint(
        "restore the old value in the profile: \
         with the new one, a recreated StatefulSet would not find its pods and data",
    ))
}

/// The volumes have to be moved before the template changes.
fn other_volumes(change: &ReleaseChange<'_>, changes: &ManifestDiff) -> Option<Failure> {
    let input = change.drift_input();
    let set = change.state.stateful_set.as_ref();
    let desired = Some(change.release.profile.storage.size.bytes());
    let shrinks = ImmutableField::Size.find_in(changes).is_some()
        && change.state.claims.iter().any(|claim| claim.requested_bytes() > desired);

    let difference = if shrinks {
        drift::storage(&input, set)?
    } else {
        ImmutableField::Class.find_in(changes)?;
        drift::storage_class(&input, set)?
    };
    Some(refusal(ErrorCode::Volumes, &difference.message).hint(difference.remedy.text()))
}

fn cannot_grow(change: &ReleaseChange<'_>) -> Option<Failure> {
    let error = change.next.cannot_grow.as_ref()?;

    if error.is_denied_by(&Denier::FixedSize) {
        let claim = *too_small_claims(change).first()?;
        let message = format!(
            "`storage.size`: cannot expand `{}`: its StorageClass `{}` does not set \
             `allowVolumeExpansion`",
            claim.metadata.name, claim.spec.storage_class_name
        );
        let failure =
            refusal(ErrorCode::Volumes, &message).hint("restore the old `storage` in the profile");
        if change.release.profile.uses_operator() {
            return Some(failure);
        }
        return Some(
            failure.hint(
                "or also set a different `storage.class`, and the upgrade will copy the data",
            ),
        );
    }

    // Any other reason, such as a quota, is reported like a failed call.
    let failure = error.failure("kubectl patch persistentvolumeclaim");
    Some(Failure { unchanged: true, ..failure })
}

/// The refusal if the user has not allowed mqctl to recreate the StatefulSet, with both remedies.
fn not_allowed(change: &ReleaseChange<'_>, changes: &ManifestDiff) -> Failure {
    let Release { profile, target, .. } = change.release;
    let recreate =
        mqctl!["upgrade", profile.name, "--recreate-statefulset"].comment("keeps pods and volumes");

    let Some(first_path) = changes.immutable.first() else {
        let message = format!(
            "StatefulSet `{}`: Helm cannot remove a field that is also managed by another tool",
            target.stateful_set
        );
        return refusal(ErrorCode::Immutable, &message).hint(recreate);
    };
    let field = immutable_changes(changes).next();
    let subject = field.map_or_else(|| first_path.clone(), describe);

    cannot_change(change, &subject).hint(recreate).hint("or restore the old value in the profile")
}

fn cannot_change(change: &ReleaseChange<'_>, subject: &str) -> Failure {
    let set = &change.release.target.stateful_set;
    let message =
        format!("StatefulSet `{set}`: cannot change {subject}, because the field is immutable");
    refusal(ErrorCode::Immutable, &message)
}

fn describe(field: &FieldChange) -> String {
    let from = field.from.as_deref().unwrap_or("nothing");
    let to = field.to.as_deref().unwrap_or("nothing");
    format!("{} from {from} to {to}", field.path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classifies_immutable_fields() {
        let cases = [
            ("spec.podManagementPolicy", ImmutableField::Policy),
            (
                "spec.volumeClaimTemplates[data].spec.resources.requests.storage",
                ImmutableField::Size,
            ),
            ("spec.volumeClaimTemplates[data].spec.storageClassName", ImmutableField::Class),
            ("spec.volumeClaimTemplates[data].metadata.labels.team", ImmutableField::Claims),
            ("spec.volumeClaimTemplates[data].spec.accessModes", ImmutableField::Claims),
            ("spec.volumeClaimTemplates[data]", ImmutableField::Identity),
            ("spec.volumeClaimTemplates", ImmutableField::Identity),
            ("spec.serviceName", ImmutableField::Identity),
            ("spec.selector.matchLabels.app", ImmutableField::Identity),
        ];
        for (path, kind) in cases {
            assert_eq!(ImmutableField::from_path(path), kind, "{path}");
        }
    }
}
