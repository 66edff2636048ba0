//! Finds values that the API server refuses for every chart, by the names of their keys. Pure.

use serde_json::{Map, Value};

use super::settings::Refused;
use crate::profile::Warning;
use crate::tools::units::{is_dns_name, is_label_key, is_label_value, parse_thousandths};
use crate::tools::yaml::{sanitize, walk};

/// The default range of node ports. `--service-node-port-range` of the API server changes it.
const NODE_PORTS: std::ops::RangeInclusive<u64> = 30000..=32767;

/// Returns the values that no API server accepts, and what it expects instead.
pub(super) fn refused(values: &Map<String, Value>) -> Vec<Refused> {
    let mut refused = Vec::new();
    for (path, value) in walk(values) {
        if let Some(expected) = expected(&path, value) {
            refused.push(Refused { text: format!("Kubernetes expects {expected}"), line: None, path });
        }
    }
    refused
}

/// Returns warnings about node ports outside the default range. Only an API server with another range accepts them.
pub(super) fn warnings(values: &Map<String, Value>) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for (path, value) in walk(values) {
        if let Some(port) = number(value)
            && is_node_port(&path)
            && !NODE_PORTS.contains(&port)
        {
            let (first, last) = (NODE_PORTS.start(), NODE_PORTS.end());
            let text = format!(
                "node port {port} is outside the default range of Kubernetes; choose one from {first} to {last}"
            );
            warnings.push(Warning { path: format!("values.{}", path.join(".")), text });
        }
    }
    warnings
}

/// Returns the number of a port. Some charts write a port as a text.
fn number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}

/// Returns the key that is this many steps before the end of a path, or an empty text.
fn step(path: &[String], back: usize) -> &str {
    path.len().checked_sub(back).map_or("", |at| &path[at])
}

fn is_node_port(path: &[String]) -> bool {
    let key = step(path, 1);
    key == "nodePort" || key.ends_with("NodePort") || step(path, 2) == "nodePorts"
}

/// Returns what the API server expects, or `None` if it accepts the value. Also returns `None` for a template, because
/// the chart replaces it.
fn expected(path: &[String], value: &Value) -> Option<String> {
    let text = match value {
        Value::String(text) if text.is_empty() || text.contains("{{") => return None,
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        _ => return None,
    };
    let (key, parent) = (step(path, 1), step(path, 2));
    let (is_valid, expected) = if is_node_port(path)
        || matches!(key, "port" | "containerPort")
        || matches!(parent, "ports" | "containerPorts")
    {
        let is_port = number(value).map_or(!is_node_port(path), |port| (1..=65535).contains(&port));
        (is_port, "a port from 1 to 65535")
    } else if matches!(parent, "requests" | "limits") && step(path, 3) == "resources" {
        (parse_thousandths(&text).is_some(), "a quantity such as 500m, 512Mi or 2Gi")
    } else if is_labels(parent) {
        (is_label_key(key) && is_label_value(&text), "a label: at most 63 letters, digits, `-`, `_` and `.`")
    } else if parent.to_lowercase().ends_with("annotations") {
        (is_label_key(key), "an annotation with a name such as example.com/name")
    } else if matches!(key, "pullPolicy" | "imagePullPolicy") {
        (["Always", "IfNotPresent", "Never"].contains(&&*text), "Always, IfNotPresent or Never")
    } else if is_name(key) {
        (text == "-" || is_dns_name(&text), "a name of a-z, 0-9, `-` and `.`")
    } else {
        return None;
    };
    (!is_valid).then(|| format!("{expected}, found `{}`", sanitize(&text)))
}

fn is_labels(key: &str) -> bool {
    key == "nodeSelector" || key == "matchLabels" || key == "labels" || key.ends_with("Labels")
}

/// Returns whether this key contains the name of an object.
fn is_name(key: &str) -> bool {
    const NAMES: [&str; 10] = [
        "existingClaim",
        "existingErlangSecret",
        "existingPasswordSecret",
        "existingSecret",
        "priorityClassName",
        "runtimeClassName",
        "secretName",
        "serviceAccountName",
        "storageClass",
        "storageClassName",
    ];
    NAMES.contains(&key)
}
