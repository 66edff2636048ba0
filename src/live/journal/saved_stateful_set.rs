//! The copy of a StatefulSet that an operation keeps while the real one is changed or deleted.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{self, rabbitmq_cluster};
use crate::live::MAX_BROKERS;
use crate::system::units::is_dns_name;

/// A manifest that mqctl may apply with an administrator's permissions.
///
/// When it is read from the journal, it's rebuilt from the fields that a StatefulSet needs. So it
/// can't be of another kind, be in another namespace, or make Kubernetes delete volumes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Value")]
pub struct SavedStatefulSet(Value);

impl SavedStatefulSet {
    pub fn new(manifest: &Value) -> Self {
        Self(manifest.clone())
    }

    pub fn manifest(&self) -> &Value {
        &self.0
    }

    pub(crate) fn name(&self) -> &str {
        objects::name(&self.0)
    }

    /// Takes the fields that no operation changes from the StatefulSet in the cluster. A forged
    /// copy could otherwise create volume claims, or name an owner that doesn't exist.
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

    // Kubernetes deletes an object whose owner is gone, so only the operator may be one.
    let mut owners = saved["ownerReferences"].as_array().into_iter().flatten();
    if let Some(owner) = owners.find(|it| it["kind"] == rabbitmq_cluster::KIND) {
        metadata.insert("ownerReferences".to_owned(), json!([owner]));
    }
    metadata
}

fn rebuild_spec(saved: &Map<String, Value>) -> Map<String, Value> {
    let mut spec = saved.clone();

    // The brokers are always numbered from zero once an operation has ended.
    spec.remove("ordinals");

    // If the chart really wants `Delete`, its next upgrade sets that again.
    if let Some(policy) = spec.get_mut("persistentVolumeClaimRetentionPolicy") {
        *policy = json!({"whenDeleted": "Retain", "whenScaled": "Retain"});
    }
    spec
}
