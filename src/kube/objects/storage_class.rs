//! A StorageClass, and where its volumes can be.

use serde::Deserialize;

use super::node::Node;
use super::selector::Requirement;
use super::{Kind, Metadata, Resource};

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct StorageClass {
    pub(crate) metadata: Metadata,
    provisioner: String,
    volume_binding_mode: String,
    allowed_topologies: Vec<Topology>,
}

impl Resource for StorageClass {
    const KIND: Kind = Kind::StorageClass;
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Topology {
    /// They have no operator, and always mean `In`.
    match_label_expressions: Vec<Requirement>,
}

impl StorageClass {
    /// Whether a claim gets its volume before the scheduler has picked a node for its pod.
    pub(crate) fn binds_immediately(&self) -> bool {
        self.volume_binding_mode == "Immediate"
    }

    /// Whether a claim can only get a volume that already exists, such as a local disk.
    pub(crate) fn is_static(&self) -> bool {
        self.provisioner == "kubernetes.io/no-provisioner"
    }

    /// Whether `allowedTopologies` lets it create a volume for this node.
    pub(crate) fn allows(&self, node: &Node) -> bool {
        let is_met = |it: &Requirement| {
            it.values.iter().any(|value| node.metadata.label(&it.key) == Some(value))
        };
        let topologies = &self.allowed_topologies;
        topologies.is_empty()
            || topologies.iter().any(|it| it.match_label_expressions.iter().all(is_met))
    }
}
