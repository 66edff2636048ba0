//! Helm hooks: objects that Helm creates around an operation. They are in no manifest, but a Job
//! among them runs with access to the Secrets of the namespace.
//!
//! Source: Helm documentation, Chart Hooks.

use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, json};
use strum::Display;

use super::manifest_diff::object_name;
use super::{call, parse_release};
use crate::kube::objects;
use crate::kube::target::Target;
use crate::system::process::{CommandOutput, CommandSpec};
use crate::system::yaml;

/// The annotation that makes an object a hook. Its value lists the events.
pub(crate) const ANNOTATION: &str = "helm.sh/hook";

/// A hook that an operation runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Hook {
    /// Kind and name, such as `Job/tidy`.
    pub object: String,
    /// The events of this operation at which it runs, such as `pre-upgrade`.
    pub events: Vec<String>,
    pub images: BTreeSet<String>,
}

impl fmt::Display for Hook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The chart chooses these names, so they must not begin a line of their own.
        write!(f, "{} ({})", self.object.escape_debug(), self.events.join(", "))?;
        for (position, image) in self.images.iter().enumerate() {
            let separator = if position == 0 { ":" } else { "," };
            write!(f, "{separator} image {}", image.escape_debug())?;
        }
        Ok(())
    }
}

/// An operation of Helm that runs hooks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Operation {
    Install,
    Upgrade,
    Rollback,
    Delete,
}

impl Operation {
    /// Returns those of the objects that this operation runs as hooks.
    pub(crate) fn hooks(self, objects: &[Value]) -> Vec<Hook> {
        let mut hooks = Vec::new();
        for object in objects {
            let events = self.events_of(object);
            if !events.is_empty() {
                hooks.push(Hook { object: object_name(object), events, images: images(object) });
            }
        }
        hooks
    }

    /// The events of this operation at which Helm runs the object as a hook.
    pub(crate) fn events_of(self, object: &Value) -> Vec<String> {
        let listed = objects::annotation(object, ANNOTATION).unwrap_or_default().to_lowercase();
        let mut events = vec![format!("pre-{self}"), format!("post-{self}")];
        events.retain(|event| listed.split(',').any(|name| name.trim() == event));
        events
    }
}

/// Searches the whole object, because each kind has its containers at another path.
fn images(value: &Value) -> BTreeSet<String> {
    match value {
        Value::Array(items) => items.iter().flat_map(images).collect(),
        Value::Object(fields) => {
            // In a Secret or a ConfigMap, `image` may be any key, with a secret value.
            let nested =
                fields.iter().filter(|(key, _)| !matches!(key.as_str(), "data" | "stringData"));
            let own = fields.get("image").and_then(Value::as_str).map(str::to_owned);
            nested.flat_map(|(_, field)| images(field)).chain(own).collect()
        }
        _ => BTreeSet::new(),
    }
}

/// The hooks of one revision, as `helm status` and a dry run print them.
pub(crate) struct RevisionHooks {
    pub(crate) revision: Option<u64>,
    pub(crate) objects: Vec<Value>,
    /// Kind and name of the hooks whose last run has failed or has not ended.
    pub(crate) unfinished: Vec<String>,
    /// The objects that aren't hooks.
    pub(crate) manifest: String,
}

impl RevisionHooks {
    pub(crate) fn parse(reply: &CommandOutput) -> Option<Self> {
        if !reply.success() {
            return None;
        }
        let release = parse_release(reply)?;

        let mut objects = Vec::new();
        let mut unfinished = Vec::new();
        for hook in release["hooks"].as_array().into_iter().flatten() {
            let manifest = hook["manifest"].as_str().unwrap_or_default();
            let mut documents = yaml::parse_documents(manifest);
            if documents.is_empty() || !yaml::is_unambiguous(manifest) {
                // Helm accepts YAML that mqctl does not. That must not hide a hook.
                documents.push(unreadable(hook));
            }
            for document in &mut documents {
                use_recorded_events(hook, document);
            }

            if matches!(hook["last_run"]["phase"].as_str(), Some("Running" | "Failed")) {
                unfinished.extend(documents.iter().map(object_name));
            }
            objects.extend(documents);
        }

        let manifest = release["manifest"].as_str().unwrap_or_default().to_owned();
        Some(Self { revision: release["version"].as_u64(), objects, unfinished, manifest })
    }
}

/// Helm runs a hook at the events in its record. In a forged record, the annotation may differ.
fn use_recorded_events(hook: &Value, document: &mut Value) {
    let Some(events) = recorded_events(hook) else { return };
    match document.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
        Some(annotations) => {
            annotations.insert(ANNOTATION.to_owned(), events.into());
        }
        None => *document = unreadable(hook),
    }
}

fn recorded_events(hook: &Value) -> Option<String> {
    let events: Vec<&str> = hook["events"].as_array()?.iter().filter_map(Value::as_str).collect();
    Some(events.join(","))
}

/// Returns an object with the facts that Helm itself reports about the hook.
fn unreadable(hook: &Value) -> Value {
    json!({
        "kind": hook["kind"],
        "metadata": {"name": hook["name"], "annotations": {ANNOTATION: recorded_events(hook)}},
        "image": "unknown",
    })
}

/// Reads one revision, or the newest one. The output contains the values and the Secrets of the
/// release.
pub(crate) fn status(target: &Target, revision: Option<u64>) -> CommandSpec {
    let revision = revision.map(|number| number.to_string());
    let mut args = vec!["status", &target.release, "--output", "json"];
    if let Some(number) = &revision {
        args.extend(["--revision", number]);
    }
    call(target, &args)
}
