//! Finds settings, plugins and versions that don't exist in RabbitMQ. Any of them would keep a
//! broker from starting.
//!
//! A name that resembles a known one is an error, unless the image is newer than the lists. Any
//! other unknown name is only a warning, because it may come from a community plugin.
//!
//! Source: RabbitMQ 3.10.8, 4.0.5, 4.2.5 and 4.3.6. `scripts/rabbitmq-names` generates the keys.

use std::collections::HashSet;
use std::sync::LazyLock;

use crate::profile::errors::Diagnostics;
use crate::profile::{Image, Profile, Warning};
use crate::rabbitmq::versions::{NEWEST_KNOWN, NEWEST_TESTED, Series};
use crate::rabbitmq::{plugins, wal};
use crate::system::conf;
use crate::system::yaml::sanitize;

/// The rabbitmq.conf keys, one per line. `*` matches a user-defined segment.
const KEYS: &str = include_str!("known_keys.txt");

/// A configuration can have thousands of lines.
static KNOWN: LazyLock<KnownKeys> = LazyLock::new(|| KnownKeys {
    exact: KEYS.lines().collect(),
    with_names: KEYS.lines().filter(|key| key.contains('*')).collect(),
});

struct KnownKeys {
    exact: HashSet<&'static str>,
    with_names: Vec<&'static str>,
}

/// Whether an image with this tag may have settings and plugins that the lists lack.
fn is_newer_than_lists(tag: &str) -> bool {
    Series::parse(tag) > Some(NEWEST_TESTED)
}

/// Why a name in `plugins` is invalid for this image tag.
pub(super) fn plugin_error(name: &str, tag: &str) -> Option<String> {
    let normalized = name.to_lowercase().replace('-', "_");
    let full_name = format!("rabbitmq_{}", normalized.trim_start_matches("rabbitmq_"));
    let is_well_formed = name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_');

    let written = sanitize(name);
    match closest(&full_name, plugins::BUNDLED.iter().map(|plugin| plugin.name), 1) {
        Some(suggestion) if suggestion == name => None,
        _ if is_well_formed && name == full_name && is_newer_than_lists(tag) => None,
        Some(suggestion) => {
            Some(format!("unknown plugin `{written}`; did you mean `{suggestion}`?"))
        }
        None if is_well_formed => None,
        None => Some(format!("expected a plugin such as rabbitmq_mqtt, found `{written}`")),
    }
}

/// Rejects misspelled keys and malformed lines such as `heartbeat: 30`. Messages never echo a line,
/// since it could be a secret.
pub(super) fn check_configuration(text: &str, tag: &str, errors: &mut Diagnostics) {
    for line in setting_lines(text) {
        if conf::setting(line).is_none() {
            errors.at_line(&["configuration"], line, "expected `KEY = VALUE`, as in rabbitmq.conf");
        } else if !is_newer_than_lists(tag)
            && let Some(suggestion) = unknown_key(line).and_then(intended_key)
        {
            let message = format!("unknown setting; did you mean `{}`?", sanitize(&suggestion));
            errors.at_line(&["configuration"], line, message);
        }
    }
}

pub(super) fn warnings(profile: &Profile, configuration: &str, enabled: &[&str]) -> Vec<Warning> {
    let image = &profile.image;
    let is_newer = is_newer_than_lists(&image.tag);

    let mut warnings = Vec::new();
    for line in setting_lines(configuration) {
        // A line ending in `=` could be a base64-encoded secret.
        if !line.ends_with('=')
            && let Some(key) = unknown_key(line)
            && (is_newer || intended_key(key).is_none())
        {
            let key = sanitize(key);
            let source = if is_newer { "this version or a plugin" } else { "a plugin" };
            let text = format!(
                "unknown setting `{key}`; the brokers won't start unless {source} defines it"
            );
            warnings.push(Warning::new("configuration", text));
        }
    }

    // A custom image could have any plugin or tag.
    if image.repository != Image::REPOSITORY {
        return warnings;
    }

    for &plugin in enabled {
        if !plugins::is_bundled(plugin) {
            let text = if is_newer {
                format!("unknown plugin `{plugin}`; make sure that the image includes it")
            } else {
                format!("the official image doesn't include `{plugin}`; use an image that does")
            };
            warnings.push(Warning::new("plugins", text));
        }
    }

    if let Some(series) = Series::parse(&image.tag)
        && series > NEWEST_KNOWN
    {
        let field = if profile.has_version { "version" } else { "image.tag" };
        let text = format!(
            "this version of mqctl knows RabbitMQ up to {NEWEST_KNOWN}; check that {series} exists, \
             and read its release notes"
        );
        warnings.push(Warning::new(field, text));
    }
    warnings
}

/// Warns about settings that have a different key in the profile's RabbitMQ version.
pub(super) fn moved_key_warnings(profile: &Profile) -> Vec<Warning> {
    let Some(series) = Series::parse(&profile.image.tag) else { return Vec::new() };
    let lines = profile.broker_settings().lines;

    let mut warnings = Vec::new();
    for setting in wal::MOVED_SETTINGS {
        let right = wal::key(setting, series);
        let (wrong, effect) = if series >= wal::MOVED_IN {
            (format!("raft.{setting}"), "ignores")
        } else {
            (format!("quorum_queue.{setting}"), "won't start with")
        };

        if lines.contains_key(&wrong) {
            let text = format!("RabbitMQ {series} {effect} `{wrong}`; use `{right}` instead");
            warnings.push(Warning::new("configuration", text));
        }
    }
    warnings
}

/// Returns the lines that should be settings, or none if the text contains a Helm template or a
/// multiline value.
fn setting_lines(text: &str) -> impl Iterator<Item = &str> {
    let text = if text.contains("{{") || text.contains("'''") { "" } else { text };
    text.lines()
        .map(str::trim)
        .filter(|line| !(line.is_empty() || line.starts_with('#') || line.starts_with("include ")))
}

/// Returns the line's key if RabbitMQ doesn't recognize it.
fn unknown_key(line: &str) -> Option<&str> {
    let key = conf::setting(line)?.key;

    // A backslash escapes a dot in a name, as in `default_users.a\.b.tags`.
    if key.contains('\\') || is_known_setting(key) {
        return None;
    }
    Some(key)
}

/// Whether RabbitMQ or one of its bundled plugins has this rabbitmq.conf key.
pub(crate) fn is_known_setting(key: &str) -> bool {
    let fits = |known: &&str| {
        let mut parts = key.split('.');
        known.split('.').all(|part| parts.next().is_some_and(|own| part == "*" || part == own))
            && parts.next().is_none()
    };
    KNOWN.exact.contains(key) || KNOWN.with_names.iter().any(fits)
}

fn intended_key(key: &str) -> Option<String> {
    closest(key, keys_like(key), 2)
}

/// Returns the known keys, with each `*` replaced by the corresponding segment of `key`.
fn keys_like(key: &str) -> impl Iterator<Item = String> {
    let parts: Vec<&str> = key.split('.').collect();
    KEYS.lines().filter_map(move |known| {
        let mut filled = Vec::new();
        for (index, part) in known.split('.').enumerate() {
            filled.push(if part == "*" { *parts.get(index)? } else { part });
        }
        Some(filled.join("."))
    })
}

/// Returns the closest name within `max_edits` edits.
fn closest<T: AsRef<str>>(
    name: &str,
    known: impl Iterator<Item = T>,
    max_edits: usize,
) -> Option<T> {
    known
        .filter(|known| known.as_ref().len().abs_diff(name.len()) <= max_edits)
        .map(|known| (strsim::osa_distance(known.as_ref(), name), known))
        .filter(|(edits, _)| *edits <= max_edits)
        .min_by_key(|(edits, _)| *edits)
        .map(|(_, known)| known)
}
