//! Describes what a new revision changes in the objects. Pure.

use std::collections::BTreeSet;

use crate::cluster::preview::FieldConflict;
use crate::tools::helm::manifest_diff::{ChangeKind, FieldChange, ManifestDiff, ObjectChange};

/// The number of changed fields that a plan prints for one object. The JSON output contains all of them.
const FIELDS: usize = 12;

const VERSION_LABEL: &str = "app.kubernetes.io/version";

/// `2 objects changed, 1 object created`
pub(super) fn count(changes: &ManifestDiff) -> String {
    let mut parts = Vec::new();
    for (what, word) in
        [(ChangeKind::Changed, "changed"), (ChangeKind::Created, "created"), (ChangeKind::Removed, "removed")]
    {
        let count = changes.objects.iter().filter(|change| change.what == what).count();
        if count > 0 {
            parts.push(format!("{} {word}", super::count(count, "object")));
        }
    }
    if parts.is_empty() { "no object changes".to_owned() } else { parts.join(", ") }
}

/// Returns the differences as lines of text. The version label changes on every object, so it is listed only once.
pub(super) fn notes(changes: &ManifestDiff) -> Vec<String> {
    let mut lines = Vec::new();
    let mut labels = BTreeSet::new();
    for object in &changes.objects {
        let (versions, fields): (Vec<_>, Vec<_>) = object.fields.iter().cloned().partition(is_version_label);
        if versions.is_empty() || !fields.is_empty() {
            lines.extend(of_object(&ObjectChange { fields, ..object.clone() }));
        }
        for field in versions {
            labels.insert(of_field(&FieldChange { path: format!("~ labels {VERSION_LABEL}"), ..field }));
        }
    }
    lines.extend(labels);
    lines
}

pub(super) fn is_version_label(field: &FieldChange) -> bool {
    field.path.strip_suffix(VERSION_LABEL).is_some_and(|path| path.ends_with("metadata.labels."))
}

pub(super) fn of_object(change: &ObjectChange) -> Vec<String> {
    match change.what {
        ChangeKind::Created => vec![format!("+ {}", change.object)],
        ChangeKind::Removed => vec![format!("- {}", change.object)],
        ChangeKind::Changed => {
            let mut lines = vec![format!("~ {}", change.object)];
            lines.extend(change.fields.iter().take(FIELDS).map(|field| format!("    {}", of_field(field))));
            let more = change.fields.len().saturating_sub(FIELDS);
            if more > 0 {
                lines.push(format!("    and {more} more (-o json shows all)"));
            }
            lines
        }
    }
}

fn of_field(field: &FieldChange) -> String {
    let path = &field.path;
    match (&field.from, &field.to) {
        (Some(from), Some(to)) => format!("{path}: {from} -> {to}"),
        (None, Some(to)) => format!("{path}: + {to}"),
        (Some(from), None) => format!("{path}: - {from}"),
        (None, None) => path.clone(),
    }
}

/// Returns a line for each field that was changed outside Helm, with the field manager that changed it.
pub(super) fn foreign(fields: &[FieldConflict]) -> Vec<String> {
    fields.iter().map(|f| format!("{}  (changed by {})", f.field, f.manager)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "kind: ConfigMap\nmetadata: {name: q}\ndata:\n  a.conf: |\n    x = 1\n    ldap.password = old\n---\nkind: StatefulSet\nmetadata: {name: q, annotations: {mqctl/values: one}}\nspec:\n  replicas: 3\n  serviceName: q\n  template: {spec: {containers: [{name: b, env: [{name: MY_TOKEN, value: t}]}, {name: a, image: x:1}]}}\n---\nkind: Service\nmetadata: {name: gone}\n";

    fn lines(new: &str) -> Vec<String> {
        notes(&ManifestDiff::between(OLD, new))
    }

    #[test]
    fn ignores_the_values_digest() {
        let new = OLD.replace("mqctl/values: one", "mqctl/values: two");
        assert_eq!(
            ManifestDiff::between(OLD, &new),
            ManifestDiff::default(),
            "the changes behind the digest are shown themselves"
        );
    }

    #[test]
    fn shows_fields_lines_and_objects_and_masks_secrets() {
        let new = OLD.replace("x = 1", "x = 2").replace("= old", "= new").replace("replicas: 3", "replicas: 5");
        let new = new.replace("x:1", "x:2").replace("value: t", "value: u").replace("Service", "ServiceAccount");
        assert_eq!(
            lines(&new),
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
        let changes = ManifestDiff::between(OLD, &new);
        assert!(changes.restarts_pods && changes.immutable.is_empty());
        assert_eq!(count(&changes), "2 objects changed, 1 object created, 1 object removed");
    }

    #[test]
    fn ignores_defaults_of_the_api_server() {
        let old = "kind: StatefulSet\nmetadata: {name: q}\nspec: {volumeClaimTemplates: [{metadata: {name: d}}]}\n";
        let new =
            old.replace("{metadata: {name: d}", "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: d}");
        assert_eq!(ManifestDiff::between(old, &new), ManifestDiff::default());
    }

    #[test]
    fn masks_secret_objects() {
        let secret = |data: &str| format!("kind: Secret\nmetadata: {{name: s}}\ndata: {{x: {data}}}\n");
        let changes = ManifestDiff::between(&secret("b2xk"), &secret("bmV3"));
        assert_eq!(notes(&changes), ["~ Secret/s", "    data.x: (masked) -> (masked)"]);
    }

    #[test]
    fn names_immutable_fields() {
        let new = OLD.replace("serviceName: q", "serviceName: r\n  volumeClaimTemplates: [{name: d}]");
        let changes = ManifestDiff::between(OLD, &new);
        assert_eq!(changes.immutable, ["spec.serviceName", "spec.volumeClaimTemplates"]);
        assert!(!changes.restarts_pods);
    }
}
