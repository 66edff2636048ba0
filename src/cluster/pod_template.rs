//! Finds out whether a pod has the content of a template that Helm rendered. The revision alone does not show this,
//! because a new change may return to an earlier template. Pure.

use serde_json::Value;

use super::Pod;
use crate::tools::helm::manifest_diff::item_name;

/// Lists to which Kubernetes adds items when it creates a pod.
const EXTENDED: [&str; 3] = ["tolerations", "volumeMounts", "volumes"];

impl Pod {
    pub(crate) fn is_made_from(&self, template: &Value) -> bool {
        contains(&self.manifest, template)
    }
}

/// Returns whether `actual` contains everything in `wanted`. Kubernetes adds fields with their defaults.
fn contains(actual: &Value, wanted: &Value) -> bool {
    let length = |value: &Value| value.as_array().map_or(0, Vec::len);
    match wanted {
        Value::Null => true,
        Value::Object(fields) => fields.iter().all(|(key, value)| {
            let field = &actual[key.as_str()];
            (EXTENDED.contains(&key.as_str()) || length(field) == length(value)) && contains(field, value)
        }),
        Value::Array(items) => items.iter().enumerate().all(|(n, item)| match item_name(item) {
            None => contains(&actual[n], item),
            name => actual.as_array().into_iter().flatten().any(|one| item_name(one) == name && contains(one, item)),
        }),
        _ => actual == wanted,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn recognizes_the_template_of_a_pod() {
        let container = |image: &str, env: &Value| json!({"name": "rabbitmq", "image": image, "env": env});
        let template = |image: &str, env: &Value| json!({"metadata": {"labels": {"app": "mq"}}, "spec": {"containers": [container(image, env)], "volumes": [{"name": "conf", "configMap": {"name": "mq"}}]}});
        let mut object = template("mq:1", &json!([{"name": "A", "value": "b"}]));
        object["metadata"]["name"] = "mq-0".into();
        object["spec"]["nodeName"] = "node-1".into();
        object["spec"]["volumes"] =
            json!([{"name": "data"}, {"name": "conf", "configMap": {"name": "mq", "defaultMode": 420}}]);
        let pod = Pod::read(&object, "rabbitmq").unwrap();
        assert!(pod.is_made_from(&template("mq:1", &json!([{"name": "A", "value": "b"}]))));
        assert!(!pod.is_made_from(&template("mq:2", &json!([{"name": "A", "value": "b"}]))));
        assert!(!pod.is_made_from(&template("mq:1", &json!([]))), "a variable was removed");
    }
}
