//! Checks the `values:` of a profile. Refuses keys that mqctl sets, keys that the chart refuses or ignores, values that
//! Kubernetes refuses, settings that contradict the profile, and secrets.

use serde_json::{Map, Value};

use super::kubernetes;
use super::raw::RawProfile;
use super::secrets::secrets;
use super::settings::{ProfileSettings, Refused, contradictions, wants_proxy_protocol};
use crate::chart::chart_ref::ChartRef;
use crate::chart::{self, Violation};
use crate::profile::Warning;
use crate::profile::errors::{Diagnostics, nearest};
use crate::tools::secret::in_values::at;
use crate::tools::yaml::{self, sanitize};

/// Returns the values that the user has set. Removes a refused key if it only repeats the chart's default or a field of
/// the profile.
pub(super) fn values(file: &RawProfile, profile: &ProfileSettings<'_>, errors: &mut Diagnostics) -> Map<String, Value> {
    let mut values = file.values.clone();
    refuse_keys(file, profile.chart, &mut values, errors);
    refuse_by_schema(&values, profile.chart, errors);
    let mut refused = contradictions(&values, profile);
    refused.extend(secrets(&values, profile.chart, &refused));
    report(refused, &values, errors);
    report(kubernetes::refused(&values), &values, errors);
    values
}

/// Returns warnings about values that only some clusters accept, and about listeners that accept only connections from
/// a proxy.
pub(super) fn warnings(values: &Map<String, Value>) -> Vec<Warning> {
    let mut warnings = kubernetes::warnings(values);
    for (path, value) in yaml::walk(values) {
        if value.as_str().is_some_and(wants_proxy_protocol) {
            let text = "`proxy_protocol` refuses clients inside the cluster: it accepts only connections from a proxy";
            warnings.push(Warning { path: format!("values.{}", path.join(".")), text: text.to_owned() });
        }
    }
    warnings
}

fn in_values(path: &[String]) -> Vec<&str> {
    std::iter::once("values").chain(path.iter().map(String::as_str)).collect()
}

/// Refuses keys that mqctl sets itself, keys that must keep the chart's default, and keys that the chart ignores.
fn refuse_keys(file: &RawProfile, chart: &ChartRef, values: &mut Map<String, Value>, errors: &mut Diagnostics) {
    let mut reserved: Vec<(Vec<&str>, Option<&str>, String)> = Vec::new();
    for (path, field) in chart.own_values() {
        reserved.push((path, Some(field), format!("mqctl sets this key itself; use `{field}`")));
    }
    if let ChartRef::External(chart) = chart {
        reserved.extend(chart.reserved_values().into_iter().map(|(path, why)| (path, None, why)));
    }
    let contents = chart.contents();
    for (key, field, why) in reserved {
        let Some(value) = chart::find_in(values, &key) else { continue };
        if contents.is_default(&key, value) || field.is_some_and(|field| repeats(file, field, value)) {
            remove(values, &key);
        } else {
            errors.at_key(&[&["values"], &key[..]].concat(), why);
        }
    }
}

/// Returns whether a value repeats the profile's own field. Some charts have a separate value for the registry of an
/// image, so a part of the image's name is enough.
fn repeats(file: &RawProfile, field: &str, value: &Value) -> bool {
    let own = match field {
        "image.repository" => {
            let (Some(whole), Some(part)) = (file.repository, value.as_str()) else { return false };
            return whole == part || whole.ends_with(&format!("/{part}")) || whole.starts_with(&format!("{part}/"));
        }
        "image.tag" => file.tag,
        "storage.class" => file.class,
        "storage.size" => file.size,
        "credentials.username" => file.username,
        "replicas" => return file.replicas.is_some() && value.as_i64() == file.replicas,
        _ => None,
    };
    own.is_some() && value.as_str() == own
}

/// Removes a value, and the mappings that are empty without it.
pub(crate) fn remove(values: &mut Map<String, Value>, path: &[&str]) {
    match path {
        [] => {}
        [key] => drop(values.remove(*key)),
        [key, rest @ ..] => {
            let Some(Value::Object(inner)) = values.get_mut(*key) else { return };
            remove(inner, rest);
            if inner.is_empty() {
                values.remove(*key);
            }
        }
    }
}

/// Reports refused settings, except those at a value that already has a mistake.
fn report(mut refused: Vec<Refused>, values: &Map<String, Value>, errors: &mut Diagnostics) {
    refused.retain(|refused| !errors.has(&in_values(&refused.path)));
    for Refused { path, line, text } in refused {
        let found = path.split_first().and_then(|(key, rest)| at(values.get(key)?, rest)?.as_str());
        match line.and_then(|line| found?.lines().nth(line)) {
            Some(line) => errors.at_line(&in_values(&path), line, text),
            None => errors.at_value(&in_values(&path), text),
        }
    }
}

/// Refuses values that violate the chart's schema. Helm would refuse them when it renders the chart.
fn refuse_by_schema(values: &Map<String, Value>, chart: &ChartRef, errors: &mut Diagnostics) {
    let values = Value::Object(values.clone());
    for Violation { path, what } in chart::violations(&chart.contents().schema, &values) {
        let path = in_values(&path);
        if (1..=path.len()).any(|end| errors.has(&path[..end])) {
            continue;
        }
        match what {
            chart::Refused::Key(known) => errors.at_key(&path, unknown(chart, &path[1..], &known)),
            chart::Refused::Value(expected) => errors.at_value(&path, format!("the chart expects {expected}")),
        }
    }
}

/// Keys of other charts, and the keys of the built-in chart with the same meaning.
const EQUIVALENT_KEYS: [(&str, &str); 14] = [
    ("advancedConfig", "advancedConfiguration"),
    ("config", "configuration"),
    ("customConfig", "configuration"),
    ("env", "extraEnv"),
    ("extraConfiguration", "configuration"),
    ("extraEnvVars", "extraEnv"),
    ("extraPlugins", "plugins"),
    ("additionalPlugins", "plugins"),
    ("image.imagePullPolicy", "image.pullPolicy"),
    ("imagePullSecrets", "image.pullSecrets"),
    ("pdb", "podDisruptionBudget"),
    ("rabbitmqErlangArgs", "erlangArguments"),
    ("persistence", "storage"),
    ("replicaCount", "replicas"),
];

/// Keys under which users expect to write a broker's definitions.
const DEFINITION_KEYS: [&str; 10] = [
    "bindings",
    "definitions",
    "exchanges",
    "extraUsers",
    "loadDefinition",
    "permissions",
    "policies",
    "queues",
    "users",
    "vhosts",
];

fn unknown(chart: &ChartRef, path: &[&str], known: &[String]) -> String {
    let (key, dotted) = (path.last().copied().unwrap_or_default(), path.join("."));
    let builtin = *chart == ChartRef::Builtin;
    if builtin && matches!(dotted.as_str(), "users" | "extraUsers") {
        return USERS.to_owned();
    }
    if builtin && DEFINITION_KEYS.contains(&dotted.as_str()) {
        return "unknown key; the profile's `definitions: FILE` imports users, queues and policies".to_owned();
    }
    if let Some((_, own)) = EQUIVALENT_KEYS.iter().find(|(other, _)| builtin && *other == dotted) {
        return format!("unknown key; did you mean `{own}`?");
    }
    let known: Vec<&str> = known.iter().map(String::as_str).collect();
    match nearest(key, &known) {
        Some(near) => {
            let suggestion = [&path[..path.len() - 1], &[near]].concat().join(".");
            format!("unknown key; did you mean `{}`?", sanitize(&suggestion))
        }
        None if known.len() < 7 => format!("unknown key; known here: {}", known.join(", ")),
        None => "unknown key".to_owned(),
    }
}

/// The commands pass the password through a pipe, so that no file and no argument contains it.
const USERS: &str = "unknown key; the built-in chart creates one user. Add others when the brokers run, each with the \
     password of its Secret:\n\
     \x20          kubectl get secret SECRET --output go-template='{{.data.KEY | base64decode}}' |\n\
     \x20            kubectl exec --stdin POD --container rabbitmq -- rabbitmqctl add_user USER\n\
     \x20          kubectl exec POD --container rabbitmq -- rabbitmqctl set_permissions USER '.*' '.*' '.*'";
