//! Describes how two sets of definitions differ, without printing a password hash or a URI. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;
use serde_json::{Map, Value};

use super::diff::{is_same, pairs, tags};
use super::{Definitions, KINDS, Kind, access};
use crate::tools::rabbitmq::definitions::Identity;
use crate::tools::secret::detector::contains_secret;

/// One entry that differs between the old and the new definitions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Change {
    #[serde(rename = "change")]
    pub(crate) kind: ChangeKind,
    /// The kind and the name of the entry, such as ``queue `/ orders` ``.
    pub(crate) object: String,
    /// One text for each field that differs.
    pub(crate) fields: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum ChangeKind {
    Added,
    Changed,
    Removed,
}

impl Change {
    /// Returns an added or removed entry. For a binding it includes the arguments, which are part of its identity. For
    /// a new user or permission it includes what the entry allows.
    pub(super) fn of_entry(change: ChangeKind, kind: &Kind, entry: &Value) -> Self {
        let mut described = Self { kind: change, ..Self::removal(&kind.identify(entry)) };
        if change == ChangeKind::Added {
            described.fields.extend(access::grants(kind, entry));
        }
        described
    }

    pub(crate) fn removal(entry: &Identity) -> Self {
        let arguments = (!entry.arguments.is_empty()).then(|| Value::from(entry.arguments.clone()).to_string());
        let arguments =
            arguments.map(|text| format!("arguments {}", if contains_secret(&text) { "(hidden)" } else { &text }));
        Self { kind: ChangeKind::Removed, object: entry.description.clone(), fields: Vec::from_iter(arguments) }
    }

    pub(super) fn between(kind: &Kind, old: &Value, new: &Value) -> Self {
        Self { kind: ChangeKind::Changed, object: kind.describe(new), fields: changed_fields(kind, old, new) }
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

/// Compares all fields of all entries. The order of the entries and the format of the files do not matter.
pub(crate) fn between_files(old: &Definitions, new: &Definitions) -> Vec<Change> {
    let mut changes = Vec::new();
    for kind in &KINDS {
        let (old_index, new_index) = (old.document.index(kind), new.document.index(kind));
        // The arguments of a binding are part of its identity.
        let counterpart = |entry: &Value, others: Vec<Value>| {
            others.into_iter().find(|other| kind.key != "bindings" || changed_fields(kind, other, entry).is_empty())
        };
        for entry in new.document.entries(kind.key) {
            let name = kind.describe(&entry);
            match counterpart(&entry, old_index.find(&name)).map(|old| Change::between(kind, &old, &entry)) {
                Some(change) if change.fields.is_empty() => {}
                change => changes.push(change.unwrap_or_else(|| Change::of_entry(ChangeKind::Added, kind, &entry))),
            }
        }
        for entry in old.document.entries(kind.key) {
            let name = kind.describe(&entry);
            if counterpart(&entry, new_index.find(&name)).is_none() {
                changes.push(Change::of_entry(ChangeKind::Removed, kind, &entry));
            }
        }
    }
    changes
}

/// Returns texts such as `priority 1 -> 2`. Fields that may contain a secret are only named.
fn changed_fields(kind: &Kind, old: &Value, new: &Value) -> Vec<String> {
    let (old, new) = (normalized(kind, old), normalized(kind, new));
    let keys: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let describe = |key: &String| {
        if key == "value" {
            return changed_keys(old.get(key), new.get(key))
                .map_or_else(|| key.clone(), |keys| format!("value of {keys}"));
        }
        let shown = |entry: &Map<String, Value>| entry.get(key).map_or_else(|| "none".to_owned(), Value::to_string);
        let (old, new) = (shown(&old), shown(&new));
        let is_secret = key.starts_with("password") || contains_secret(&old) || contains_secret(&new);
        if is_secret { key.clone() } else { format!("{key} {old} -> {new}") }
    };
    keys.into_iter().filter(|key| old.get(*key) != new.get(*key)).map(describe).collect()
}

/// Returns the keys in which the values of a parameter differ. Returns `None` if they are not objects.
fn changed_keys(old: Option<&Value>, new: Option<&Value>) -> Option<String> {
    let [old, new] = [old, new].map(|value| value.map_or(Some(BTreeMap::new()), pairs));
    let (old, new) = (old?, new?);
    let keys: BTreeSet<&str> = old.keys().chain(new.keys()).copied().collect();
    let differs = |key: &&str| !new.get(key).zip(old.get(key)).is_some_and(|(new, old)| is_same(new, old));
    Some(keys.into_iter().filter(differs).collect::<Vec<_>>().join(", "))
        .filter(|keys| !keys.is_empty() && !contains_secret(keys))
}

/// Returns the fields of an entry in a form that does not depend on the version of RabbitMQ that exported it.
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
    if kind.key == "queues" {
        let argument = fields.get_mut("arguments").and_then(|all| all.as_object_mut()?.remove("x-queue-type"));
        fields.extend(argument.map(|name| ("type".to_owned(), name)));
    }
    fields.retain(|_, value| !(value.is_null() || *value == false || pairs(value).is_some_and(|all| all.is_empty())));
    fields
}
