//! Helm hooks are objects that Helm creates before or after an operation. They don't appear in the
//! manifest, yet a hook Job runs with access to the namespace's Secrets.
//!
//! Source: Helm documentation, Chart Hooks.

use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, json};
use strum::Display;

use super::commands::call;
use super::manifest_diff::object_name;
use super::replies::{PrintedHook, parse_release};
use super::{documents, privileges};
use crate::kube::objects;
use crate::kube::target::Target;
use crate::system::process::{CommandOutput, CommandSpec};

/// The annotation that makes an object a hook. Its value lists the events.
pub(crate) const ANNOTATION: &str = "helm.sh/hook";

/// A hook that an operation runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Hook {
    /// Kind and name, such as `Job/tidy`.
    pub object: String,
    /// The events that trigger the hook in this operation, such as `pre-upgrade`.
    pub events: Vec<String>,
    pub images: BTreeSet<String>,
}

impl fmt::Display for Hook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The chart controls these names, so escape them to keep it from forging output lines.
        write!(f, "{} ({})", self.object.escape_debug(), self.events.join(", "))?;
        for (position, image) in self.images.iter().enumerate() {
            let separator = if position == 0 { ":" } else { "," };
            write!(f, "{separator} image {}", image.escape_debug())?;
        }
        Ok(())
    }
}

/// A Helm operation that runs hooks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Operation {
    Install,
    Upgrade,
    Rollback,
    Delete,
}

impl Operation {
    /// Returns the objects that this operation runs as hooks.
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

    /// Returns the events in this operation that trigger the object as a hook.
    pub(crate) fn events_of(self, object: &Value) -> Vec<String> {
        let listed = objects::annotation(object, ANNOTATION).unwrap_or_default().to_lowercase();
        let mut events = vec![format!("pre-{self}"), format!("post-{self}")];
        events.retain(|event| listed.split(',').any(|name| name.trim() == event));
        events
    }
}

/// Searches the whole object, because each kind keeps its containers at a different path.
fn images(value: &Value) -> BTreeSet<String> {
    match value {
        Value::Array(items) => items.iter().flat_map(images).collect(),
        Value::Object(fields) => {
            // In a Secret or ConfigMap, `image` is just another key, and its value may be secret.
            let nested =
                fields.iter().filter(|(key, _)| !matches!(key.as_str(), "data" | "stringData"));
            let own = fields.get("image").and_then(Value::as_str).map(str::to_owned);
            nested.flat_map(|(_, field)| images(field)).chain(own).collect()
        }
        _ => BTreeSet::new(),
    }
}

/// A revision's hooks, as reported by `helm status` or a dry run.
#[derive(Default)]
pub(crate) struct RevisionHooks {
    pub(crate) revision: Option<u64>,
    pub(crate) objects: Vec<Value>,
    /// The kind and name of each hook whose last run failed or hasn't finished.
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
        for hook in release.hooks.iter().flatten() {
            let manifest = hook.manifest.as_deref().unwrap_or_default();
            let mut documents = documents::readable(manifest);
            if documents.is_empty() || privileges::if_ambiguous(manifest).is_some() {
                // Helm accepts some YAML that mqctl doesn't, and that must not hide a hook.
                documents.push(unreadable(hook));
            }
            for document in &mut documents {
                use_recorded_events(hook, document);
            }

            let phase = hook.last_run.as_ref().and_then(|run| run.phase.as_deref());
            if matches!(phase, Some("Running" | "Failed")) {
                unfinished.extend(documents.iter().map(object_name));
            }
            objects.extend(documents);
        }

        let manifest = release.manifest.unwrap_or_default();
        Some(Self { revision: release.version, objects, unfinished, manifest })
    }
}

/// Helm goes by the events in its release record. In a forged record, the annotation could say
/// otherwise.
fn use_recorded_events(hook: &PrintedHook, document: &mut Value) {
    let Some(events) = recorded_events(hook) else { return };
    match document.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
        Some(annotations) => {
            annotations.insert(ANNOTATION.to_owned(), events.into());
        }
        None => *document = unreadable(hook),
    }
}

fn recorded_events(hook: &PrintedHook) -> Option<String> {
    hook.events.as_ref().map(|events| events.join(","))
}

/// Builds a stand-in object from what Helm itself reports about the hook.
fn unreadable(hook: &PrintedHook) -> Value {
    json!({
        "kind": hook.kind,
        "metadata": {"name": hook.name, "annotations": {ANNOTATION: recorded_events(hook)}},
        "image": "unknown",
    })
}

/// Reads the given revision, or the latest. The output contains the release's values and Secrets.
pub(crate) fn status(target: &Target, revision: Option<u64>) -> CommandSpec {
    let revision = revision.map(|number| number.to_string());
    let mut args = vec!["status", &target.release, "--output", "json"];
    if let Some(number) = &revision {
        args.extend(["--revision", number]);
    }
    call(target, &args)
}
