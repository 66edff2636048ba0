//! Describes how a new revision changes the release's objects.

use std::collections::BTreeSet;

use crate::helm::manifest_diff::{ChangeKind, FieldChange, ManifestDiff, ObjectChange};
use crate::kube::api::FieldConflict;
use crate::text::plurals;
use crate::text::{Style, Text, text};

/// How many changed fields a plan prints per object. The JSON output includes all of them.
const MAX_FIELDS: usize = 12;

const VERSION_LABEL: &str = "app.kubernetes.io/version";

/// `2 objects changed, 1 object created`
pub(super) fn count(changes: &ManifestDiff) -> String {
    let mut parts = Vec::new();
    for (kind, word) in [
        (ChangeKind::Changed, "changed"),
        (ChangeKind::Created, "created"),
        (ChangeKind::Removed, "removed"),
    ] {
        let count = changes.objects.iter().filter(|change| change.what == kind).count();
        if count > 0 {
            parts.push(format!("{} {word}", plurals::count(count, "object")));
        }
    }

    if parts.is_empty() { "no object changes".to_owned() } else { parts.join(", ") }
}

/// The diff lines shown under a step. The version label changes on every object, so it's listed
/// only once.
pub(super) fn notes(changes: &ManifestDiff) -> Vec<Text> {
    let mut lines = Vec::new();
    let mut labels = BTreeSet::new();
    for object in &changes.objects {
        let (versions, fields): (Vec<_>, Vec<_>) =
            object.fields.iter().cloned().partition(is_version_label);
        if versions.is_empty() || !fields.is_empty() {
            lines.extend(object_lines(&ObjectChange { fields, ..object.clone() }));
        }
        for field in versions {
            let label = FieldChange { path: format!("~ labels {VERSION_LABEL}"), ..field };
            labels.insert(field_line(&label).to_string());
        }
    }

    lines.extend(labels.into_iter().map(|label| Style::Changed.text(label)));
    lines
}

pub(super) fn created_or_removed(changes: &ManifestDiff) -> Vec<Text> {
    let objects = changes.objects.iter().filter(|object| object.what != ChangeKind::Changed);
    objects.flat_map(object_lines).collect()
}

fn is_version_label(field: &FieldChange) -> bool {
    field.path.strip_suffix(VERSION_LABEL).is_some_and(|path| path.ends_with("metadata.labels."))
}

/// The object's sign and name, followed by its changed fields.
pub(crate) fn object_lines(change: &ObjectChange) -> Vec<Text> {
    let name = &change.object;
    let mut lines = match change.what {
        ChangeKind::Created => return vec![Style::Added.text(format!("+ {name}"))],
        ChangeKind::Removed => return vec![Style::Removed.text(format!("- {name}"))],
        ChangeKind::Changed => vec![Style::Changed.text(format!("~ {name}"))],
    };

    for field in change.fields.iter().take(MAX_FIELDS) {
        lines.push(text!["    ", field_line(field)]);
    }
    let more = change.fields.len().saturating_sub(MAX_FIELDS);
    if more > 0 {
        lines.push(format!("    and {more} more (use -o json to see them all)").into());
    }
    lines
}

fn field_line(field: &FieldChange) -> Text {
    let path = &field.path;
    match (&field.from, &field.to) {
        (Some(from), Some(to)) => Style::Changed.text(format!("{path}: {from} -> {to}")),
        (None, Some(to)) => Style::Added.text(format!("{path}: + {to}")),
        (Some(from), None) => Style::Removed.text(format!("{path}: - {from}")),
        (None, None) => Style::Changed.text(path),
    }
}

/// A field that was changed outside Helm, with the field manager that changed it.
pub(super) fn conflict_line(conflict: &FieldConflict) -> Text {
    Style::Changed.text(format!("{}  (changed by {})", conflict.field, conflict.manager))
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "\
kind: ConfigMap
metadata: {name: q}
data:
  a.conf: |
    x = 1
    ldap.password = old
---
kind: StatefulSet
metadata: {name: q, annotations: {mqctl/values: one}}
spec:
  replicas: 3
  serviceName: q
  template:
    spec:
      containers: [{name: b, env: [{name: MY_TOKEN, value: t}]}, {name: a, image: x:1}]
---
kind: Service
metadata: {name: gone}
";

    fn lines(changes: &ManifestDiff) -> Vec<String> {
        notes(changes).iter().map(Text::to_string).collect()
    }

    #[test]
    fn ignores_the_values_digest() {
        let new = OLD.replace("mqctl/values: one", "mqctl/values: two");
        assert_eq!(
            ManifestDiff::between(OLD, &new).unwrap(),
            ManifestDiff::default(),
            "the changes behind the digest are listed instead"
        );
    }

    #[test]
    fn shows_fields_lines_and_objects_and_masks_secrets() {
        let new = OLD
            .replace("x = 1", "x = 2")
            .replace("= old", "= new")
            .replace("replicas: 3", "replicas: 5")
            .replace("x:1", "x:2")
            .replace("value: t", "value: u")
            .replace("Service", "ServiceAccount");
        let changes = ManifestDiff::between(OLD, &new).unwrap();

        assert_eq!(
            lines(&changes),
            [
                "~ ConfigMap/q",
                "    data.a.conf: - x = 1",
                "    data.a.conf: - ldap.password = (masked)",
                "    data.a.conf: + x = 2",
                "    data.a.conf: + ldap.password = (masked)",
                "~ StatefulSet/q",
                "    spec.replicas: 3 -> 5",
                "    spec.template.spec.containers[b].env[MY_TOKEN].value: (masked) -> (masked)",
                "    spec.template.spec.containers[a].image: x:1 -> x:2",
                "+ ServiceAccount/gone",
                "- Service/gone",
            ]
        );
        assert!(changes.restarts_pods && changes.immutable.is_empty());
        assert_eq!(count(&changes), "2 objects changed, 1 object created, 1 object removed");
    }

    #[test]
    fn ignores_defaults_of_the_api_server() {
        let old = "\
kind: StatefulSet
metadata: {name: q}
spec: {volumeClaimTemplates: [{metadata: {name: d}}]}
";
        let new = old.replace(
            "{metadata: {name: d}",
            "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: d}",
        );
        assert_eq!(ManifestDiff::between(old, &new).unwrap(), ManifestDiff::default());
    }

    #[test]
    fn masks_secret_objects() {
        let secret =
            |data: &str| format!("kind: Secret\nmetadata: {{name: s}}\ndata: {{x: {data}}}\n");
        let changes = ManifestDiff::between(&secret("b2xk"), &secret("bmV3")).unwrap();
        assert_eq!(lines(&changes), ["~ Secret/s", "    data.x: (masked) -> (masked)"]);
    }

    #[test]
    fn names_immutable_fields() {
        let new =
            OLD.replace("serviceName: q", "serviceName: r\n  volumeClaimTemplates: [{name: d}]");
        let changes = ManifestDiff::between(OLD, &new).unwrap();
        assert_eq!(changes.immutable, ["spec.serviceName", "spec.volumeClaimTemplates"]);
        assert!(!changes.restarts_pods);
    }
}
