//! The default values of a chart, and the schema for its values. Pure.

use serde_json::{Map, Value, json};

use super::ChartFamily;

/// The files of a chart that describe its values. A field is null if mqctl has not read the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// values.yaml
    pub defaults: Value,
    /// values.schema.json
    pub schema: Value,
}

impl Contents {
    /// Returns whether this is the chart's default value. Empty values count as defaults, because every chart reads
    /// them as "not set".
    pub(crate) fn is_default(&self, path: &[&str], value: &Value) -> bool {
        is_empty(value) || self.has(path, value)
    }

    /// Returns whether values.yaml has exactly this value.
    pub(crate) fn has(&self, path: &[&str], value: &Value) -> bool {
        find(&self.defaults, path) == Some(value)
    }

    /// Removes the values that are equal to the chart's defaults, and the mappings that become empty.
    pub(crate) fn remove_defaults(&self, values: &mut Map<String, Value>) {
        remove_equal(values, &self.defaults);
    }
}

pub(super) fn find<'a>(values: &'a Value, path: &[&str]) -> Option<&'a Value> {
    path.iter().try_fold(values, |at, key| at.get(key))
}

/// Returns the value at this path of a profile's `values:`.
pub(crate) fn find_in<'a>(values: &'a Map<String, Value>, path: &[&str]) -> Option<&'a Value> {
    let (first, rest) = path.split_first()?;
    find(values.get(*first)?, rest)
}

fn remove_equal(values: &mut Map<String, Value>, defaults: &Value) {
    values.retain(|key, value| {
        let default = defaults.get(key.as_str());
        match (value, default) {
            // Helm merges a mapping with the default mapping, so that each key is compared by itself.
            (Value::Object(inner), Some(default @ Value::Object(_))) => {
                remove_equal(inner, default);
                !inner.is_empty()
            }
            (value, default) => default != Some(&*value),
        }
    });
}

/// Returns whether a value is null, an empty text or list, or a mapping of such values.
pub(crate) fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(map) => map.values().all(is_empty),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Returns the defaults, if not empty, of the keys that `values:` of a profile must not set.
/// Source: values.yaml of stable 6.18.2, bitnami 16.0.16, cloudpirates 0.21.18, groundhog2k 2.3.6.
pub(super) fn family_defaults(family: ChartFamily, volume: &str) -> Value {
    match family {
        ChartFamily::Stable => json!({
            "image": {"registry": "docker.io", "repository": "bitnami/rabbitmq"}, "replicas": 1,
            "rabbitmq": {"username": "user"}, "persistence": {"size": "8Gi", "path": volume},
        }),
        ChartFamily::Bitnami => json!({
            "image": {"registry": "docker.io", "repository": "bitnami/rabbitmq"}, "replicaCount": 1,
            "auth": {"username": "user"}, "persistence": {"size": "8Gi", "mountPath": volume},
            "global": {"security": {"allowInsecureImages": false}},
        }),
        ChartFamily::CloudPirates => json!({
            "image": {"registry": "docker.io", "repository": "rabbitmq"}, "replicaCount": 1,
            "auth": {
                "enabled": true, "username": "admin", "existingPasswordKey": "password",
                "existingErlangCookieKey": "erlang-cookie",
            },
            "persistence": {"size": "8Gi", "mountPath": volume}, "peerDiscoveryK8sPlugin": {"useLongname": true},
        }),
        ChartFamily::Groundhog2k => json!({
            "image": {"registry": "docker.io", "repository": "rabbitmq"}, "replicaCount": 1,
            "storage": {"volumeName": "rabbitmq-volume"}, "clustering": {"useLongName": true},
        }),
    }
}
