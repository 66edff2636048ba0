//! Finds values that the API server would reject. It goes by key names, so it works for any chart.

use std::ops::RangeInclusive;

use serde_json::{Map, Value};

use super::settings::{Refused, Severity};
use crate::profile::Warning;
use crate::system::dns_names::{is_dns_name, is_label_key, is_label_value};
use crate::system::secret::references::is_reference;
use crate::system::units::parse_thousandths;
use crate::system::yaml::{sanitize, walk};

/// The default node port range, configurable with the API server's `--service-node-port-range`.
const NODE_PORTS: RangeInclusive<u64> = 30000..=32767;

/// Keys whose value is an object name.
const NAME_KEYS: [&str; 10] = [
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

/// The top-level keys that charts pass straight to the pods or the Service. Any other may belong to
/// a disabled feature, or mean something else.
const ALWAYS_RENDERED: [&str; 8] = [
    "containerPorts",
    "image",
    "nodeSelector",
    "podAnnotations",
    "podLabels",
    "priorityClassName",
    "resources",
    "service",
];

/// Returns the values that any API server would reject, along with what it expects.
pub(super) fn refused(values: &Map<String, Value>) -> Vec<Refused> {
    let mut refused = Vec::new();
    for (path, value) in walk(values) {
        if let Some(expected) = expected(&path, value) {
            let text = format!("Kubernetes expects {expected}");
            let is_rendered = ALWAYS_RENDERED.contains(&path[0].as_str());
            let severity = if is_rendered { Severity::Fatal } else { Severity::Doubtful };
            refused.push(Refused { path, line: None, text, severity });
        }
    }
    refused
}

/// Warns about node ports outside the default range, which only work on clusters with a custom
/// range.
pub(super) fn warnings(values: &Map<String, Value>) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for (path, value) in walk(values) {
        if let Some(port @ 1..) = port_number(value)
            && is_node_port(&path)
            && !NODE_PORTS.contains(&port)
        {
            let text = format!(
                "node port {port} is outside the default Kubernetes range; choose one from \
                 {} to {}",
                NODE_PORTS.start(),
                NODE_PORTS.end()
            );
            warnings.push(Warning::new(format!("values.{}", path.join(".")), text));
        }
    }
    warnings
}

/// Some charts take ports as strings.
fn port_number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}

/// The last three keys of a path, left-padded with empty strings.
fn last_keys(path: &[String]) -> [&str; 3] {
    [3, 2, 1].map(|back| path.len().checked_sub(back).map_or("", |index| path[index].as_str()))
}

fn is_node_port(path: &[String]) -> bool {
    let [_, parent, key] = last_keys(path);
    key == "nodePort" || key.ends_with("NodePort") || parent == "nodePorts"
}

/// Returns what the API server expects, or `None` if the value is valid or is a template for the
/// chart to expand.
fn expected(path: &[String], value: &Value) -> Option<String> {
    let text = match value {
        Value::String(text) if text.is_empty() || text.contains("{{") => return None,
        Value::String(text) if is_reference(text) => return None,
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        _ => return None,
    };

    let [grandparent, parent, key] = last_keys(path);
    let is_port = is_node_port(path)
        || matches!(key, "port" | "containerPort")
        || matches!(parent, "ports" | "containerPorts");

    let (is_valid, expected) = if is_port {
        let is_valid = match port_number(value) {
            // This lets Kubernetes choose a node port.
            Some(0) => is_node_port(path),
            Some(port) => (1..=65535).contains(&port),
            // Other ports can be referenced by name.
            None => !is_node_port(path),
        };
        (is_valid, "a port from 1 to 65535")
    } else if matches!(parent, "requests" | "limits") && grandparent == "resources" {
        (parse_thousandths(&text).is_some(), "a quantity such as 500m, 512Mi or 2Gi")
    } else if path.iter().any(|key| key == "rules") {
        // An alert's labels and annotations follow Prometheus's syntax.
        return None;
    } else if is_labels(parent) {
        (
            is_label_key(key) && is_label_value(&text),
            "a label of up to 63 letters, digits, `-`, `_` or `.`",
        )
    } else if parent.to_lowercase().ends_with("annotations") {
        (is_label_key(key), "an annotation with a key such as example.com/name")
    } else if matches!(key, "pullPolicy" | "imagePullPolicy") {
        let is_valid = matches!(text.as_str(), "Always" | "IfNotPresent" | "Never");
        (is_valid, "Always, IfNotPresent or Never")
    } else if NAME_KEYS.contains(&key) {
        (text == "-" || is_dns_name(&text), "a name using only a-z, 0-9, `-` and `.`")
    } else {
        return None;
    };
    (!is_valid).then(|| format!("{expected}, found `{}`", sanitize(&text)))
}

fn is_labels(key: &str) -> bool {
    key == "nodeSelector" || key == "matchLabels" || key == "labels" || key.ends_with("Labels")
}
