//! Describes a change in terms of the profile, for the plan and the history.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use super::release_change::ReleaseChange;
use crate::engine::pod_template::PodTemplate;
use crate::kube::objects;
use crate::kube::objects::container::Container;
use crate::live::journal::RecordedChange;
use crate::profile::{self, record};
use crate::system::secret::in_values::MASK;
use crate::system::secret::in_values::masked;
use crate::system::yaml;
use crate::text::printable::one_line;
use crate::text::{Style, Text};

/// How the profile differs from the one that mqctl last applied. Empty if that one is unknown.
pub(super) fn of(change: &ReleaseChange<'_>) -> Vec<RecordedChange> {
    let applied = change.state.secret_annotations.profile.as_deref().and_then(record::decode);
    let old_fields = applied.and_then(|text| yaml::parse_lenient(&text).ok()).unwrap_or_default();
    let new_fields = change.final_profile().text.fields();
    if !old_fields.is_object() || !new_fields.is_object() {
        return Vec::new();
    }

    let [mut old, new] =
        [&old_fields, &new_fields].map(|fields| settings(&keyed_by_name(masked(fields))));

    // If the old profile didn't set resources, compare against the ones that the chart chose.
    if let Some(set) = &change.state.stateful_set {
        let running =
            PodTemplate::of_set(&set.manifest).spec.container(&change.release.names.container).json;
        for path in new.keys().filter(|path| path[0] == "resources") {
            if let Some(value) = running.pointer(&format!("/{}", path.join("/"))) {
                old.entry(path.clone()).or_insert_with(|| entries(value));
            }
        }
    }
    let mut changes = compare(&old, &new);
    add_invisible_changes(&mut changes, &old_fields, &new_fields);
    changes
}

/// Masking hides a change to a secret value, and keying a list by name hides its order. Both still
/// deserve a row.
fn add_invisible_changes(changes: &mut Vec<RecordedChange>, old: &Value, new: &Value) {
    let [old_masked, new_masked] = [old, new].map(|fields| settings(&masked(fields)));
    let [old, new] = [old, new].map(settings);

    for (path, before) in &old {
        let field = one_line(&path.join("."));
        let is_changed = new.get(path).is_some_and(|after| after != before);
        let has_row = changes
            .iter()
            .any(|change| change.field == field || change.field.starts_with(&format!("{field}.")));
        if !is_changed || has_row {
            continue;
        }

        let is_masked = old_masked.get(path) == new_masked.get(path);
        let value = Vec::from_iter(is_masked.then(|| MASK.to_owned()));
        changes.push(RecordedChange { field, old: value.clone(), new: value });
    }
}

/// Each setting's entries, keyed by path: the elements of a list, or the lines of a string.
type Settings = BTreeMap<Vec<String>, Vec<String>>;

fn settings(fields: &Value) -> Settings {
    let mut settings = Settings::new();
    let Some(fields) = fields.as_object() else { return settings };

    for (path, value) in yaml::leaves("", fields) {
        // An empty list only matters if it overrides one of the chart's lists.
        if value != json!([]) || path[1] == "values" {
            settings.insert(path[1..].to_vec(), entries(&value));
        }
    }
    settings
}

/// Turns each list of named items into a map, so that every field gets its own path, such as
/// `users.orders.tags`.
fn keyed_by_name(value: Value) -> Value {
    let fields = match value {
        Value::Object(fields) => fields,
        Value::Array(elements) => {
            let named: Map<String, Value> = elements.iter().filter_map(split_name).collect();
            if named.is_empty() || named.len() < elements.len() {
                return Value::Array(elements);
            }
            named
        }
        scalar => return scalar,
    };
    fields.into_iter().map(|(key, inner)| (key, keyed_by_name(inner))).collect()
}

fn split_name(element: &Value) -> Option<(String, Value)> {
    let mut fields = element.as_object()?.clone();
    let name = fields.remove("name")?.as_str()?.to_owned();
    Some((name, fields.into()))
}

fn entries(value: &Value) -> Vec<String> {
    match value {
        Value::Array(elements) if !elements.is_empty() => elements.iter().map(yaml::flow).collect(),
        Value::String(text) if !text.is_empty() => text.lines().map(one_line).collect(),
        other => vec![yaml::flow(other)],
    }
}

fn compare(old: &Settings, new: &Settings) -> Vec<RecordedChange> {
    let schema = profile::schema();

    let mut changes = Vec::new();
    for path in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
        let field = path.iter().fold(&schema, |section, key| &section["properties"][key]);
        let default = field.get("default").filter(|default| **default != json!([]));
        let default = default.map(entries).unwrap_or_default();
        let [before, after] = [old, new].map(|settings| settings.get(path).unwrap_or(&default));
        if before != after {
            changes.push(RecordedChange {
                field: one_line(&path.join(".")),
                old: before.iter().filter(|entry| !after.contains(entry)).cloned().collect(),
                new: after.iter().filter(|entry| !before.contains(entry)).cloned().collect(),
            });
        }
    }
    changes
}

/// The ports that the change opens or closes. Empty for the operator, which adds them itself.
pub(super) fn ports(change: &ReleaseChange<'_>) -> Vec<Text> {
    let release = change.release;
    if release.profile.uses_operator() {
        return Vec::new();
    }

    let Some(live) = &change.state.stateful_set else { return Vec::new() };
    let [old, new] = [&live.manifest, change.next_stateful_set()].map(|set| {
        let broker = PodTemplate::of_set(set).spec.container(&release.names.container);
        let broker: Container = objects::parse(&broker.json).unwrap_or_default();
        broker.declared_ports().map(|(_, number)| number).collect::<BTreeSet<_>>()
    });
    let describe = |style: Style, sign: char, ports: Vec<&u16>| {
        let noun = if ports.len() == 1 { "port" } else { "ports" };
        let numbers: Vec<String> = ports.iter().map(ToString::to_string).collect();
        (!ports.is_empty()).then(|| style.text(format!("{sign} {noun} {}", numbers.join(", "))))
    };
    let opened = describe(Style::Added, '+', new.difference(&old).collect());
    let closed = describe(Style::Removed, '-', old.difference(&new).collect());
    opened.into_iter().chain(closed).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn masks_secrets_that_the_values_deploy() {
        let fields = json!({"values": {"extraDeploy": [
            {"kind": "Secret", "stringData": {"ldap": "hunter2"}},
            "kind: Secret\nstringData: {ldap: hunter2}",
            {"kind": "ConfigMap", "data": {"host": "ldap.internal"}},
        ]}});

        let shown = masked(&fields).to_string();
        assert!(!shown.contains("hunter2") && shown.contains("ldap.internal"), "{shown}");
    }
}
