//! Finds removals that masking would hide. A plan shows `(masked) -> (masked)` both for a new
//! password and for a definitions file that lost its users.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use regex::Regex;
use serde_json::Value;
use similar::{Algorithm, capture_diff_slices};

use super::{Side, child_path, has_named_items, item_name, object_name};
use crate::kube::objects::kind;
use crate::system::pattern::pattern;
use crate::system::secret::KEYS;
use crate::system::secret::in_values::{MASK, is_conf, masked, spots};

/// Returns the object's masked fields that lose content, such as `Secret/q data.definitions.json`.
pub(super) fn in_changed_object(before: &Value, after: &Value) -> Vec<String> {
    let mut paths = Vec::new();
    if kind(before) == "Secret" {
        let new = files(after);
        for (key, text) in files(before) {
            let new_text = new.iter().find(|(other, _)| *other == key).map_or("", |(_, text)| text);
            if text_loses_something(&secret_part(&key, &text), &secret_part(&key, new_text)) {
                paths.push(format!("data.{key}"));
            }
        }
    } else {
        let before = without_checksums(before);
        let after = without_checksums(after);
        let old = Side { value: &before, shown: &masked(&before) };
        let new = Side { value: &after, shown: &masked(&after) };
        search(&mut paths, "", old, new);
    }

    paths.retain(|path| holds_content(kind(before), path));
    paths.iter().map(|path| format!("{} {path}", object_name(before))).collect()
}

/// Whether removing this field could lose anything. mqctl's own overrides replace probes and
/// resources, and its Secret replaces the chart's in the service account. None of those fields store
/// anything, and their paths say enough even if the values are masked.
pub(super) fn holds_content(kind: &str, path: &str) -> bool {
    static CONTAINER_TUNING: LazyLock<Regex> = LazyLock::new(|| {
        pattern(
            r"^spec\.template\.spec\.(containers|initContainers)\[[^\]]+\]\.(\w+Probe|resources)\b",
        )
    });

    match kind {
        "StatefulSet" => !CONTAINER_TUNING.is_match(path),
        "ServiceAccount" => !path.starts_with("secrets"),
        _ => true,
    }
}

/// Returns the keys of a live Secret that hold something that neither Helm revision has a copy of,
/// and that Helm would overwrite or delete on its way from `last` to `next`.
pub(crate) fn overwritten_edits(
    live: &Value,
    last: Option<&Value>,
    next: Option<&Value>,
) -> Vec<String> {
    let recorded: Vec<_> = last.into_iter().chain(next).flat_map(files).collect();

    let mut keys = Vec::new();
    for (key, text) in files(live) {
        let copies: Vec<_> = recorded.iter().filter(|(other, _)| *other == key).collect();
        let has_copy =
            |line: &str| copies.iter().any(|(_, copy)| copy.lines().any(|it| it == line));

        // Helm leaves added keys alone, unless it deletes the whole Secret.
        let is_kept = copies.is_empty() && next.is_some();
        if !is_kept && !text.lines().all(|it| has_copy(it) || secret_part(&key, it).is_empty()) {
            keys.push(key);
        }
    }
    keys
}

/// Some charts keep all of rabbitmq.conf in a Secret, but its ordinary settings are as safe to
/// remove there as in a ConfigMap. In any other file, every line may be a secret.
fn secret_part(key: &str, text: &str) -> String {
    let is_ordinary =
        |line: &str| key == "rabbitmq.conf" && is_conf(line) && spots(&line.into()).is_empty();
    text.split_inclusive('\n').filter(|line| !is_ordinary(line)).collect()
}

/// An annotation such as `checksum/secret` is masked because of its name, but it only reflects
/// another object.
fn without_checksums(object: &Value) -> Value {
    let mut object = object.clone();
    if let Some(Value::Object(annotations)) =
        object.pointer_mut("/spec/template/metadata/annotations")
    {
        annotations.retain(|key, _| !key.starts_with("checksum/"));
    }
    object
}

/// Returns the keys of a removed Secret. The Erlang cookie and password don't count, because
/// mqctl's Secret also holds them.
pub(super) fn in_removed_object(object: &Value) -> Vec<String> {
    if kind(object) != "Secret" {
        return Vec::new();
    }

    let is_credential = |key: &str| key == "username" || KEYS.iter().any(|(own, _)| *own == key);
    let lost =
        files(object).into_iter().filter(|(key, text)| !is_credential(key) && !text.is_empty());
    lost.map(|(key, _)| format!("{} data.{key}", object_name(object))).collect()
}

/// Returns a Secret's keys and decoded values. Binary data stays encoded.
fn files(secret: &Value) -> Vec<(String, String)> {
    let mut files = Vec::new();
    for (key, data) in secret["data"].as_object().into_iter().flatten() {
        let data = data.as_str().unwrap_or_default();
        let bytes = STANDARD.decode(data.replace('\n', "")).ok();
        let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
        files.push((key.clone(), text.unwrap_or_else(|| data.to_owned())));
    }

    for (key, text) in secret["stringData"].as_object().into_iter().flatten() {
        files.push((key.clone(), text.as_str().unwrap_or_default().to_owned()));
    }
    files
}

/// Collects the paths at or under `path` whose masked values lose content.
fn search(paths: &mut Vec<String>, path: &str, before: Side<'_>, after: Side<'_>) {
    let is_masked = before.value != before.shown || after.value != after.shown;
    if before.value == after.value || !is_masked {
        return;
    }

    let loses = match (before.value, after.value) {
        (Value::Object(old), Value::Object(new)) => {
            // A variable that now comes from a Secret still has a value.
            for key in old.keys().filter(|key| *key != "value" || !new.contains_key("valueFrom")) {
                search(paths, &child_path(path, key), before.get(key), after.get(key));
            }
            false
        }
        (Value::Array(old), Value::Array(new)) if has_named_items(old) && has_named_items(new) => {
            for name in old.iter().filter_map(item_name) {
                search(paths, &format!("{path}[{name}]"), before.item(name), after.item(name));
            }
            false
        }
        (Value::String(old), Value::String(new)) if before.shown != MASK && after.shown != MASK => {
            loses_masked_setting(old, before.shown.as_str().unwrap_or_default(), new)
        }
        (old, new) => text_loses_something(&as_text(old), &as_text(new)),
    };
    if loses {
        paths.push(path.to_owned());
    }
}

fn as_text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Checks only the masked lines of a config file, because the plan shows the rest.
fn loses_masked_setting(old: &str, shown: &str, new: &str) -> bool {
    let masked_lines = old.lines().zip(shown.lines()).filter(|(line, shown)| line != shown);
    let remaining = labels(new);
    masked_lines.map(|(line, _)| line).any(|line| !labels(&significant(line)).is_subset(&remaining))
}

/// Returns whether text in any format loses a setting or a named entry, or loses words without
/// replacing them.
fn text_loses_something(old: &str, new: &str) -> bool {
    let old = significant(old);
    let new = significant(new);
    if !labels(&old).is_subset(&labels(&new)) {
        return true;
    }

    let old = words(&old);
    let new = words(&new);
    let count = |all: &[&str], word: &str| all.iter().filter(|other| **other == word).count();
    capture_diff_slices(Algorithm::Myers, &old, &new).iter().any(|change| {
        // Words that merely moved aren't lost.
        change.old_range().len() > change.new_range().len()
            && old[change.old_range()].iter().any(|word| count(&new, word) < count(&old, word))
    })
}

/// Strips whatever can safely shrink: comments, the broker list, the password (which mqctl's Secret
/// holds), and PEM bodies.
fn significant(text: &str) -> String {
    const IGNORED_PREFIXES: [&str; 3] =
        ["#", "cluster_formation.classic_config.nodes.", "default_pass "];
    static PEM: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"-----BEGIN [^-]*-----[^-]*-----END [^-]*-----"));

    let text = PEM.replace_all(text, "PEM");
    let mut lines: Vec<&str> = text.lines().map(str::trim).collect();
    lines.retain(|line| !IGNORED_PREFIXES.iter().any(|start| line.starts_with(start)));
    lines.join("\n")
}

/// Returns the keys of non-empty settings and the names of JSON entries.
fn labels(text: &str) -> BTreeSet<&str> {
    static LABEL: LazyLock<Regex> = LazyLock::new(|| {
        pattern(r#"(?m)^[ \t]*([\w.-]+)[ \t]*=[ \t]*[^=\s]|"name"\s*:\s*"([^"]*)""#)
    });

    LABEL
        .captures_iter(text)
        .filter_map(|groups| Some(groups.get(1).or(groups.get(2))?.as_str()))
        .collect()
}

fn words(text: &str) -> Vec<&str> {
    text.split(|c: char| c.is_whitespace() || "\"',:=<>{}[]".contains(c))
        .filter(|word| !word.is_empty())
        .collect()
}
