//! A chart's default values and schema, and helpers to get and set values by path.

use serde_json::{Map, Value, json};

use crate::system::yaml;

/// The path to a value, one key per level.
pub(crate) type Path = &'static [&'static str];

/// The files that describe a chart's values. A field is null if mqctl hasn't read the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// values.yaml
    pub defaults: Value,
    /// values.schema.json
    pub schema: Value,
}

impl Contents {
    /// Whether this is the chart's default value. Empty values count as defaults, because every
    /// chart reads them as "not set".
    pub(crate) fn is_default(&self, path: &[&str], value: &Value) -> bool {
        is_empty(value) || self.has(path, value)
    }

    /// Whether values.yaml contains exactly this value.
    pub(crate) fn has(&self, path: &[&str], value: &Value) -> bool {
        find(&self.defaults, path) == Some(value)
    }

    /// Removes values that equal the chart's defaults, along with any mappings left empty.
    pub(crate) fn remove_defaults(&self, values: &mut Map<String, Value>) {
        remove_equal(values, &self.defaults);
    }
}

fn remove_equal(values: &mut Map<String, Value>, defaults: &Value) {
    values.retain(|key, value| {
        let default = defaults.get(key.as_str());
        match (value, default) {
            // Helm merges mappings with their defaults, so compare key by key.
            (Value::Object(inner), Some(default @ Value::Object(_))) => {
                remove_equal(inner, default);
                !inner.is_empty()
            }
            (value, default) => default != Some(&*value),
        }
    });
}

pub(crate) fn find<'a>(values: &'a Value, path: &[&str]) -> Option<&'a Value> {
    path.iter().try_fold(values, |section, key| section.get(key))
}

/// Finds a value in a profile's `values:`.
pub(crate) fn find_in<'a>(values: &'a Map<String, Value>, path: &[&str]) -> Option<&'a Value> {
    let (first, rest) = path.split_first()?;
    find(values.get(*first)?, rest)
}

/// Sets a value, creating parent mappings as needed.
pub(crate) fn set(values: &mut Value, path: &[&str], value: Value) {
    let mut place = values;
    for key in path {
        if !place.is_object() {
            *place = json!({});
        }
        place = &mut place[*key];
    }
    *place = value;
}

/// Like [`set`], for a profile's `values:`.
pub(crate) fn set_in(values: &mut Map<String, Value>, path: &[&str], value: Value) {
    if let Some((first, rest)) = path.split_first() {
        set(values.entry(*first).or_insert(Value::Null), rest, value);
    }
}

/// Whether a value is null, an empty string or list, or a mapping of such values.
pub(crate) fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(map) => map.values().all(is_empty),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

/// The first document in a YAML string, or null if there is none or it's unreadable.
pub(crate) fn first_document(text: &str) -> Value {
    yaml::stream::parse(text).into_iter().flatten().next().unwrap_or_default()
}
