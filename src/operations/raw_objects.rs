//! Reads and edits copies of a chart's objects. They stay JSON, so that fields that mqctl doesn't
//! know survive.

use serde_json::{Value, json};

use crate::kube::objects;
use crate::kube::objects::pod::PodSpec;

/// A StatefulSet's pod spec, to copy from.
pub(crate) fn pod_spec(set: &Value) -> &Value {
    &set["spec"]["template"]["spec"]
}

/// Empty if there's no StatefulSet. One that can't be typed was rejected when it was read.
pub(crate) fn typed_pod_spec(set: &Value) -> PodSpec {
    objects::parse(pod_spec(set)).unwrap_or_default()
}

pub(crate) fn container_mut<'a>(set: &'a mut Value, name: &str) -> Option<&'a mut Value> {
    let containers = set.pointer_mut("/spec/template/spec/containers")?.as_array_mut()?;
    containers.iter_mut().find(|container| container["name"] == name)
}

pub(crate) fn set_replicas(set: &mut Value, replicas: impl Into<Value>) {
    set["spec"]["replicas"] = replicas.into();
}

/// Keeps Kubernetes from replacing pods because the template has changed.
pub(crate) fn pause_rollout(set: &mut Value) {
    set["spec"]["updateStrategy"] = json!({"type": "OnDelete"});
}

/// Replaces each of these fields as a whole, and keeps the object's other ones.
pub(crate) fn overwrite(object: &mut Value, fields: &Value) {
    for (key, value) in fields.as_object().into_iter().flatten() {
        object[key] = value.clone();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_field_in_a_rendered_pod_hides_no_secret() {
        let pod = json!({"initContainers": null, "volumes": [{"secret": {"secretName": "ldap"}}]});
        let set = json!({"spec": {"template": {"spec": pod}}});
        assert!(typed_pod_spec(&set).secret_names().into_iter().any(|name| name == "ldap"));
    }
}
