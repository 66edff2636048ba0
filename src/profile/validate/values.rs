//! Checks the `values:` of a profile. Refuses keys that mqctl sets, keys that the chart refuses or ignores, values that
//! Kubernetes refuses, settings that contradict the profile, and secrets.

use serde_json::{Map, Value};

use super::kubernetes;
use super::raw::RawProfile;
use super::secrets::secrets;
use super::settings::{ProfileSettings, Refused, contradictions, wants_proxy_protocol};
use super::shortcuts::line_for_guess;
use crate::chart::chart_ref::ChartRef;
use crate::chart::{self, Violation};
use crate::profile::errors::{Diagnostics, nearest};
use crate::profile::shortcuts::{Shortcut, path_in_profile};
use crate::profile::{Profile, Warning};
use crate::tools::secret::in_values::at;
use crate::tools::secret::references::reference;
use crate::tools::yaml::{self, sanitize};

/// Checks the values, including those that the shortcuts stand for. `schema` is the chart's values.schema.json.
pub(super) fn check(
    values: &Map<String, Value>,
    schema: &Value,
    profile: &ProfileSettings<'_>,
    errors: &mut Diagnostics,
) {
    refuse_by_schema(values, schema, profile, errors);
    let mut refused = contradictions(values, profile);
    refused.extend(secrets(values, profile.chart, &refused));
    report(refused, values, profile.shortcuts, errors);
    report(kubernetes::refused(values), values, profile.shortcuts, errors);
}

/// Returns warnings about values that only some clusters accept, and about listeners that accept only connections from
/// a proxy.
pub(super) fn warnings(profile: &Profile) -> Vec<Warning> {
    let Profile { values, shortcuts, .. } = profile;
    let mut warnings = kubernetes::warnings(values);
    for (path, value) in yaml::walk(values) {
        if value.as_str().is_some_and(wants_proxy_protocol) {
            let text = "`proxy_protocol` refuses clients inside the cluster: it accepts only connections from a proxy";
            warnings.push(Warning { path: path_in_profile(shortcuts, &path).join("."), text: text.to_owned() });
        }
    }
    warnings
}

/// Returns the content of `values:`. Refuses keys that mqctl sets itself, keys that must keep the chart's default, and
/// keys that the chart ignores. Removes such a key if it only repeats the chart's default or a field of the profile.
pub(super) fn without_reserved_keys(
    file: &RawProfile,
    chart: &ChartRef,
    errors: &mut Diagnostics,
) -> Map<String, Value> {
    let mut values = file.values.clone();
    let mut reserved: Vec<(Vec<&str>, Option<&str>, String)> = Vec::new();
    for (path, field) in chart.own_values() {
        reserved.push((path, Some(field), format!("mqctl sets this key itself; use `{field}`")));
    }
    if let ChartRef::External(chart) = chart {
        reserved.extend(chart.reserved_values().into_iter().map(|(path, why)| (path, None, why)));
    }
    let contents = chart.contents();
    for (key, field, why) in reserved {
        let Some(value) = chart::find_in(&values, &key) else { continue };
        // Templates in other values may need the password, although the pods read it from mqctl's Secret.
        if chart.credential_values().iter().any(|(path, kind)| *path == key && *value == reference(kind.key())) {
            continue;
        }
        if contents.is_default(&key, value) || field.is_some_and(|field| repeats(file, field, value)) {
            remove(&mut values, &key);
        } else {
            errors.at_key(&[&["values"], &key[..]].concat(), why);
        }
    }
    values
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
fn report(mut refused: Vec<Refused>, values: &Map<String, Value>, shortcuts: &[Shortcut], errors: &mut Diagnostics) {
    refused.retain(|refused| !errors.has(&path_in_profile(shortcuts, &refused.path)));
    for Refused { path, line, text } in refused {
        let found = path.split_first().and_then(|(key, rest)| at(values.get(key)?, rest)?.as_str());
        match line.and_then(|line| found?.lines().nth(line)) {
            Some(line) => errors.at_line(&path_in_profile(shortcuts, &path), line, text),
            None => errors.at_value(&path_in_profile(shortcuts, &path), text),
        }
    }
}

/// Refuses values that violate the chart's schema. Helm would refuse them when it renders the chart.
fn refuse_by_schema(
    values: &Map<String, Value>,
    schema: &Value,
    profile: &ProfileSettings<'_>,
    errors: &mut Diagnostics,
) {
    let values = Value::Object(values.clone());
    for Violation { path: value_path, what } in chart::violations(schema, &values) {
        let path = path_in_profile(profile.shortcuts, &value_path);
        if (1..=path.len()).any(|end| errors.has(&path[..end])) {
            continue;
        }
        match what {
            chart::Refused::Key(known) => errors.at_key(&path, unknown(profile.chart, &value_path, &known)),
            chart::Refused::Value(expected) => errors.at_value(&path, format!("the chart expects {expected}")),
        }
    }
}

/// Keys of other charts, and the keys of the built-in chart with the same meaning.
const EQUIVALENT_KEYS: [(&str, &str); 13] = [
    ("advancedConfig", "advancedConfiguration"),
    ("config", "configuration"),
    ("customConfig", "configuration"),
    ("env", "extraEnv"),
    ("extraConfiguration", "configuration"),
    ("extraEnvVars", "extraEnv"),
    ("additionalPlugins", "extraPlugins"),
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

fn unknown(chart: &ChartRef, path: &[String], known: &[String]) -> String {
    let path: Vec<&str> = path.iter().map(String::as_str).collect();
    let (key, dotted) = (path.last().copied().unwrap_or_default(), path.join("."));
    let builtin = *chart == ChartRef::Builtin;
    if builtin && matches!(dotted.as_str(), "users" | "extraUsers") {
        return "unknown key; list them under `users:` at the top level of the profile".to_owned();
    }
    if builtin && DEFINITION_KEYS.contains(&dotted.as_str()) {
        return "unknown key; the profile's `definitions: FILE` imports users, queues and policies".to_owned();
    }
    if let Some((_, own)) = EQUIVALENT_KEYS.iter().find(|(other, _)| builtin && *other == dotted) {
        return format!("unknown key; did you mean `{own}`?");
    }
    let guess = if dotted.starts_with("tls.") { Some("tls: {secret: NAME}") } else { line_for_guess(&dotted) };
    if builtin && let Some(line) = guess {
        return format!("unknown key; at the top level of the profile, write `{line}`");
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

/// Warns about settings for an optional object of the built-in chart that is off by default.
pub(super) fn not_enabled(profile: &Profile) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for (key, value) in &profile.values {
        let lacks_switch = value.as_object().is_some_and(|keys| !keys.is_empty() && !keys.contains_key("enabled"));
        if lacks_switch && profile.builtin_default(key).is_some_and(|default| default["enabled"] == false) {
            let text = "has no effect without `enabled: true`".to_owned();
            warnings.push(Warning { path: format!("values.{key}"), text });
        }
    }
    warnings
}
