//! Expands `resources`, `plugins`, `configuration`, `defaultQueueType` and `tls` into chart values,
//! and `version` into an image tag. The `values:` checks run afterward, so they cover these fields
//! too.

use serde_json::{Map, Value, json};

use super::raw::RawProfile;
use super::tls::RawTls;
use crate::chart::default_values::Path;
use crate::chart::families::table::{PluginFormat, ShortcutValues};
use crate::chart::{self, ChartRef};
use crate::profile::default_queue_type::{self, DefaultQueueType};
use crate::profile::errors::Diagnostics;
use crate::profile::shortcuts::Shortcut;
use crate::profile::tls::generated_secret;

/// Rejects `version` if the profile also sets an image tag, or if the chart doesn't run the
/// official image.
pub(super) fn check_version(file: &RawProfile, chart: &ChartRef, errors: &mut Diagnostics) {
    if file.version_tag.is_none() {
        return;
    }

    if !chart.shortcuts().is_some_and(|table| table.runs_official_image) {
        let text = "mqctl doesn't know this chart's image tags; set `image.repository` and \
             `image.tag` instead, or switch to the official image with `mqctl migrate`";
        errors.at_key(&["version"], text);
    } else if file.image.tag.is_some() {
        refuse_both(&["version"], &["image", "tag"], errors);
    }
}

fn refuse_both(field: &[&str], other: &[&str], errors: &mut Diagnostics) {
    let line = errors.line_of(field);
    let text = format!("also set by `{}` on line {line}; keep only one of them", field.join("."));
    errors.at_key(other, text);
}

/// Expands the profile's shortcuts into `values`, and returns the ones that were applied.
pub(super) fn apply(
    file: &RawProfile,
    release: &str,
    chart: &ChartRef,
    values: &mut Map<String, Value>,
    errors: &mut Diagnostics,
) -> Vec<Shortcut> {
    let mut applied = Vec::new();
    for RequestedValue { field, path, content } in requested_values(file, release, chart) {
        let path = match path {
            Ok(path) => path,
            Err(instead) => {
                let text = format!("not supported for this chart; under `values:`, add {instead}");
                errors.at_key(&field[..1], text);
                continue;
            }
        };

        let existing = chart::find_in(values, path);
        if existing.is_some_and(|value| !chart::is_empty(value)) {
            refuse_both(field, &[&["values"], path].concat(), errors);
            continue;
        }

        chart::set_in(values, path, content);
        applied.push(Shortcut { field, value: path });
    }
    applied
}

/// The chart value that a shortcut expands to.
struct RequestedValue {
    field: Path,
    /// The value's path, or what the user has to set under `values:` instead.
    path: Result<Path, &'static str>,
    content: Value,
}

fn requested_values(file: &RawProfile, release: &str, chart: &ChartRef) -> Vec<RequestedValue> {
    let Some(table) = chart.shortcuts() else { return Vec::new() };
    let mut requested = Vec::new();

    if let Some(resources) = file.resources {
        requested.push(RequestedValue {
            field: &["resources"],
            path: Ok(table.resources),
            content: Value::Object(resources.clone()),
        });
    }

    if !file.plugins.is_empty() {
        let content = match table.plugin_format {
            PluginFormat::Text { default } => {
                let mut plugins = vec![default];
                plugins.extend(file.plugins.iter().copied().filter(|plugin| *plugin != default));
                json!(plugins.join(" "))
            }
            PluginFormat::List => json!(file.plugins),
        };
        requested.push(RequestedValue { field: &["plugins"], path: Ok(table.plugins), content });
    }

    if let Some(configuration) = file.configuration {
        requested.push(RequestedValue {
            field: &["configuration"],
            path: Ok(table.configuration),
            content: configuration.into(),
        });
    }

    requested.extend(queue_type_value(file, chart));
    requested.extend(tls_values(&file.tls, release, chart, table));
    requested
}

fn queue_type_value(file: &RawProfile, chart: &ChartRef) -> Option<RequestedValue> {
    const PATH: Path = &[default_queue_type::KEY];

    let queue_type = file.default_queue_type?;
    let path = match (chart, queue_type) {
        (ChartRef::Builtin, _) => Ok(PATH),
        // Other charts use RabbitMQ's default, which is already classic.
        (_, DefaultQueueType::Classic) => return None,
        (_, DefaultQueueType::Quorum) => {
            Err("`default_queue_type = quorum` to the chart's rabbitmq.conf")
        }
    };
    Some(RequestedValue { field: PATH, path, content: queue_type.as_str().into() })
}

fn tls_values(
    tls: &RawTls,
    release: &str,
    chart: &ChartRef,
    table: &ShortcutValues,
) -> Vec<RequestedValue> {
    let mut requested = Vec::new();

    let generated = tls.is_generated.then(|| generated_secret(release));
    if let Some(secret) = tls.secret.or(generated.as_deref()) {
        requested.push(RequestedValue {
            field: if tls.is_generated { &["tls", "generate"] } else { &["tls", "secret"] },
            path: table.tls_secret,
            content: secret.into(),
        });
    }

    // For other charts, the error about the Secret covers the whole section.
    if *chart != ChartRef::Builtin {
        return requested;
    }

    let flags: [(Path, Option<bool>); 2] = [
        (&["tls", "plainListeners"], tls.plain_listeners),
        (&["tls", "betweenNodes"], tls.between_nodes),
    ];
    for (path, flag) in flags {
        if let Some(flag) = flag {
            requested.push(RequestedValue { field: path, path: Ok(path), content: flag.into() });
        }
    }
    requested
}

/// Rejects a `defaultQueueType` that the chart's configuration would silently override.
pub(super) fn check_queue_type(
    file: &RawProfile,
    chart: &ChartRef,
    values: &Map<String, Value>,
    errors: &mut Diagnostics,
) {
    let lines =
        chart.shortcuts().and_then(|table| chart::find_in(values, table.configuration)?.as_str());
    if let Some(requested) = file.default_queue_type
        && let Some(configured) = lines.and_then(default_queue_type::in_configuration)
        && requested.as_str() != configured
    {
        let text =
            "conflicts with `default_queue_type` in the configuration; keep only one of them";
        errors.at_key(&[default_queue_type::KEY], text);
    }
}
