//! A StatefulSet, either live or rendered from a chart.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use super::container::{Container, Resources};
use super::pod::Pod;
use super::{Kind, Resource};
use super::{Metadata, read};
use crate::error::Failure;

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct StatefulSet {
    pub metadata: Metadata,
    pub spec: StatefulSetSpec,
    pub status: StatefulSetStatus,
}

impl Resource for StatefulSet {
    const KIND: Kind = Kind::StatefulSet;
}

impl StatefulSet {
    /// Returns the container that runs RabbitMQ. A sidecar may use the same image, so this picks
    /// the highest `broker_score`, and the first container on a tie.
    pub fn broker_container(&self) -> Option<&Container> {
        let containers = self.spec.template.spec.containers.iter().rev();
        containers.filter(|it| it.broker_score() >= 2).max_by_key(|it| it.broker_score())
    }

    /// Whether the latest template has yet to become ready in every pod. Kubernetes doesn't track
    /// that for `OnDelete`.
    pub(crate) fn is_rolling_out(&self) -> bool {
        self.spec.update_strategy.kind == "RollingUpdate"
            && self.status.current_revision != self.status.update_revision
    }

    /// Parses the StatefulSet with this name, if it is among the objects.
    pub fn find(objects: &[Value], name: &str) -> Result<Option<Self>, Failure> {
        objects
            .iter()
            .find(|object| super::kind(object) == "StatefulSet" && super::name(object) == name)
            .map(read)
            .transpose()
    }
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct StatefulSetSpec {
    pub replicas: Option<u32>,
    pub ordinals: Option<Ordinals>,
    pub service_name: Option<String>,
    pub pod_management_policy: Option<String>,
    pub update_strategy: UpdateStrategy,
    pub selector: LabelSelector,
    pub template: Pod,
    pub volume_claim_templates: Vec<ClaimTemplate>,
    persistent_volume_claim_retention_policy: BTreeMap<String, String>,
}

impl StatefulSetSpec {
    pub fn is_parallel(&self) -> bool {
        self.pod_management_policy.as_deref() == Some("Parallel")
    }

    /// Returns whether Kubernetes deletes the PVCs on this event, either `whenDeleted` or
    /// `whenScaled`.
    pub fn deletes_claims(&self, event: &str) -> bool {
        self.persistent_volume_claim_retention_policy
            .get(event)
            .is_some_and(|policy| policy == "Delete")
    }

    pub fn claim_names(&self) -> Vec<&str> {
        self.volume_claim_templates.iter().map(|claim| claim.metadata.name.as_str()).collect()
    }
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct Ordinals {
    pub start: usize,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct UpdateStrategy {
    #[serde(rename = "type")]
    pub kind: String,
    rolling_update: Option<RollingUpdate>,
}

impl UpdateStrategy {
    /// Pods with a lower ordinal stay on the previous template, even if they're recreated.
    pub(crate) fn partition(&self) -> usize {
        self.rolling_update.as_ref().map_or(0, |update| update.partition)
    }

    /// Whether a chart asks for a plain rolling update, and sets none of its parameters.
    pub(crate) fn is_default(&self) -> bool {
        self.kind != "OnDelete" && self.rolling_update.is_none()
    }

    /// Whether Kubernetes leaves some pods as they are when the template changes.
    pub(crate) fn is_paused(&self) -> bool {
        self.kind == "OnDelete" || self.partition() > 0
    }
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default)]
struct RollingUpdate {
    partition: usize,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct LabelSelector {
    pub match_labels: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct ClaimTemplate {
    pub metadata: Metadata,
    pub spec: ClaimTemplateSpec,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct ClaimTemplateSpec {
    pub storage_class_name: Option<String>,
    pub resources: Resources,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct StatefulSetStatus {
    pub observed_generation: u64,
    pub ready_replicas: u32,
    pub updated_replicas: u32,
    pub current_revision: Option<String>,
    pub update_revision: Option<String>,
}

/// The pod with this ordinal, as the controller of the StatefulSet `set` would create it.
/// Source: Kubernetes documentation, StatefulSets, "Pod Identity".
pub(crate) fn pod_of(set: &Value, ordinal: usize) -> Value {
    let name = format!("{}-{ordinal}", super::name(set));
    let template = &set["spec"]["template"];
    let (metadata, spec) = (&template["metadata"], &template["spec"]);

    // The controller would adopt the pod anyway, but Argo CD could prune it first.
    let owner = super::reference_to("apps/v1", "StatefulSet", set);
    let owner = with_fields(&owner, json!({"controller": true}));

    let identity = json!({
        "controller-revision-hash": set["status"]["updateRevision"].as_str().unwrap_or("unknown"),
        "statefulset.kubernetes.io/pod-name": name,
        "apps.kubernetes.io/pod-index": ordinal.to_string(),
    });
    let labels = with_fields(&metadata["labels"], identity);

    // A claim template replaces the volume of the same name.
    let mut volumes = spec["volumes"].as_array().cloned().unwrap_or_default();
    for claim in set["spec"]["volumeClaimTemplates"].as_array().into_iter().flatten() {
        let template = super::name(claim);
        let claim = json!({"claimName": format!("{template}-{name}")});
        volumes.retain(|volume| volume["name"] != template);
        volumes.push(json!({"name": template, "persistentVolumeClaim": claim}));
    }

    let own_metadata = json!({"name": name, "labels": labels, "ownerReferences": [owner]});
    let own_spec =
        json!({"hostname": name, "subdomain": set["spec"]["serviceName"], "volumes": volumes});
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": with_fields(metadata, own_metadata),
        "spec": with_fields(spec, own_spec),
    })
}

/// Copies an object, and adds or replaces these fields.
fn with_fields(object: &Value, fields: Value) -> Value {
    let mut copy = object.as_object().cloned().unwrap_or_default();
    if let Value::Object(fields) = fields {
        copy.extend(fields);
    }
    copy.into()
}
