//! A `PersistentVolume`, the claim that it's bound to or reserved for, and the nodes that reach it.

use serde::Deserialize;

use super::node::{Node, NodeSelector};
use super::{Kind, Metadata, Resource};

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct PersistentVolume {
    pub(crate) metadata: Metadata,
    pub(crate) spec: PersistentVolumeSpec,
}

impl Resource for PersistentVolume {
    const KIND: Kind = Kind::PersistentVolume;
}

impl PersistentVolume {
    /// The nodes that can reach it, or `None` if all can.
    pub(crate) fn nodes(&self) -> Option<&NodeSelector> {
        self.spec.node_affinity.required.as_ref()
    }

    pub(crate) fn is_reachable_from(&self, node: &Node) -> bool {
        self.nodes().is_none_or(|nodes| nodes.matches(node))
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PersistentVolumeSpec {
    /// Empty if the volume is available.
    pub(crate) claim_ref: ClaimReference,
    pub(crate) storage_class_name: String,
    node_affinity: NodeAffinity,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct NodeAffinity {
    required: Option<NodeSelector>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ClaimReference {
    pub(crate) namespace: String,
    pub(crate) name: String,
}
