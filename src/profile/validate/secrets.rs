//! Refuses secrets under `values:`, because a profile must be safe to commit. Each message says where the secret
//! belongs instead.

use serde_json::{Map, Value};

use super::settings::Refused;
use crate::chart::ChartFamily;
use crate::chart::chart_ref::ChartRef;
use crate::tools::secret::in_values::{Spot, at, spots};
use crate::tools::secret::placeholder;
use crate::tools::units;
use crate::tools::yaml::walk;

/// Returns all secrets that are not in `contradictions` yet, and all references that another program was meant to
/// replace.
pub(super) fn secrets(values: &Map<String, Value>, chart: &ChartRef, contradictions: &[Refused]) -> Vec<Refused> {
    let tree = Value::Object(values.clone());
    let is_reported = |spot: &Spot| {
        let covers = |refused: &Refused| {
            spot.path.starts_with(&refused.path) && (refused.line == spot.line || spot.line.is_none())
        };
        contradictions.iter().any(covers)
    };
    let mut secrets = Vec::new();
    for spot in spots(&tree) {
        // Many charts have a key `secret` for the name of an existing Secret.
        let name = at(&tree, &spot.path).and_then(Value::as_str);
        let is_name = spot.path.last().is_some_and(|key| key == "secret") && name.is_some_and(units::is_dns_name);
        if !is_name && !is_reported(&spot) {
            let text = format!("a profile must not contain secrets; {}", fix(&tree, &spot, chart));
            secrets.push(Refused { path: spot.path, line: spot.line, text });
        }
    }
    for (path, value) in walk(values) {
        let text = value.as_str().unwrap_or_default();
        for (line, _) in text.lines().enumerate().filter(|(_, line)| placeholder::has_reference(line)) {
            let line = text.trim().contains('\n').then_some(line);
            let text = "mqctl and Helm do not replace references here; name an existing Secret instead".to_owned();
            secrets.push(Refused { path: path.clone(), line, text });
        }
    }
    secrets
}

/// Returns the key under which the chart takes environment variables from a Secret, if it has one.
fn variables(chart: &ChartRef) -> Option<&'static str> {
    if *chart == ChartRef::Builtin {
        return Some("extraEnv");
    }
    match chart.family()? {
        ChartFamily::Bitnami | ChartFamily::CloudPirates => Some("extraEnvVars"),
        ChartFamily::Groundhog2k => Some("env"),
        // `rabbitmq.env` of the `stable` charts accepts only text.
        ChartFamily::Stable => None,
    }
}

/// Returns where the secret belongs instead. RabbitMQ 3.10.8, 4.0.5 and 4.3.6 replace `$(NAME)` in rabbitmq.conf with
/// the environment variable of that name.
fn fix(values: &Value, spot: &Spot, chart: &ChartRef) -> String {
    const FROM: &str = "valueFrom: {secretKeyRef: {name: SECRET, key: KEY}}";
    let variables = variables(chart);
    if spot.path.last().is_some_and(|last| last == "value") && variables.is_some() {
        return format!("write `{FROM}` instead of `value`");
    }
    let text = at(values, &spot.path);
    let line = spot.line.and_then(|line| text?.as_str()?.lines().nth(line)?.split('=').next());
    match (line, variables) {
        (Some(key), Some(list)) => {
            let key = key.trim();
            format!("write `{key} = $(NAME)`, and under `values.{list}` `{{name: NAME, {FROM}}}`")
        }
        (Some(_), None) => {
            "move this line to a file in an existing Secret and mount that into the brokers' pods".to_owned()
        }
        (None, Some(list)) if text.and_then(Value::as_str).is_some_and(|text| text.trim_start().starts_with('[')) => {
            format!("write it as `KEY = $(NAME)` in rabbitmq.conf, and under `values.{list}` `{{name: NAME, {FROM}}}`")
        }
        (None, _) => "put it into an existing Secret, and name that Secret in the chart's value for it".to_owned(),
    }
}
