//! The StatefulSet of a release.

use serde_json::Value;

use super::BrokerPod;
use crate::chart::VALUES_DIGEST;
use crate::error::Failure;
use crate::kube::annotations::PAUSED;
use crate::kube::objects::pod::PodSpec;
use crate::kube::objects::stateful_set::{self, StatefulSetSpec};
use crate::kube::objects::{self, ManagedFields};
use crate::live::MAX_BROKERS;

const SET_BY_API_SERVER: [&str; 5] =
    ["uid", "resourceVersion", "creationTimestamp", "generation", "managedFields"];

/// The parts of the StatefulSet that planners need. [`stateful_set::StatefulSet`] is the raw
/// object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerSet {
    pub replicas: u32,
    pub ready: u32,
    /// When it was created, as RFC 3339 in UTC.
    pub created: String,
    /// Whether every pod is on the latest template. False until the controller has observed it.
    pub settled: bool,
    /// The chart's name and version, such as `rabbitmq-16.0.16`.
    pub chart: Option<String>,
    /// Marks the built-in chart. It's a value like any other, so `helm upgrade --reuse-values` keeps
    /// it, and a match doesn't prove that the profile is deployed.
    pub values_digest: Option<String>,
    /// The revision of the newest pod template. Each pod has its revision as a label.
    pub revision: Option<String>,
    /// The revision of the last rollout that reached every pod.
    pub current_revision: Option<String>,
    /// Whether mqctl is holding back the newest template.
    pub is_paused: bool,
    pub spec: StatefulSetSpec,
    /// Whether pods are created in parallel, rather than each waiting for the previous one.
    pub parallel: bool,
    /// Incremented by Kubernetes on every `spec` change.
    pub generation: u64,
    /// The generation that the status is about.
    pub observed_generation: u64,
    pub managed_fields: ManagedFields,
    /// The manifest for recreating the StatefulSet, without the fields that the API server adds.
    pub manifest: Value,
}

impl BrokerSet {
    pub fn read(object: &Value) -> Result<Self, Failure> {
        let stateful_set::StatefulSet { metadata, spec, status } = objects::read(object)?;
        let replicas = spec.replicas.unwrap_or(0);

        Ok(Self {
            replicas,
            ready: status.ready_replicas,
            settled: status.observed_generation >= metadata.generation
                && status.updated_replicas >= replicas,
            chart: metadata.chart().map(str::to_owned),
            values_digest: metadata.annotations.get(VALUES_DIGEST).cloned(),
            revision: status.update_revision,
            current_revision: status.current_revision,
            is_paused: metadata.annotations.contains_key(PAUSED),
            observed_generation: status.observed_generation,
            parallel: spec.is_parallel(),
            generation: metadata.generation,
            managed_fields: metadata.managed_fields,
            created: metadata.creation_timestamp,
            manifest: manifest(object),
            spec,
        })
    }

    /// The revision that Kubernetes would recreate this pod from.
    pub(crate) fn next_revision_of(&self, pod: &BrokerPod) -> Option<&String> {
        let partition = self.spec.update_strategy.partition();
        if pod.ordinal().is_some_and(|ordinal| ordinal < partition) {
            return self.current_revision.as_ref();
        }
        self.revision.as_ref()
    }

    pub fn pod_spec(&self) -> &PodSpec {
        &self.spec.template.spec
    }

    /// Whether the status reflects the latest `spec`.
    pub(crate) fn is_observed(&self) -> bool {
        self.observed_generation >= self.generation
    }

    /// Whether the pod was created from an earlier template.
    pub(crate) fn is_newer_than(&self, pod: &BrokerPod) -> bool {
        self.revision.as_ref().zip(pod.revision.as_ref()).is_some_and(|(newest, own)| newest != own)
    }

    /// Judges the StatefulSet by its other `pods`. The given-up ones count as updated and ready,
    /// because there's no point in waiting for them.
    pub(crate) fn leave_out(&mut self, given_up: &[String], pods: &[BrokerPod]) {
        if given_up.is_empty() {
            return;
        }

        let count = |is_done: &dyn Fn(&BrokerPod) -> bool| {
            let is_counted = |ordinal: &u32| {
                let suffix = format!("-{ordinal}");
                given_up.iter().any(|name| name.ends_with(&suffix))
                    || pods.iter().any(|pod| pod.name.ends_with(&suffix) && is_done(pod))
            };
            (0..self.replicas.min(MAX_BROKERS)).filter(is_counted).map(|_| 1).sum::<u32>()
        };
        let updated = count(&|pod| pod.exists() && !self.is_newer_than(pod));

        self.ready = count(&BrokerPod::gets_traffic);
        self.settled = self.is_observed() && updated == self.replicas;
    }

    /// Whether every replica is on the latest template and ready.
    pub fn all_ready(&self) -> bool {
        self.settled && self.ready == self.replicas
    }
}

fn manifest(object: &Value) -> Value {
    let mut manifest = object.clone();
    if let Some(fields) = manifest.as_object_mut() {
        fields.remove("status");
    }
    if let Some(metadata) = manifest.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.retain(|key, _| !SET_BY_API_SERVER.contains(&key.as_str()));
    }
    manifest
}
