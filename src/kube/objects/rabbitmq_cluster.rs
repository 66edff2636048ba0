//! The RabbitMQ Cluster Operator's RabbitmqCluster resource. Source: rabbitmq/cluster-operator
//! 2.20.0, `api/v1beta1` and `internal/controller`.

use serde::Deserialize;
use serde_json::{Value, json};

use super::Condition;
use super::{Kind, Resource};
use super::{Metadata, kind, name};

pub const KIND: &str = "RabbitmqCluster";

/// While this label is `true`, the operator leaves the objects it created alone.
pub const PAUSE_LABEL: &str = "rabbitmq.com/pauseReconciliation";

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct RabbitmqCluster {
    pub metadata: Metadata,
    pub(crate) spec: Value,
    status: Status,
}

impl Resource for RabbitmqCluster {
    const KIND: Kind = Kind::RabbitmqCluster;
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Status {
    conditions: Vec<Condition>,
}

impl RabbitmqCluster {
    pub fn is_paused(&self) -> bool {
        self.metadata.label(PAUSE_LABEL) == Some("true")
    }

    pub fn replicas(&self) -> u64 {
        self.spec["replicas"].as_u64().unwrap_or(1)
    }

    /// Returns an annotation that the operator will put on the StatefulSet.
    pub fn stateful_set_annotation(&self, key: &str) -> Option<&str> {
        super::annotation(&self.spec["override"]["statefulSet"], key)
    }

    /// Returns the operator's message if its last reconciliation failed.
    pub fn failure(&self) -> Option<&str> {
        self.status
            .conditions
            .iter()
            .find(|condition| condition.kind == "ReconcileSuccess" && condition.status == "False")
            .map(|condition| condition.message.as_str())
    }
}

/// Adds the StatefulSet that the operator would create for each rendered RabbitmqCluster, so that
/// StatefulSet checks cover it too. It contains only the fields that the RabbitmqCluster
/// determines, so never apply it.
pub fn with_stateful_sets(objects: &[Value]) -> Vec<Value> {
    let sets = objects.iter().filter(|object| kind(object) == KIND).map(stateful_set);
    objects.iter().cloned().chain(sets).collect()
}

/// Finds the named StatefulSet among the rendered objects, including one that the operator will
/// create.
pub(crate) fn rendered_stateful_set(objects: &[Value], set: &str) -> Option<Value> {
    let is_wanted = |object: &Value| kind(object) == "StatefulSet" && name(object) == set;
    with_stateful_sets(objects).into_iter().find(is_wanted)
}

fn stateful_set(cluster: &Value) -> Value {
    let name = name(cluster);
    let spec = &cluster["spec"];
    let overrides = &spec["override"]["statefulSet"];

    json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": format!("{name}-server")},
        "spec": {
            "replicas": spec["replicas"],
            "serviceName": format!("{name}-nodes"),
            "podManagementPolicy": "Parallel",
            "selector": {"matchLabels": {"app.kubernetes.io/name": name}},
            "template": overrides["spec"]["template"],
            "volumeClaimTemplates": [{
                "metadata": {
                    "name": "persistence",
                    "annotations": cluster["metadata"]["annotations"],
                },
                "spec": {
                    "storageClassName": spec["persistence"]["storageClassName"],
                    "resources": {"requests": {"storage": spec["persistence"]["storage"]}},
                },
            }],
        },
    })
}
