//! Tells an edit of the StatefulSet from a field that merely has another manager.

use serde_json::Value;

use super::field_path;
use crate::system::units::is_same_quantity;

/// Whether applying `next` would undo somebody's edit of this field, such as
/// `.spec.template.spec.containers[name="rabbitmq"].image`. A field of another object always counts,
/// because mqctl hasn't read its live value.
pub(super) fn undoes_edit(field: &str, live: &Value, deployed: &Value, next: &Value) -> bool {
    let Some(current) = lookup(live, field) else { return true };
    let has_same_value = |set| lookup(set, field).is_some_and(|it| is_same(field, current, it));
    !has_same_value(deployed) && !has_same_value(next)
}

/// Kubernetes stores a quantity in its shortest form, so `2048Mi` comes back as `2Gi`.
fn is_same(field: &str, one: &Value, other: &Value) -> bool {
    one == other || (field.contains(".resources.") && is_same_quantity(one, other))
}

fn lookup<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    value.pointer(&field_path::to_pointer(value, path)?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const LIMIT: &str = r#".spec.containers[name="rabbitmq"].resources.limits.memory"#;

    fn with_limit(memory: &str) -> Value {
        let broker = json!({"name": "rabbitmq", "resources": {"limits": {"memory": memory}}});
        json!({"spec": {"containers": [{"name": "sidecar"}, broker]}})
    }

    #[test]
    fn an_edit_differs_from_both_revisions() {
        for (live, deployed, next, is_undone) in [
            ("2Gi", "1Gi", "1Gi", true),
            ("2Gi", "1Gi", "3Gi", true),
            ("2Gi", "1Gi", "2048Mi", false),
            ("2Gi", "2048Mi", "3Gi", false),
        ] {
            let [live, deployed, next] = [live, deployed, next].map(with_limit);
            assert_eq!(undoes_edit(LIMIT, &live, &deployed, &next), is_undone, "{live} {next}");
        }
    }

    #[test]
    fn finds_keys_that_contain_dots() {
        let labels = json!({"labels": {"app": "a", "app.kubernetes.io/name": "b"}});
        assert_eq!(lookup(&labels, ".labels.app.kubernetes.io/name"), Some(&json!("b")));
        assert_eq!(lookup(&labels, ".labels.application"), None);
    }
}
