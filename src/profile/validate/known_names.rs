//! Finds settings, plugins and versions that RabbitMQ does not have. A broker does not start with any of them.
//!
//! A name that resembles a known one is a mistake. Any other name causes only a warning, because it may come from a
//! newer RabbitMQ or from a community plugin.
//!
//! Source: RabbitMQ 3.10.8, 4.0.5, 4.2.5 and 4.3.6. `scripts/rabbitmq-names` writes both lists.

use super::raw::RawProfile;
use crate::profile::errors::Diagnostics;
use crate::profile::{Image, Warning};
use crate::tools::rabbitmq::versions::{NEWEST, Series};
use crate::tools::yaml::sanitize;

/// The keys of rabbitmq.conf, one in each line. `*` stands for a part that the user chooses.
const KEYS: &str = include_str!("known_keys.txt");
/// The plugins that come with RabbitMQ, one in each line.
const PLUGINS: &str = include_str!("known_plugins.txt");

/// Returns why a name in `plugins` is wrong.
pub(super) fn plugin_mistake(name: &str) -> Option<String> {
    let full = format!("rabbitmq_{}", name.to_lowercase().replace('-', "_").trim_start_matches("rabbitmq_"));
    if let Some(meant) = closest(&full, PLUGINS.lines(), 1) {
        return (meant != name).then(|| format!("unknown plugin `{}`; did you mean `{meant}`?", sanitize(name)));
    }
    let is_name = name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_');
    (!is_name).then(|| format!("expected a plugin such as rabbitmq_mqtt, found `{}`", sanitize(name)))
}

/// Refuses misspelled keys, and lines such as `heartbeat: 30`. No message repeats a line: it may be a secret.
pub(super) fn check_configuration(text: &str, errors: &mut Diagnostics) {
    for line in setting_lines(text) {
        if !line.contains('=') {
            errors.at_line(&["configuration"], line, "expected `KEY = VALUE`, as in rabbitmq.conf");
        } else if let Some(meant) = unknown_key(line).and_then(intended_key) {
            errors.at_line(&["configuration"], line, format!("unknown setting; did you mean `{}`?", sanitize(&meant)));
        }
    }
}

pub(super) fn warnings(file: &RawProfile, image: &Image) -> Vec<Warning> {
    let warning = |path: &str, text: String| Warning { path: path.to_owned(), text };
    let mut warnings = Vec::new();
    // A line without a value may be a secret in base64.
    let lines = setting_lines(file.configuration.unwrap_or_default()).filter(|line| !line.ends_with('='));
    for key in lines.filter_map(unknown_key).filter(|key| intended_key(key).is_none()) {
        let text = format!("no broker starts with `{}` unless a plugin defines this setting", sanitize(key));
        warnings.push(warning("configuration", text));
    }
    if image.repository != Image::REPOSITORY {
        return warnings;
    }
    for plugin in file.plugins.iter().filter(|plugin| PLUGINS.lines().all(|known| known != **plugin)) {
        warnings
            .push(warning("plugins", format!("the official image lacks `{plugin}`; use an image that contains it")));
    }
    if let Some(series) = Series::parse(&image.tag).filter(|series| *series > NEWEST) {
        let text = format!("this mqctl supports RabbitMQ up to {NEWEST}; check that {series} exists");
        warnings.push(warning(if file.version_tag.is_some() { "version" } else { "image.tag" }, text));
    }
    warnings
}

/// Returns the lines that must be settings. There are none if the text has a Helm template or a value of several lines.
fn setting_lines(text: &str) -> impl Iterator<Item = &str> {
    let text = if text.contains("{{") || text.contains("'''") { "" } else { text };
    text.lines()
        .map(str::trim)
        .filter(|line| !(line.is_empty() || line.starts_with('#') || line.starts_with("include ")))
}

/// Returns the key of a line if RabbitMQ does not have it.
fn unknown_key(line: &str) -> Option<&str> {
    let key = line.split_once('=')?.0.trim();
    // A backslash makes a dot part of a name, as in `default_users.a\.b.tags`.
    (!key.contains('\\') && keys_like(key).all(|known| known != key)).then_some(key)
}

fn intended_key(key: &str) -> Option<String> {
    closest(key, keys_like(key), 2)
}

/// Returns the known keys, with each `*` replaced by the part that `key` has in its place.
fn keys_like(key: &str) -> impl Iterator<Item = String> {
    let parts: Vec<&str> = key.split('.').collect();
    KEYS.lines().filter_map(move |known| {
        let fill = |(index, part)| if part == "*" { parts.get(index).copied() } else { Some(part) };
        Some(known.split('.').enumerate().map(fill).collect::<Option<Vec<_>>>()?.join("."))
    })
}

/// Returns the most similar name, if at most `max_edits` characters differ.
fn closest<T: AsRef<str>>(name: &str, known: impl Iterator<Item = T>, max_edits: usize) -> Option<T> {
    let candidates = known.filter(|known| known.as_ref().len().abs_diff(name.len()) <= max_edits);
    let distances = candidates.map(|known| (strsim::osa_distance(known.as_ref(), name), known));
    distances.filter(|(edits, _)| *edits <= max_edits).min_by_key(|(edits, _)| *edits).map(|(_, known)| known)
}
