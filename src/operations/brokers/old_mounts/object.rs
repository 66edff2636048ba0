//! An object that pods depend on, and the merge patches that keep and release it.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::is_frozen_copy;
use crate::helm::manifest_diff::RESOURCE_POLICY;
use crate::kube::objects::{self, Kind, ObjectName, SecretObject};
use crate::kube::target::MANAGED_BY;
use crate::kube::target::Target;
use crate::live::credentials::chart_secrets::is_from_chart;

/// The label on every object that needs cleaning up. Its value is the release name.
pub(super) const KEPT_FOR: &str = "mqctl/kept-for";

/// The annotation that says that mqctl set the resource policy, rather than the user or the chart.
const KEPT_WHOLE: &str = "mqctl/kept-whole";

/// The suffix of a saved key. Helm leaves keys alone that it has never rendered.
const SAVED: &str = ".mqctl-kept";

/// A ConfigMap, Secret or `ServiceAccount`, either live or rendered.
pub(super) struct Mountable {
    pub(super) name: ObjectName,
    /// Values are only ever copied, so a Secret's fields work for the other kinds too.
    fields: SecretObject,
    managed_fields: Option<Value>,
}

impl Mountable {
    pub(super) fn read(object: &Value) -> Option<Self> {
        Some(Self {
            name: Kind::of(object)?.named(objects::name(object)),
            fields: objects::parse(object).ok()?,
            managed_fields: object.pointer("/metadata/managedFields").cloned(),
        })
    }

    pub(super) fn find(all: &[Value], name: &ObjectName) -> Option<Self> {
        let namesakes = all.iter().filter(|object| objects::name(object) == name.name);
        namesakes.filter_map(Self::read).find(|object| object.name == *name)
    }

    pub(super) fn has_key(&self, key: &str) -> bool {
        self.fields.data.contains_key(key) || self.fields.string_data.contains_key(key)
    }

    pub(super) fn into_data(self) -> BTreeMap<String, String> {
        self.fields.data
    }

    /// Labels get copied, so the object also has to belong to the release.
    pub(super) fn is_kept_for(&self, target: &Target) -> bool {
        let metadata = &self.fields.metadata;
        let is_own_copy =
            is_frozen_copy(target, &self.name) && metadata.label(MANAGED_BY) == Some("mqctl");

        metadata.label(KEPT_FOR) == Some(&target.release)
            && (is_own_copy || is_from_chart(metadata, target))
    }

    pub(super) fn is_kept_whole(&self) -> bool {
        self.name.kind != Kind::Secret && self.fields.metadata.annotation(KEPT_WHOLE).is_some()
    }

    /// Whether it's up to mqctl to delete the object. That's never true of a Secret.
    pub(super) fn is_temporary(&self, target: &Target) -> bool {
        self.is_kept_whole() || is_frozen_copy(target, &self.name)
    }

    fn has_keep_policy(&self) -> bool {
        self.fields.metadata.annotation(RESOURCE_POLICY) == Some("keep")
    }

    /// The saved values, by their original keys.
    fn saved(&self) -> impl Iterator<Item = (&str, &str)> {
        let entries = self.fields.data.iter();
        entries.filter_map(|(key, value)| Some((key.strip_suffix(SAVED)?, value.as_str())))
    }

    /// Keeps one key, or else the whole object. `None` if Helm wouldn't remove it anyway.
    pub(super) fn keep_patch(&self, target: &Target, key: Option<&str>) -> Option<Value> {
        if !is_from_chart(&self.fields.metadata, target) {
            return None;
        }

        let labels = json!({KEPT_FOR: target.release});
        match key {
            Some(key) => {
                let value = self.fields.data.get(key)?;
                let saved = format!("{key}{SAVED}");
                Some(json!({"metadata": {"labels": labels}, "data": {saved: value}}))
            }
            None if self.has_keep_policy() => None,
            None => {
                let annotations = json!({RESOURCE_POLICY: "keep", KEPT_WHOLE: "true"});
                Some(json!({"metadata": {"labels": labels, "annotations": annotations}}))
            }
        }
    }

    /// Puts back the saved keys that are missing.
    pub(super) fn restore_patches(&self) -> Vec<Value> {
        let missing: BTreeMap<_, _> = self.saved().filter(|(key, _)| !self.has_key(key)).collect();
        if missing.is_empty() {
            return Vec::new();
        }

        // Give up ownership of the keys, or Helm 4 would report a conflict when it next sets them.
        let mut patches = vec![json!({"data": missing})];
        if let Some(owners) = &self.managed_fields {
            patches.push(json!({"metadata": {"managedFields": owners}}));
        }
        patches
    }

    /// Removes all that the other patches added, except for what the current revision renders.
    pub(super) fn release_patch(&self, rendered: Option<&Self>) -> Value {
        let mut patch = json!({"metadata": {"labels": {KEPT_FOR: null}}});
        if self.is_kept_whole() {
            let policy = rendered.and_then(|it| it.fields.metadata.annotation(RESOURCE_POLICY));
            patch["metadata"]["annotations"] = json!({KEPT_WHOLE: null, RESOURCE_POLICY: policy});
        }

        let mut data = Map::new();
        for (key, value) in self.saved() {
            data.insert(format!("{key}{SAVED}"), Value::Null);

            let is_unchanged = self.fields.data.get(key).is_some_and(|it| it == value);
            if is_unchanged && rendered.is_some_and(|it| !it.has_key(key)) {
                data.insert(key.to_owned(), Value::Null);
            }
        }
        if !data.is_empty() {
            patch["data"] = data.into();
        }
        patch
    }
}
