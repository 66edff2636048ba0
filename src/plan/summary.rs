//! The sentence at the top of a plan that changes a release. Pure.

use super::release_change::ReleaseChange;
use super::{count, object_changes, rollout};
use crate::tools::helm::manifest_diff::FieldChange;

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

/// `image 4.0.5 -> 4.1.8, memory 512Mi -> 1Gi; 3 restarts, about 1m30s`. `None` if no existing object changes.
pub(super) fn summarize(change: &ReleaseChange<'_>) -> Option<String> {
    let diff = &change.preview().filter(|preview| !preview.changes.objects.is_empty())?.changes;
    let mut parts = Vec::new();
    let mut others = Vec::new();
    for object in &diff.objects {
        others.extend(object.fields.is_empty().then_some((&object.object, "")));
        for field in object.fields.iter().filter(|field| !object_changes::is_version_label(field)) {
            match describe(field).filter(|_| object.object.starts_with("StatefulSet/")) {
                Some(part) if parts.contains(&part) => {}
                Some(part) => parts.push(part),
                None => others.push((&object.object, field.path.as_str())),
            }
        }
    }
    // All changed lines of a file count as one change.
    others.dedup();
    if parts.is_empty() {
        parts.push(object_changes::count(diff));
    } else if !others.is_empty() {
        parts.push(count(others.len(), "other change"));
    }
    let mut summary = format!("{}; {}", parts.join(", "), rollout::summarize(change));
    for release in change.later {
        summary += &format!("; then {} with {}", release.profile.image.tag, count(release.names.pods.len(), "restart"));
    }
    Some(summary)
}

fn describe(field: &FieldChange) -> Option<String> {
    let (_, name) = MAIN_FIELDS.iter().find(|(end, _)| field.path.ends_with(end))?;
    let (from, to) = (field.from.as_ref()?, field.to.as_ref()?);
    Some(match (from.rsplit_once(':'), to.rsplit_once(':')) {
        (Some((old_image, old_tag)), Some((image, tag))) if old_image == image => format!("{name} {old_tag} -> {tag}"),
        _ => format!("{name} {from} -> {to}"),
    })
}
