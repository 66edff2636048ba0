//! A Node, and the selector that ties a pod or a `PersistentVolume` to certain nodes.

use std::fmt;

use serde::Deserialize;

use super::selector::Requirement;
use super::{Condition, Kind, Metadata, Resource};
use crate::system::timestamp::Timestamp;

/// The taint that a pod has to tolerate to get onto a cordoned node.
const CORDON: &str = "node.kubernetes.io/unschedulable";

/// The prefixes of taints on a node that is only unavailable for now.
const PASSING_TAINTS: [&str; 4] = [
    "node.kubernetes.io/",
    "node.cloudprovider.kubernetes.io/",
    "karpenter.sh/",
    "ToBeDeletedByClusterAutoscaler",
];

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Node {
    pub metadata: Metadata,
    pub spec: NodeSpec,
    status: NodeStatus,
}

impl Resource for Node {
    const KIND: Kind = Kind::Node;
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct NodeSpec {
    /// Whether the node is cordoned.
    pub unschedulable: bool,
    taints: Vec<Taint>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Taint {
    pub(super) key: String,
    pub(super) value: String,
    pub(super) effect: String,
}

impl Taint {
    pub(crate) fn is_cordon(&self) -> bool {
        self.key == CORDON
    }

    pub(crate) fn is_passing(&self) -> bool {
        is_passing_taint(&self.key)
    }
}

pub(super) fn is_passing_taint(key: &str) -> bool {
    PASSING_TAINTS.iter().any(|prefix| key.starts_with(prefix))
}

/// Prints the taint as kubectl names it.
impl fmt::Display for Taint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}", self.key, self.effect)
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct NodeStatus {
    conditions: Vec<Condition>,
}

impl Node {
    pub fn zone(&self) -> Option<&str> {
        self.metadata.label("topology.kubernetes.io/zone")
    }

    /// Whether someone is about to evict its pods.
    pub fn is_draining(&self) -> bool {
        self.spec.unschedulable || self.is_leaving_for_autoscaler()
    }

    /// The Cluster Autoscaler and Karpenter taint a node instead of cordoning it.
    pub(crate) fn is_leaving_for_autoscaler(&self) -> bool {
        const TAINTS: [&str; 2] = ["ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted"];
        self.spec.taints.iter().any(|it| TAINTS.contains(&&*it.key))
    }

    /// The taints that a new pod has to tolerate. A cordon counts as one, as in the scheduler. The
    /// taint that mirrors it is left out, because it lags behind.
    pub(crate) fn repelling_taints(&self) -> Vec<Taint> {
        let cordon = self.spec.unschedulable.then(|| Taint {
            key: CORDON.to_owned(),
            effect: "NoSchedule".to_owned(),
            ..Taint::default()
        });
        let repels = |taint: &&Taint| taint.effect != "PreferNoSchedule" && !taint.is_cordon();
        cordon.into_iter().chain(self.spec.taints.iter().filter(repels).cloned()).collect()
    }

    /// Whether an administrator has declared that the machine is shut down.
    /// Source: Kubernetes documentation, Node Shutdowns, "Non-graceful node shutdown handling".
    pub(crate) fn is_out_of_service(&self) -> bool {
        self.spec.taints.iter().any(|taint| taint.key == "node.kubernetes.io/out-of-service")
    }

    pub(crate) fn ready_since(&self) -> Option<Timestamp> {
        let ready = self.status.conditions.iter().find(|condition| condition.kind == "Ready")?;
        Timestamp::read(ready.last_transition_time.as_deref()?).filter(|_| self.is_ready())
    }

    pub fn is_ready(&self) -> bool {
        let conditions = &self.status.conditions;
        conditions.iter().any(|condition| condition.kind == "Ready" && condition.status == "True")
    }
}

/// The required node affinity of a pod or a `PersistentVolume`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct NodeSelector {
    node_selector_terms: Vec<Term>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Term {
    match_expressions: Vec<Requirement>,
    /// The only field is the node's name.
    match_fields: Vec<Requirement>,
}

impl Term {
    fn is_met_by(&self, node: &Metadata) -> bool {
        self.match_expressions.iter().all(|it| it.is_met_by(node))
            && self.match_fields.iter().all(|it| it.accepts(Some(&node.name)))
    }
}

impl NodeSelector {
    pub(crate) fn matches(&self, node: &Node) -> bool {
        let terms = &self.node_selector_terms;
        terms.is_empty() || terms.iter().any(|term| term.is_met_by(&node.metadata))
    }

    /// Returns the label or field that pins the volume to a single node, and its value. Returns
    /// `None` if several nodes qualify, such as a whole zone. Each local disk driver uses its own
    /// label, such as `topology.topolvm.io/node`.
    pub(crate) fn single_node(&self) -> Option<(&str, &str)> {
        let [term] = &self.node_selector_terms[..] else { return None };

        term.match_fields.iter().chain(&term.match_expressions).find_map(|requirement| {
            let Requirement { key, operator, values } = requirement;
            let names_node = ["name", "node", "nodeid"].iter().any(|end| key.ends_with(end));
            let [value] = &values[..] else { return None };
            (names_node && operator == "In").then_some((key.as_str(), value.as_str()))
        })
    }
}
