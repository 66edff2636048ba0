//! The nodes that the brokers run on, and what blocks draining them.

use std::collections::{BTreeMap, BTreeSet};

use super::state::BrokerPod;
use crate::kube::objects::disruption_budget::DisruptionBudget;
use crate::kube::objects::node::Node;
use crate::kube::target::Target;
use crate::kube::tools::Tools;

/// Returns these pods' nodes, keyed by name. Nodes are cluster-scoped, so many users can't read
/// them and get an empty map.
pub(crate) fn fetch(tools: &Tools, target: &Target, pods: &[BrokerPod]) -> BTreeMap<String, Node> {
    let names: BTreeSet<&String> = pods.iter().filter_map(|pod| pod.node.as_ref()).collect();
    let nodes = tools.api(target).get_all::<Node>(names).visible();
    nodes.into_iter().map(|node| (node.metadata.name.clone(), node)).collect()
}

/// A broker's pod on a node that is being drained.
#[derive(Clone, Debug)]
pub struct Eviction {
    pub pod: String,
    pub node: String,
    /// The budgets that select the pod.
    pub budgets: Vec<DisruptionBudget>,
}

/// Returns the pods that a drain has yet to evict. Best effort, since the user might not be allowed
/// to read nodes and budgets.
pub(crate) fn fetch_evictions(tools: &Tools, target: &Target, pods: &[BrokerPod]) -> Vec<Eviction> {
    let mut draining = fetch(tools, target, pods);
    draining.retain(|_, node| node.is_draining());
    if draining.is_empty() {
        return Vec::new();
    }

    let Ok(budgets) = tools.api(target).list::<DisruptionBudget>().require() else {
        return Vec::new();
    };

    let mut evictions = Vec::new();
    for pod in pods.iter().filter(|pod| pod.object.metadata.deletion_timestamp.is_none()) {
        let Some(node) = pod.node.clone().filter(|node| draining.contains_key(node)) else {
            continue;
        };
        let selecting = budgets.iter().filter(|budget| budget.selects(&pod.object.metadata));
        let budgets = selecting.cloned().collect();
        evictions.push(Eviction { pod: pod.name.clone(), node, budgets });
    }
    evictions
}
