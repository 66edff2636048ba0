//! The sentence at the top of a plan that changes a release.

use super::release_change::ReleaseChange;
use super::{object_changes, rollout};
use crate::helm::manifest_diff::{FieldChange, ManifestDiff};
use crate::system::units::count;

/// The fields that the sentence names, by the end of their path.
const MAIN_FIELDS: [(&str, &str); 7] = [
    ("].image", "image"),
    ("spec.replicas", "brokers"),
    (".limits.memory", "memory"),
    (".requests.memory", "memory request"),
    (".limits.cpu", "CPU"),
    (".requests.cpu", "CPU request"),
    (".requests.storage", "volume size"),
];

/// `image 4.0.5 -> 4.1.8, memory 512Mi -> 1Gi; 3 restarts, about 1m30s`. `None` if no existing
/// object changes.
pub(super) fn summarize(change: &ReleaseChange<'_>) -> Option<String> {
    let diff = &change.preview()?.changes;
    if diff.objects.is_empty() {
        return None;
    }

    let mut summary = format!("{}; {}", describe_changes(diff), rollout::summarize(change));
    for release in change.later {
        let restarts = count(release.names.pods.len(), "restart");
        summary += &format!("; then {} with {restarts}", release.profile.image.tag);
    }
    Some(summary)
}

/// Names the main fields of the StatefulSet, and counts all other changes.
fn describe_changes(diff: &ManifestDiff) -> String {
    let mut parts = Vec::new();
    let mut others = Vec::new();
    for object in &diff.objects {
        if object.fields.is_empty() {
            others.push((&object.object, ""));
        }

        let is_stateful_set = object.kind == "StatefulSet";
        for field in object.fields.iter().filter(|field| !object_changes::is_version_label(field)) {
            match describe_main_field(field) {
                Some(part) if is_stateful_set => {
                    if !parts.contains(&part) {
                        parts.push(part);
                    }
                }
                _ => others.push((&object.object, field.path.as_str())),
            }
        }
    }
    if parts.is_empty() {
        return object_changes::count(diff);
    }

    // All changed lines of a file count as one change.
    others.dedup();
    if !others.is_empty() {
        parts.push(count(others.len(), "other change"));
    }
    parts.join(", ")
}

fn describe_main_field(field: &FieldChange) -> Option<String> {
    let (_, name) = MAIN_FIELDS.iter().find(|(end, _)| field.path.ends_with(end))?;
    let from = field.from.as_ref()?;
    let to = field.to.as_ref()?;

    if let Some((old_image, old_tag)) = from.rsplit_once(':')
        && let Some((new_image, new_tag)) = to.rsplit_once(':')
        && old_image == new_image
    {
        return Some(format!("{name} {old_tag} -> {new_tag}"));
    }
    Some(format!("{name} {from} -> {to}"))
}
