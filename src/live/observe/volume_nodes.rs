//! Works out why a pod can't run on the node that holds its local volume. The scheduler only
//! reports a count per reason, and newer Kubernetes versions don't say which taint applies.

use crate::kube::kubectl;
use crate::kube::objects::node::{Node, NodeSelector};
use crate::kube::objects::persistent_volume::PersistentVolume;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::state::pod::PodState;
use crate::live::state::{ClusterState, VolumeNode};
use crate::profile::Release;

/// Sets `volume_node` on each pod that is waiting for that node. Volumes and nodes are
/// cluster-scoped, so it stays unknown if the user can't read them.
pub(crate) fn fetch_volume_nodes(tools: &Tools, release: &Release, state: &mut ClusterState) {
    let Release { target, names, .. } = release;

    for pod in state.pods.iter_mut().filter(|pod| matches!(pod.state, PodState::Unschedulable(_))) {
        let name = pod.ordinal().and_then(|ordinal| names.claims.get(ordinal));
        let claim = state.claims.iter().find(|claim| Some(&claim.metadata.name) == name);
        let Some(claim) = claim.filter(|claim| !claim.spec.volume_name.is_empty()) else {
            continue;
        };

        // The scheduler gives one reason for each node, so taints and cordons can hide the volume.
        let node = node_of(tools, target, &claim.spec.volume_name);
        let is_closed =
            matches!(node, VolumeNode::Lost(_) | VolumeNode::Ready { is_cordoned: true, .. });
        if is_closed || pod.waits_for_volume_node() {
            pod.volume_node = node;
        }
    }
}

fn node_of(tools: &Tools, target: &Target, volume: &str) -> VolumeNode {
    let Some(volume) = tools.api(target).get::<PersistentVolume>(volume).visible() else {
        return VolumeNode::Unknown;
    };

    let Some((key, name)) = volume.nodes().and_then(NodeSelector::single_node) else {
        return VolumeNode::Several;
    };

    let Ok(mut nodes) = tools.read(&kubectl::list_nodes(target, key, name)).parse::<Node>() else {
        return VolumeNode::Unknown;
    };
    match nodes.pop() {
        Some(node) if node.is_ready() => {
            VolumeNode::Ready { name: node.metadata.name, is_cordoned: node.spec.unschedulable }
        }
        Some(node) => VolumeNode::Lost(node.metadata.name),
        None => VolumeNode::Lost(name.to_owned()),
    }
}
