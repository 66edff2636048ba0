//! Rejects secrets under `values:`, because a profile must be safe to commit. Each message says
//! where the secret belongs instead.

use serde_json::{Map, Value};

use super::settings::Refused;
use crate::chart::{ChartFamily, ChartRef};
use crate::system::conf;
use crate::system::dns_names;
use crate::system::secret::in_values::{Spot, at, spots};
use crate::system::secret::placeholder;
use crate::system::yaml::walk;

/// Returns the secrets not already reported in `contradictions`, plus any references that another
/// tool was supposed to expand.
pub(super) fn secrets(
    values: &Map<String, Value>,
    chart: &ChartRef,
    contradictions: &[Refused],
) -> Vec<Refused> {
    let tree = Value::Object(values.clone());

    let mut refused = Vec::new();
    for spot in spots(&tree) {
        // Many charts use a `secret` key for the name of an existing Secret.
        let is_name = spot.path.last().is_some_and(|key| key == "secret")
            && at(&tree, &spot.path).and_then(Value::as_str).is_some_and(dns_names::is_dns_name);
        let is_reported = contradictions.iter().any(|other| {
            spot.path.starts_with(&other.path) && (other.line == spot.line || spot.line.is_none())
        });

        if !is_name && !is_reported {
            let text = format!("a profile must not contain secrets; {}", fix(&tree, &spot, chart));
            refused.push(Refused::fatal(spot.path, spot.line, text));
        }
    }

    refused.extend(references(values));
    refused
}

fn references(values: &Map<String, Value>) -> Vec<Refused> {
    const MESSAGE: &str =
        "mqctl and Helm don't expand references here; use an existing Secret instead";

    let mut refused = Vec::new();
    for (path, value) in walk(values) {
        let Some(text) = value.as_str() else { continue };
        let has_lines = text.trim().contains('\n');
        for (index, line) in text.lines().enumerate() {
            if placeholder::has_reference(line) {
                let line = has_lines.then_some(index);
                refused.push(Refused::fatal(path.clone(), line, MESSAGE.to_owned()));
            }
        }
    }
    refused
}

/// Suggests where to put the secret instead. RabbitMQ 3.10.8, 4.0.5 and 4.3.6 expand `$(NAME)` in
/// rabbitmq.conf from the environment.
fn fix(values: &Value, spot: &Spot, chart: &ChartRef) -> String {
    const FROM: &str = "valueFrom: {secretKeyRef: {name: SECRET, key: KEY}}";

    // This may be another chart's key for the password or the cookie.
    let path: Vec<&str> = spot.path.iter().map(String::as_str).collect();
    if let Some(field) = ChartFamily::field_for_value(&path) {
        return format!("use `{field}`");
    }

    let variables = chart.variables_key();
    if spot.path.last().is_some_and(|last| last == "value") && variables.is_some() {
        return format!("use `{FROM}` instead of `value`");
    }

    let text = at(values, &spot.path).and_then(Value::as_str).unwrap_or_default();
    let setting = spot.line.and_then(|line| conf::setting(text.lines().nth(line)?));
    let is_erlang_term = text.trim_start().starts_with('[');
    match (setting.map(|setting| setting.key), variables) {
        (Some(key), Some(list)) => {
            format!("use `{key} = $(NAME)` and add `{{name: NAME, {FROM}}}` to `values.{list}`")
        }
        (Some(_), None) => {
            "move this line to a file in a Secret and mount it in the broker pods".to_owned()
        }
        (None, Some(list)) if is_erlang_term => format!(
            "use `KEY = $(NAME)` in rabbitmq.conf and add `{{name: NAME, {FROM}}}` to \
             `values.{list}`"
        ),
        (None, _) => {
            "store it in a Secret and reference that Secret in the chart's values".to_owned()
        }
    }
}
