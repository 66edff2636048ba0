//! The copy of a StatefulSet that an operation keeps while the real one is changed or deleted.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{self, rabbitmq_cluster};
use crate::live::MAX_BROKERS;
use crate::system::dns_names::is_dns_name;

/// A manifest that mqctl may apply with an administrator's permissions.
///
/// When read from the journal, it's rebuilt from just the fields that a StatefulSet needs, so it
/// can't be another kind, target another namespace, or make Kubernetes delete volumes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(try_from = "Value")]
pub struct SavedStatefulSet(Value);

impl SavedStatefulSet {
    pub fn new(manifest: &Value) -> Self {
        Self(manifest.clone())
    }

    pub fn manifest(&self) -> &Value {
        &self.0
    }

    pub(crate) fn has_gate(&self) -> bool {
        objects::parse::<StatefulSet>(&self.0)
            .is_ok_and(|it| it.spec.template.spec.has_start_gate())
    }

    pub(crate) fn name(&self) -> &str {
        objects::name(&self.0)
    }

    pub(crate) fn replicas(&self) -> Option<u32> {
        objects::parse::<StatefulSet>(&self.0).ok()?.spec.replicas
    }

    /// Only then can the copy be applied.
    pub(crate) fn has_template(&self) -> bool {
        self.0["spec"].get("template").is_some()
    }

    /// Keeps only the name and the size, of a copy that nothing vouches for.
    pub(super) fn drop_template(&mut self) {
        self.0 = json!({
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "metadata": {"name": self.name()},
            "spec": {"replicas": self.replicas()},
        });
    }

    /// Copies the fields that operations never change from the live StatefulSet. Otherwise a forged
    /// copy could create volume claims or specify a nonexistent owner.
    pub(super) fn take_fixed_fields(&mut self, current: &Value) {
        for (section, field) in [
            ("metadata", "ownerReferences"),
            ("spec", "selector"),
            ("spec", "serviceName"),
            ("spec", "volumeClaimTemplates"),
        ] {
            let Some(fields) = self.0[section].as_object_mut() else { continue };
            match current[section].get(field) {
                Some(value) => fields.insert(field.to_owned(), value.clone()),
                None => fields.remove(field),
            };
        }
    }
}

impl TryFrom<Value> for SavedStatefulSet {
    type Error = &'static str;

    fn try_from(saved: Value) -> Result<Self, Self::Error> {
        let invalid = "the saved object is not a valid StatefulSet";
        let StatefulSet { metadata, spec, .. } = objects::parse(&saved).map_err(|_| invalid)?;
        if objects::kind(&saved) != "StatefulSet"
            || !is_dns_name(&metadata.name)
            || spec.replicas > Some(MAX_BROKERS)
        {
            return Err(invalid);
        }

        Ok(Self(json!({
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "metadata": rebuild_metadata(&saved["metadata"]),
            "spec": rebuild_spec(saved["spec"].as_object().ok_or(invalid)?),
        })))
    }
}

fn rebuild_metadata(saved: &Value) -> Map<String, Value> {
    let mut metadata = saved.as_object().cloned().unwrap_or_default();
    metadata.retain(|key, _| ["name", "labels", "annotations"].contains(&key.as_str()));

    // Kubernetes garbage-collects objects whose owner is gone, so allow only a RabbitmqCluster.
    let mut owners = saved["ownerReferences"].as_array().into_iter().flatten();
    if let Some(owner) = owners.find(|it| objects::kind(it) == rabbitmq_cluster::KIND) {
        metadata.insert("ownerReferences".to_owned(), json!([owner]));
    }
    metadata
}

fn rebuild_spec(saved: &Map<String, Value>) -> Map<String, Value> {
    let mut spec = saved.clone();

    // Brokers are always numbered from zero once an operation has finished.
    spec.remove("ordinals");

    // If the chart really wants `Delete`, the next upgrade will restore it.
    if let Some(policy) = spec.get_mut("persistentVolumeClaimRetentionPolicy") {
        *policy = json!({"whenDeleted": "Retain", "whenScaled": "Retain"});
    }
    spec
}
