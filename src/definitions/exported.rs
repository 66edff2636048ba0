//! Reads the different forms in which RabbitMQ versions export the same value.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// Returns a user's tags. Old exports use a comma-separated string instead of a list.
pub(super) fn tags(user: &Value) -> BTreeSet<&str> {
    let list = user["tags"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let text = user["tags"].as_str().into_iter().flat_map(|tags| tags.split(','));
    list.chain(text).map(str::trim).filter(|tag| !tag.is_empty()).collect()
}

/// Compares a value from a file with its exported form.
pub(super) fn is_same(value: &Value, exported: &Value) -> bool {
    let (Some(fields), Some(exported_fields)) = (pairs(value), pairs(exported)) else {
        return value == exported || is_exported_as(value, exported);
    };
    fields.len() == exported_fields.len()
        && fields.iter().all(|(key, value)| {
            exported_fields.get(key).is_some_and(|exported| is_same(value, exported))
        })
}

/// Returns whether `rabbitmqctl` exports the value as this string. `[104, 105]` becomes "hi" on
/// 4.3.6, and `null` becomes "null" on 3.10.
fn is_exported_as(value: &Value, exported: &Value) -> bool {
    let Some(text) = exported.as_str() else { return false };
    *value == text.chars().map(u32::from).collect::<Value>() || (value.is_null() && text == "null")
}

/// Returns an object as a map. RabbitMQ stores an object as a list of pairs, and its CLI exports
/// that list before 4.2.6.
pub(super) fn pairs(value: &Value) -> Option<BTreeMap<&str, &Value>> {
    fn pair(value: &Value) -> Option<(&str, &Value)> {
        match value.as_array()?.as_slice() {
            [key, value] => Some((key.as_str()?, value)),
            _ => None,
        }
    }

    match value {
        Value::Object(map) => Some(map.iter().map(|(key, value)| (key.as_str(), value)).collect()),
        Value::Array(list) => list.iter().map(pair).collect(),
        _ => None,
    }
}
