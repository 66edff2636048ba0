//! Describes how two sets of definitions differ, without printing a password hash or a URI.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value};

use super::document::Index;
use super::exported::{is_same, pairs, tags};
use super::{Definitions, KINDS, Kind, access};
use crate::rabbitmq::definitions::Identity;
use crate::system::secret::detector::contains_secret;

/// One entry that differs between the old and the new definitions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub(crate) struct Change {
    #[serde(rename = "change")]
    pub(crate) kind: ChangeKind,
    /// The top-level key in a definitions file, such as `queues`.
    #[serde(skip)]
    pub(super) list: &'static str,
    /// The entry's kind and name, such as ``queue `/ orders` ``.
    pub(crate) object: String,
    /// A description of each field that differs.
    pub(crate) fields: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum ChangeKind {
    Added,
    Changed,
    Removed,
}

impl Change {
    /// Describes an added or removed entry. A binding includes its arguments, which are part of its
    /// identity, and a new user or permission includes what it grants.
    pub(super) fn of_entry(change: ChangeKind, kind: &Kind, entry: &Value) -> Self {
        let mut described = Self { kind: change, ..Self::removal(&kind.identify(entry)) };
        if change == ChangeKind::Added {
            described.fields.extend(access::grants(kind, entry));
        }
        described
    }

    pub(crate) fn removal(entry: &Identity) -> Self {
        let mut fields = Vec::new();
        if !entry.arguments.is_empty() {
            let arguments = Value::from(entry.arguments.clone()).to_string();
            let shown = if contains_secret(&arguments) { "(hidden)" } else { &arguments };
            fields.push(format!("arguments {shown}"));
        }
        Self {
            kind: ChangeKind::Removed,
            list: entry.kind,
            object: entry.description.clone(),
            fields,
        }
    }

    pub(super) fn between(kind: &Kind, old: &Value, new: &Value) -> Self {
        Self {
            kind: ChangeKind::Changed,
            list: kind.key,
            object: kind.describe(new),
            fields: changed_fields(kind, old, new),
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = match self.kind {
            ChangeKind::Added => '+',
            ChangeKind::Changed => '~',
            ChangeKind::Removed => '-',
        };
        let colon = if self.fields.is_empty() { "" } else { ": " };
        write!(f, "{sign} {}{colon}{}", self.object, self.fields.join(", "))
    }
}

/// Compares every field of every entry, ignoring order and formatting.
pub(crate) fn between_files(old: &Definitions, new: &Definitions) -> Vec<Change> {
    let mut changes = Vec::new();
    for kind in &KINDS {
        let old_index = old.document.index(kind);
        for entry in new.document.entries(kind.key) {
            let Some(old_entry) = counterpart(kind, &entry, &old_index) else {
                changes.push(Change::of_entry(ChangeKind::Added, kind, &entry));
                continue;
            };
            let change = Change::between(kind, &old_entry, &entry);
            if !change.fields.is_empty() {
                changes.push(change);
            }
        }

        let new_index = new.document.index(kind);
        for entry in old.document.entries(kind.key) {
            if counterpart(kind, &entry, &new_index).is_none() {
                changes.push(Change::of_entry(ChangeKind::Removed, kind, &entry));
            }
        }
    }
    changes
}

/// Finds the same entry in the other file. A binding's arguments are part of its identity.
fn counterpart(kind: &Kind, entry: &Value, other_file: &Index<'_>) -> Option<Value> {
    other_file
        .find(&kind.describe(entry))
        .into_iter()
        .find(|other| kind.key != "bindings" || changed_fields(kind, other, entry).is_empty())
}

fn changed_fields(kind: &Kind, old: &Value, new: &Value) -> Vec<String> {
    let old = normalized(kind, old);
    let new = normalized(kind, new);

    let keys: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    keys.into_iter()
        .filter(|key| old.get(*key) != new.get(*key))
        .map(|key| describe_field(key, old.get(key), new.get(key)))
        .collect()
}

/// Returns a string such as `priority 1 -> 2`, or just the field name if a value might contain a
/// secret.
fn describe_field(key: &str, old: Option<&Value>, new: Option<&Value>) -> String {
    if key == "value" {
        return match changed_keys(old, new) {
            Some(keys) => format!("value of {keys}"),
            None => key.to_owned(),
        };
    }

    let [old, new] =
        [old, new].map(|value| value.map_or_else(|| "none".to_owned(), Value::to_string));
    if key.starts_with("password") || contains_secret(&old) || contains_secret(&new) {
        return key.to_owned();
    }
    format!("{key} {old} -> {new}")
}

/// Returns the keys that differ between two parameter values, or `None` if they aren't objects.
fn changed_keys(old: Option<&Value>, new: Option<&Value>) -> Option<String> {
    let old = old.map_or(Some(BTreeMap::new()), pairs)?;
    let new = new.map_or(Some(BTreeMap::new()), pairs)?;

    let mut keys: BTreeSet<&str> = old.keys().chain(new.keys()).copied().collect();
    keys.retain(|key| match (new.get(key), old.get(key)) {
        (Some(new), Some(old)) => !is_same(new, old),
        _ => true,
    });

    let keys = keys.into_iter().collect::<Vec<_>>().join(", ");
    (!keys.is_empty() && !contains_secret(&keys)).then_some(keys)
}

/// Returns an entry's fields in a form that doesn't depend on which RabbitMQ version exported it.
fn normalized(kind: &Kind, entry: &Value) -> Map<String, Value> {
    let mut fields = entry.as_object().cloned().unwrap_or_default();
    for value in fields.values_mut() {
        if let Some(object) = pairs(value).and_then(|pairs| serde_json::to_value(pairs).ok()) {
            *value = object;
        }
    }

    if kind.key == "users" {
        fields.insert("tags".to_owned(), tags(entry).into_iter().collect());
    }
    if kind.key == "queues"
        && let Some(Value::Object(arguments)) = fields.get_mut("arguments")
        && let Some(queue_type) = arguments.remove("x-queue-type")
    {
        fields.insert("type".to_owned(), queue_type);
    }

    fields.retain(|_, value| {
        let is_empty = pairs(value).is_some_and(|pairs| pairs.is_empty());
        !(value.is_null() || *value == false || is_empty)
    });
    fields
}
