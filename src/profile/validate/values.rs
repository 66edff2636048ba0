//! Validates a profile's `values:`. Rejects keys that the chart disallows, values that are invalid
//! in Kubernetes, settings that contradict the profile, and secrets.

use serde_json::{Map, Value};

use super::guesses::line_for_guess;
use super::kubernetes;
use super::secrets::secrets;
use super::settings::{ProfileSettings, Refused, Severity, contradictions, wants_proxy_protocol};
use crate::chart::{self, ChartRef, Violation};
use crate::profile::errors::{Diagnostics, nearest};
use crate::profile::shortcuts::{Shortcut, path_in_profile};
use crate::profile::{Profile, Warning};
use crate::system::secret::in_values::at;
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
/// Returns warnings for the problems that don't invalidate the profile.
pub(super) fn check(
    values: &Map<String, Value>,
    schema: &Value,
    profile: &ProfileSettings<'_>,
    errors: &mut Diagnostics,
) -> Vec<Warning> {
    refuse_by_schema(values, schema, profile, errors);

    let is_error = |problem: &Refused| {
        problem.severity == Severity::Fatal || *profile.chart == ChartRef::Builtin
    };
    let (mut refused, mut doubts): (Vec<_>, Vec<_>) =
        contradictions(values, profile).into_iter().partition(is_error);
    refused.extend(secrets(values, profile.chart, &refused));
    report(refused, values, profile.shortcuts, errors);

    let (refused, more_doubts): (Vec<_>, Vec<_>) =
        kubernetes::refused(values).into_iter().partition(is_error);
    report(refused, values, profile.shortcuts, errors);
    doubts.extend(more_doubts);

    let mut warnings = Vec::new();
    for Refused { path, text, .. } in doubts {
        // A value with an error may be a secret, which the warning could quote.
        let path = path_in_profile(profile.shortcuts, &path);
        if !errors.has(&path) {
            warnings.push(Warning::new(path.join("."), text));
        }
    }
    warnings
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

    for Refused { path, line, text, .. } in refused {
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
