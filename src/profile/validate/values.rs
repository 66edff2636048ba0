//! Validates a profile's `values:`. Rejects keys that mqctl sets, keys that the chart disallows or
//! ignores, values that are invalid in Kubernetes, settings that contradict the profile, and
//! secrets.

use serde_json::{Map, Value};

use super::kubernetes;
use super::raw::RawProfile;
use super::secrets::secrets;
use super::settings::{ProfileSettings, Refused, contradictions, wants_proxy_protocol};
use super::shortcuts::line_for_guess;
use crate::chart::{self, ChartRef, Violation};
use crate::profile::errors::{Diagnostics, nearest};
use crate::profile::shortcuts::{Shortcut, path_in_profile};
use crate::profile::{Profile, Warning};
use crate::system::secret::in_values::at;
use crate::system::secret::references::reference;
use crate::system::yaml::{self, sanitize};

/// Keys from other charts, and their equivalents in the built-in chart.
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

/// Keys where users tend to put broker definitions.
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

/// Validates the values, including expanded shortcuts. `schema` is the chart's values.schema.json.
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

/// Warns about values that only some clusters accept, and about listeners that accept only
/// connections from a proxy.
pub(super) fn warnings(profile: &Profile) -> Vec<Warning> {
    let mut warnings = kubernetes::warnings(&profile.values);
    for (path, value) in yaml::walk(&profile.values) {
        if value.as_str().is_some_and(wants_proxy_protocol) {
            let text = "with `proxy_protocol`, the listener only accepts connections from a proxy, \
                 so in-cluster clients cannot connect directly";
            warnings.push(Warning::new(path_in_profile(&profile.shortcuts, &path).join("."), text));
        }
    }
    warnings
}

/// Returns the contents of `values:`, rejecting keys that mqctl sets itself, that must keep the
/// chart default, or that the chart ignores. Such a key is silently dropped if it merely repeats
/// the chart default or a profile field.
pub(super) fn without_reserved_keys(
    file: &RawProfile,
    chart: &ChartRef,
    errors: &mut Diagnostics,
) -> Map<String, Value> {
    let mut values = file.values.cloned().unwrap_or_default();
    for ReservedKey { path, field, reason } in reserved_keys(chart) {
        let Some(value) = chart::find_in(&values, &path) else { continue };

        // Templates in other values may need the password, although the pods read it from mqctl's
        // Secret.
        let refers_to_secret = chart
            .credential_values()
            .iter()
            .any(|(other, secret)| *other == path && *value == reference(secret.key()));
        if refers_to_secret {
            continue;
        }

        let is_redundant = chart.contents().is_default(&path, value)
            || field.is_some_and(|field| repeats_field(file, field, value));
        if is_redundant {
            remove(&mut values, &path);
        } else {
            errors.at_key(&[&["values"], &path[..]].concat(), reason);
        }
    }
    values
}

/// A chart value that `values:` must not change.
struct ReservedKey<'a> {
    path: Vec<&'a str>,
    /// The profile field that mqctl sets the value from, if any.
    field: Option<&'static str>,
    reason: String,
}

fn reserved_keys(chart: &ChartRef) -> Vec<ReservedKey<'_>> {
    let mut reserved = Vec::new();
    for (path, field) in chart.own_values() {
        let reason = format!("mqctl sets this key itself; use `{field}`");
        reserved.push(ReservedKey { path, field: Some(field), reason });
    }
    if let ChartRef::External(chart) = chart {
        for (path, reason) in chart.reserved_values() {
            reserved.push(ReservedKey { path, field: None, reason });
        }
    }
    reserved
}

/// Whether a chart value merely repeats this profile field.
fn repeats_field(file: &RawProfile, field: &str, value: &Value) -> bool {
    if field == "replicas" {
        return file.replicas.is_some() && value.as_i64() == file.replicas;
    }

    let Some(text) = value.as_str() else { return false };
    match field {
        // Some charts take the registry separately, so a partial match is enough.
        "image.repository" => file.image.repository.is_some_and(|whole| {
            whole == text
                || whole.ends_with(&format!("/{text}"))
                || whole.starts_with(&format!("{text}/"))
        }),
        "image.tag" => file.image.tag == Some(text),
        "storage.class" => file.storage.class == Some(text),
        "storage.size" => file.storage.size == Some(text),
        "credentials.username" => file.credentials.username == Some(text),
        _ => false,
    }
}

/// Removes a value, along with any mappings left empty.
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

/// Reports rejected settings, skipping values that already have an error.
fn report(
    mut refused: Vec<Refused>,
    values: &Map<String, Value>,
    shortcuts: &[Shortcut],
    errors: &mut Diagnostics,
) {
    refused.retain(|refused| !errors.has(&path_in_profile(shortcuts, &refused.path)));

    for Refused { path, line, text } in refused {
        let value = path.split_first().and_then(|(key, rest)| at(values.get(key)?, rest)?.as_str());
        let path = path_in_profile(shortcuts, &path);
        match line.and_then(|line| value?.lines().nth(line)) {
            Some(line) => errors.at_line(&path, line, text),
            None => errors.at_value(&path, text),
        }
    }
}

/// Rejects values that violate the chart's schema, as Helm would when rendering it.
fn refuse_by_schema(
    values: &Map<String, Value>,
    schema: &Value,
    profile: &ProfileSettings<'_>,
    errors: &mut Diagnostics,
) {
    let values = Value::Object(values.clone());
    for Violation { path: value_path, what } in chart::violations(schema, &values) {
        let path = path_in_profile(profile.shortcuts, &value_path);
        let is_reported = (1..=path.len()).any(|end| errors.has(&path[..end]));
        if is_reported {
            continue;
        }

        match what {
            chart::Refused::Key(known) => {
                errors.at_key(&path, unknown_key_message(profile.chart, &value_path, &known));
            }
            chart::Refused::Value(expected) => {
                errors.at_value(&path, format!("the chart expects {expected}"));
            }
        }
    }
}

fn unknown_key_message(chart: &ChartRef, path: &[String], known: &[String]) -> String {
    if *chart == ChartRef::Builtin
        && let Some(advice) = advice_for_builtin_chart(&path.join("."))
    {
        return format!("unknown key; {advice}");
    }

    let known: Vec<&str> = known.iter().map(String::as_str).collect();
    if let Some((key, parents)) = path.split_last()
        && let Some(similar) = nearest(key, &known)
    {
        let suggestion = [parents, &[similar.to_owned()]].concat().join(".");
        return format!("unknown key; did you mean `{}`?", sanitize(&suggestion));
    }
    if known.len() < 7 {
        return format!("unknown key; valid keys: {}", known.join(", "));
    }
    "unknown key".to_owned()
}

/// Suggests the right place for a setting that the user put at this dotted path in the values.
fn advice_for_builtin_chart(path: &str) -> Option<String> {
    if matches!(path, "users" | "extraUsers") {
        return Some("list them under `users:` at the top level of the profile".to_owned());
    }
    if DEFINITION_KEYS.contains(&path) {
        let advice = "use the profile's `definitions: FILE` to import users, queues and policies";
        return Some(advice.to_owned());
    }
    if let Some((_, own)) = EQUIVALENT_KEYS.iter().find(|(other, _)| *other == path) {
        return Some(format!("did you mean `{own}`?"));
    }

    let line = if path.starts_with("tls.") { "tls: {secret: NAME}" } else { line_for_guess(path)? };
    Some(format!("try `{line}` at the top level of the profile"))
}

/// Warns about settings for an optional object that the built-in chart disables by default.
pub(super) fn missing_switch_warnings(profile: &Profile) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for (key, value) in &profile.values {
        let omits_enabled =
            value.as_object().is_some_and(|keys| !keys.is_empty() && !keys.contains_key("enabled"));
        if omits_enabled
            && profile.builtin_default(key).is_some_and(|default| default["enabled"] == false)
        {
            let text = "has no effect without `enabled: true`";
            warnings.push(Warning::new(format!("values.{key}"), text));
        }
    }
    warnings
}
