//! Checks whether a pod matches a template that Helm rendered. The revision alone doesn't show
//! this, because a change may revert to an earlier template.

use serde_json::Value;

use super::BrokerPod;
use crate::helm::manifest_diff::item_name;

/// Lists that Kubernetes adds items to when it creates a pod.
const EXTENDED: [&str; 3] = ["tolerations", "volumeMounts", "volumes"];

impl BrokerPod {
    pub(crate) fn is_made_from(&self, template: &Value) -> bool {
        contains(&self.manifest, template)
    }
}

/// Whether `actual` contains everything in `wanted`. Kubernetes fills in defaults, so it may have
/// more.
fn contains(actual: &Value, wanted: &Value) -> bool {
    match wanted {
        Value::Null => true,
        Value::Object(fields) => fields.iter().all(|(key, wanted)| {
            let actual = &actual[key.as_str()];
            let may_be_longer = EXTENDED.contains(&key.as_str());
            (may_be_longer || items(actual).len() == items(wanted).len())
                && contains(actual, wanted)
        }),
        // Named items may appear in any order.
        Value::Array(list) => {
            list.iter().enumerate().all(|(index, wanted)| match item_name(wanted) {
                None => contains(&actual[index], wanted),
                name => items(actual)
                    .iter()
                    .any(|item| item_name(item) == name && contains(item, wanted)),
            })
        }
        _ => actual == wanted,
    }
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn template(image: &str, env: &Value) -> Value {
        json!({
            "metadata": {"labels": {"app": "mq"}},
            "spec": {
                "containers": [{"name": "rabbitmq", "image": image, "env": env}],
                "volumes": [{"name": "conf", "configMap": {"name": "mq"}}],
            },
        })
    }

    #[test]
    fn recognizes_the_template_of_a_pod() {
        let env = json!([{"name": "A", "value": "b"}]);
        let mut object = template("mq:1", &env);
        object["metadata"]["name"] = "mq-0".into();
        object["spec"]["nodeName"] = "node-1".into();
        object["spec"]["volumes"] = json!([
            {"name": "data"},
            {"name": "conf", "configMap": {"name": "mq", "defaultMode": 420}},
        ]);
        let pod = BrokerPod::read(&object, "rabbitmq").unwrap();

        assert!(pod.is_made_from(&template("mq:1", &env)));
        assert!(!pod.is_made_from(&template("mq:2", &env)));
        assert!(!pod.is_made_from(&template("mq:1", &json!([]))), "a variable was removed");
    }
}
