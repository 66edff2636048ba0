//! Finds the keys in a definitions file that RabbitMQ would silently ignore.
//!
//! Source: what `rabbit_definitions` and the management plugin read and export, 3.8 to 4.4.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher as _, RandomState};

use serde_json::{Value, json};

use super::entry::Queue;
use super::fault::{Fault, Weight};
use super::pairs::Pairs;
use super::{DefinitionsDocument, KINDS, Kind, known};
use crate::system::yaml::sanitize;

/// What an export has besides its lists.
#[rustfmt::skip]
const HEADER: [&str; 13] = [
    "rabbit_version", "rabbitmq_version", "product_name", "product_version",
    "rabbitmq_definition_format", "original_cluster_name", "original_vhost_name", "explanation",
    "metadata", "description", "limits", "tags", "$schema",
];

/// An entry's keys, other than the ones that identify it.
fn further_keys(kind: &str) -> &'static [&'static str] {
    match kind {
        "vhosts" => &[
            "description",
            "tags",
            "limits",
            "metadata",
            "default_queue_type",
            "tracing",
            "protected_from_deletion",
        ],
        "users" => {
            &["password", "password_hash", "hashing_algorithm", "tags", "limits", "administrator"]
        }
        "permissions" | "topic_permissions" => &["configure", "write", "read"],
        "global_parameters" | "parameters" => &["value"],
        "policies" => &["pattern", "apply-to", "priority", "definition"],
        "exchanges" => &["type", "durable", "auto_delete", "internal", "arguments"],
        "queues" => &["type", "durable", "auto_delete", "exclusive", "arguments"],
        _ => &["arguments", "properties_key"],
    }
}

/// What people write instead of a key, beyond its misspellings.
const SYNONYMS: [(&str, &str); 6] = [
    ("args", "arguments"),
    ("options", "arguments"),
    ("properties", "arguments"),
    ("persistent", "durable"),
    ("virtualhost", "vhost"),
    ("virtualhosts", "vhosts"),
];

const REPEATED: &str = "this key occurs twice, so RabbitMQ would ignore one";

pub(super) fn in_header(document: &DefinitionsDocument) -> Vec<Fault> {
    let lists = KINDS.map(|kind| kind.key);

    let mut faults = Vec::new();
    for key in document.repeated_keys.iter().filter(|key| lists.contains(&key.as_str())) {
        let text = "this list occurs twice, so RabbitMQ would ignore one; merge them";
        faults.push(Fault::new(Weight::Misread, key, text));
    }
    for (key, value) in &document.fields {
        if key == "operator_policies" && *value != json!([]) {
            let text =
                "RabbitMQ ignores this list; use `parameters` with the component `operator_policy`";
            faults.push(Fault::new(Weight::Misread, key, text));
        } else if !HEADER.contains(&key.as_str()) && !lists.contains(&key.as_str()) {
            let intended = near_miss(key, lists.into_iter()).filter(|_| value.is_array());
            faults.push(unknown(sanitize(key), intended));
        }
    }
    faults
}

/// The paths are relative to the entry.
pub(super) fn in_entry(kind: &Kind, text: &str) -> Vec<Fault> {
    let real = || kind.identity.iter().chain(further_keys(kind.key)).copied();
    let Pairs(pairs) = serde_json::from_str(text).unwrap_or_default();

    let mut faults = Vec::new();
    let mut seen = Vec::new();
    for (key, value) in &pairs {
        if key == "arguments" || key == "definition" {
            faults.extend(repeated_in(key, value.get()));
        }
        if let Some(key) = real().find(|real| real == key) {
            if seen.contains(&key) {
                faults.push(Fault::new(Weight::Misread, key, REPEATED));
            }
            seen.push(key);
        } else if let Some(argument) = meant_argument(key).filter(|_| kind.key == "queues") {
            let text = format!("RabbitMQ ignores this key; put `{argument}` under `arguments`");
            faults.push(Fault::new(Weight::Misread, sanitize(key), text));
        } else {
            faults.push(unknown(sanitize(key), near_miss(key, real())));
        }
    }
    faults
}

fn repeated_in(field: &str, text: &str) -> Option<Fault> {
    let Pairs(pairs) = serde_json::from_str(text).ok()?;
    let mut seen = HashSet::new();
    let (key, _) = pairs.iter().find(|(key, _)| !seen.insert(key))?;
    Some(Fault::new(Weight::Misread, format!("{field}/{}", sanitize(key)), REPEATED))
}

/// `default_type` is what a queue without `x-queue-type` becomes. An export lists whatever the
/// applications declared, and may come from brokers with another default.
pub(super) fn in_queue(queue: &Value, default_type: &str, is_export: bool) -> Vec<Fault> {
    let Queue { arguments, declared_type: declared, .. } = Queue::of(queue);
    let actual = declared.unwrap_or(default_type);
    let other_type = |path: String, value: &Value| {
        let meant = meant_type(value).filter(|meant| meant_type(&actual.into()) != Some(meant))?;
        let text = format!(
            "RabbitMQ ignores this key, so the queue would be {actual}; remove it, or put \
             `\"x-queue-type\": \"{meant}\"` under `arguments`"
        );
        Some(Fault::new(Weight::Misread, path, text))
    };

    // An export's `type` stays behind when someone converts the queue by its argument.
    let is_as_exported =
        is_export && queue["type"] == "classic" && matches!(declared, None | Some("quorum"));

    let mut faults = Vec::new();
    if !is_as_exported {
        faults.extend(other_type("type".to_owned(), &queue["type"]));
    }

    let arguments = arguments.as_object().filter(|_| !is_export);
    for (key, value) in arguments.into_iter().flatten() {
        let path = || format!("arguments/{}", sanitize(key));
        match meant_argument(key) {
            Some(intended) if intended != key => faults.push(unknown(path(), Some(intended))),
            None if key.to_lowercase().ends_with("type") => {
                faults.extend(other_type(path(), value));
            }
            _ => {}
        }
    }
    faults
}

/// For a file that isn't an export.
pub(super) fn in_vhost(vhost: &Value) -> Option<Fault> {
    const KEY: &str = "default_queue_type";

    let mut keys = vhost["metadata"].as_object().into_iter().flat_map(|metadata| metadata.keys());
    if let Some(key) = keys.find(|key| *key != KEY && near_miss(key, [KEY].into_iter()).is_some()) {
        return Some(unknown(format!("metadata/{}", sanitize(key)), Some(KEY)));
    }

    let is_misplaced = meant_type(&vhost[KEY]).is_some() && vhost["metadata"][KEY].is_null();
    is_misplaced.then(|| {
        Fault::new(Weight::Misread, KEY, "RabbitMQ ignores this key; put it under `metadata`")
    })
}

/// For a file that isn't an export.
pub(super) fn in_exchange(exchange: &Value) -> Option<Fault> {
    const KEY: &str = "alternate-exchange";

    let mut keys = exchange["arguments"].as_object()?.keys();
    let key = keys.find(|key| *key != KEY && near_miss(key, [KEY].into_iter()).is_some())?;
    Some(unknown(format!("arguments/{}", sanitize(key)), Some(KEY)))
}

/// The queue type that this value names, or almost names.
fn meant_type(value: &Value) -> Option<&'static str> {
    let word = value.as_str()?.trim_start_matches("rabbit_").trim_end_matches("_queue");
    near_miss(word, ["classic", "quorum", "stream"].into_iter())
}

/// Finds the entries that contradict an earlier one of the same name.
pub(super) struct Repetitions {
    hasher: RandomState,
    /// Hashes of names and contents, since the entries would take ten times the file's size.
    seen: HashMap<u64, u64>,
}

impl Repetitions {
    pub(super) fn new() -> Self {
        Self { hasher: RandomState::new(), seen: HashMap::new() }
    }

    pub(super) fn add(&mut self, kind: &Kind, entry: &Value) -> Option<Fault> {
        // The bindings of a headers exchange differ only in their arguments.
        if kind.key == "bindings" {
            return None;
        }

        let fields = entry.as_object()?.iter().filter(|(_, value)| **value != json!({}));
        let content = self.hasher.hash_one(fields.collect::<Vec<_>>());
        let name = kind.describe(entry);
        self.seen.insert(self.hasher.hash_one(&name), content).filter(|other| *other != content)?;
        let text = format!("{name} is in the file twice, with different contents; keep one");
        Some(Fault::new(Weight::Misread, kind.identity.last().copied()?, text))
    }
}

fn unknown(path: String, intended: Option<&str>) -> Fault {
    match intended {
        Some(key) => Fault::new(
            Weight::Misread,
            path,
            format!("RabbitMQ ignores this key; did you mean `{key}`?"),
        ),
        None => Fault::warning(path, "RabbitMQ ignores this key"),
    }
}

/// The queue argument that this is, or almost is, even without its `x-`.
fn meant_argument(key: &str) -> Option<&'static str> {
    known::queue_arguments()
        .find(|argument| *argument == key)
        .or_else(|| near_miss(key, known::queue_arguments()))
        .or_else(|| near_miss(&format!("x-{key}"), known::queue_arguments()))
}

/// The real key that differs only in case, punctuation or one letter.
fn near_miss(key: &str, real: impl Iterator<Item = &'static str>) -> Option<&'static str> {
    let letters = |key: &str| key.to_lowercase().replace(['_', '-', ' '], "");
    let written = letters(key);
    let synonym = SYNONYMS.iter().find(|(word, _)| *word == written).map(|(_, key)| *key);

    let distance = |real: &'static str| {
        let (own, is_synonym) = (letters(real), synonym == Some(real));
        let is_close = own.len().abs_diff(written.len()) <= 1;
        let is_singular =
            written.strip_suffix('y').is_some_and(|stem| own.strip_suffix("ies") == Some(stem));
        if is_synonym || is_singular {
            Some(1)
        } else {
            is_close.then(|| strsim::osa_distance(&own, &written))
        }
    };
    let close = real.filter_map(|real| Some((distance(real).filter(|edits| *edits <= 1)?, real)));
    close.min().map(|(_, real)| real)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exported_queue_can_be_converted_by_its_argument_alone() {
        let queue = |kind, argument| serde_json::json!({"name": "q", "type": kind, "arguments": {"x-queue-type": argument}});
        assert!(in_queue(&queue("classic", "quorum"), "classic", true).is_empty());
        assert_eq!(in_queue(&queue("quorum", "classic"), "classic", true).len(), 1);
    }
}
