//! Turns `resources`, `plugins`, `configuration`, `defaultQueueType` and `tls` into values of the chart, and `version`
//! into an image tag. The checks of `values:` run afterwards, so they cover these fields too.

use serde_json::{Map, Value, json};

use super::known_names::plugin_mistake;
use super::raw::{RawProfile, Section, Text};
use crate::chart::families::table::{Path, PluginFormat};
use crate::chart::{self, ChartRef};
use crate::profile::default_queue_type::{self, DefaultQueueType};
use crate::profile::errors::Diagnostics;
use crate::profile::shortcuts::{Shortcut, is_version};
use crate::profile::tls::generated_secret;
use crate::tools::units::ParseError;

impl<'a> Section<'a> {
    /// Returns the tag of the official image for `version`.
    pub(super) fn version_tag(&self, errors: &mut Diagnostics) -> Option<String> {
        const EXPECTED: &str = "a RabbitMQ version with three numbers, such as 4.3.6";
        let parse = |text: &str| {
            if is_version(text) { Ok(format!("{text}-management")) } else { Err(ParseError(EXPECTED.to_owned())) }
        };
        self.parsed("version", Text::Form(EXPECTED), parse, errors)
    }

    pub(super) fn plugins(&self, errors: &mut Diagnostics) -> Vec<&'a str> {
        let mut plugins = Vec::new();
        for (index, name) in self.words("plugins", errors).unwrap_or_default().into_iter().enumerate() {
            match plugin_mistake(name) {
                Some(text) => errors.at_value(&["plugins", &index.to_string()], text),
                None if plugins.contains(&name) => {}
                None => plugins.push(name),
            }
        }
        plugins
    }
}

/// Refuses `version` if the profile also has an image tag, or if the chart does not run the official image.
pub(super) fn check_version(file: &RawProfile, chart: &ChartRef, errors: &mut Diagnostics) {
    if file.version_tag.is_none() {
        return;
    }
    if !chart.shortcuts().is_some_and(|table| table.runs_official_image) {
        let text = "mqctl does not know the image tags for this chart; set `image.repository` and `image.tag` instead";
        errors.at_key(&["version"], text);
    } else if file.tag.is_some() {
        refuse_both(&["version"], &["image", "tag"], errors);
    }
}

fn refuse_both(field: &[&str], other: &[&str], errors: &mut Diagnostics) {
    let line = errors.line_of(field);
    errors.at_key(other, format!("`{}` in line {line} sets this too; keep only one of them", field.join(".")));
}

/// Adds the shortcuts of the profile to the values, and returns those that it has added.
pub(super) fn apply(
    file: &RawProfile,
    release: &str,
    chart: &ChartRef,
    values: &mut Map<String, Value>,
    errors: &mut Diagnostics,
) -> Vec<Shortcut> {
    let mut applied = Vec::new();
    for RequestedValue { field, path, content } in requested_values(file, release, chart) {
        let Some(content) = content else { continue };
        match path {
            Err(instead) => {
                errors.at_key(&field[..1], format!("not supported for this chart; under `values:`, write {instead}"));
            }
            Ok(path) if chart::find_in(values, path).is_some_and(|own| !chart.contents().is_default(path, own)) => {
                refuse_both(field, &[&["values"], path].concat(), errors);
            }
            Ok(path) => {
                chart::set(values.entry(path[0]).or_insert(Value::Null), &path[1..], content);
                applied.push(Shortcut { field, value: path });
            }
        }
    }
    applied
}

/// The value of the chart that a shortcut stands for.
struct RequestedValue {
    field: Path,
    /// The path of the value, or what the user has to write under `values:` instead.
    path: Result<Path, &'static str>,
    /// `None` if the profile does not have the field.
    content: Option<Value>,
}

fn requested_values(file: &RawProfile, release: &str, chart: &ChartRef) -> [RequestedValue; 7] {
    let table = chart.shortcuts();
    let generated = file.tls.certificate.is_generated.then(|| generated_secret(release));
    // For another chart, the error about the Secret covers the whole section.
    let tls_flag = |path: Path, flag: Option<bool>| RequestedValue {
        field: path,
        path: Ok(path),
        content: flag.filter(|_| *chart == ChartRef::Builtin).map(Value::from),
    };
    let plugins = match table.map(|table| table.plugin_format) {
        Some(PluginFormat::Text { default }) => {
            let added = file.plugins.iter().copied().filter(|plugin| *plugin != default);
            json!(std::iter::once(default).chain(added).collect::<Vec<_>>().join(" "))
        }
        _ => json!(file.plugins),
    };
    [
        RequestedValue {
            field: &["resources"],
            path: table.map(|table| table.resources).ok_or("the chart's value for the container's resources"),
            content: file.resources.cloned().map(Value::Object),
        },
        RequestedValue {
            field: &["plugins"],
            path: table.map(|table| table.plugins).ok_or("the chart's value for enabled_plugins"),
            content: (!file.plugins.is_empty()).then_some(plugins),
        },
        RequestedValue {
            field: &["configuration"],
            path: table.map(|table| table.configuration).ok_or("the chart's value for rabbitmq.conf"),
            content: file.configuration.map(Value::from),
        },
        queue_type_value(file, chart),
        RequestedValue {
            field: if generated.is_some() { &["tls", "generate"] } else { &["tls", "secret"] },
            path: table.map_or(Err("the chart's values for TLS"), |table| table.tls_secret),
            content: file.tls.secret.or(generated.as_deref()).map(Value::from),
        },
        tls_flag(&["tls", "plainListeners"], file.tls.plain_listeners),
        tls_flag(&["tls", "betweenNodes"], file.tls.between_nodes),
    ]
}

fn queue_type_value(file: &RawProfile, chart: &ChartRef) -> RequestedValue {
    const PATH: Path = &[default_queue_type::KEY];
    let is_builtin = *chart == ChartRef::Builtin;

    // Other charts leave the type to RabbitMQ, so they need no value for classic.
    let requested = file.default_queue_type.filter(|kind| is_builtin || *kind != DefaultQueueType::Classic);
    RequestedValue {
        field: PATH,
        path: if is_builtin { Ok(PATH) } else { Err("`default_queue_type = quorum` into the chart's rabbitmq.conf") },
        content: requested.map(|kind| kind.as_str().into()),
    }
}

/// Refuses a `defaultQueueType` that a line of the chart's configuration would silently override.
pub(super) fn check_queue_type(
    file: &RawProfile,
    chart: &ChartRef,
    values: &Map<String, Value>,
    errors: &mut Diagnostics,
) {
    let lines = chart.shortcuts().and_then(|table| chart::find_in(values, table.configuration)?.as_str());
    if let (Some(field), Some(line)) = (file.default_queue_type, lines.and_then(default_queue_type::in_configuration))
        && field.as_str() != line
    {
        let text = "the configuration sets another `default_queue_type`; keep only one of them";
        errors.at_key(&[default_queue_type::KEY], text);
    }
}

/// Keys that users try for a common setting, and what the profile needs instead.
const GUESSES: [(&[&str], &str); 10] = [
    (&["memory", "mem", "ram", "memorylimit", "limits"], "resources: {limits: {memory: 2Gi}}"),
    (&["cpu", "cpus", "cores", "requests"], "resources: {requests: {cpu: 500m}}"),
    (&["mqtt", "protocols", "extraplugins", "additionalplugins", "enabledplugins"], "plugins: [rabbitmq_mqtt]"),
    (&["stomp"], "plugins: [rabbitmq_stomp]"),
    (&["stream", "streams"], "plugins: [rabbitmq_stream]"),
    (&["config", "conf", "rabbitmqconf", "extraconfiguration", "additionalconfig"], "configuration: \"KEY = VALUE\""),
    (&["ssl", "cert", "certificate", "amqps", "tlssecret"], "tls: {secret: NAME}"),
    (&["rabbitmqversion", "appversion"], "version: 4.3.6"),
    (&["disk", "volume", "persistence"], "storage: {size: 20Gi}"),
    (&["nodes", "brokers", "replicacount"], "replicas: 3"),
];

/// Returns the line that the user probably meant with an unknown key.
pub(super) fn line_for_guess(key: &str) -> Option<&'static str> {
    let key = key.to_lowercase().replace(['_', '-', '.'], "");
    GUESSES.iter().find(|(keys, _)| keys.contains(&key.as_str())).map(|(_, line)| *line)
}
