//! Works out why a pod can't run on the node that holds its local volume. The scheduler only
//! reports a count per reason, and newer Kubernetes versions don't say which taint applies.

use anyhow::Result;

use crate::kube::kubectl;
use crate::kube::objects::node::{Node, NodeSelector};
use crate::kube::objects::{self, Kind};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::state::pod::PodState;
use crate::live::state::{ClusterState, VolumeNode};
use crate::profile::Release;

/// Sets `volume_node` on each pod that is waiting for that node. Volumes and nodes are
/// cluster-scoped, so it stays unknown if the user can't read them.
///
/// # Errors
/// A node is malformed.
pub(crate) fn fetch_volume_nodes(
    tools: &Tools,
    release: &Release,
    state: &mut ClusterState,
) -> Result<()> {
    let Release { target, names, .. } = release;

    for pod in state.pods.iter_mut().filter(|pod| matches!(pod.state, PodState::Unschedulable(_))) {
        let name = pod.ordinal().and_then(|ordinal| names.claims.get(ordinal));
        let claim = state.claims.iter().find(|claim| Some(&claim.metadata.name) == name);
        let Some(claim) = claim.filter(|claim| !claim.spec.volume_name.is_empty()) else {
            continue;
        };

        // The scheduler gives one reason for each node, so taints can hide the volume.
        let node = node_of(tools, target, &claim.spec.volume_name)?;
        if matches!(node, VolumeNode::Lost(_)) || pod.waits_for_volume_node() {
            pod.volume_node = node;
        }
    }
    Ok(())
}

fn node_of(tools: &Tools, target: &Target, volume: &str) -> Result<VolumeNode> {
    let get = kubectl::get(target, &[Kind::PersistentVolume.named(volume).to_string()]);
    let Some(volume) = tools.read(&get).visible().pop() else {
        return Ok(VolumeNode::Unknown);
    };

    let selector: NodeSelector =
        objects::parse(&volume["spec"]["nodeAffinity"]["required"]).unwrap_or_default();
    let Some((key, name)) = selector.single_node() else { return Ok(VolumeNode::Several) };

    let Ok(nodes) = tools.read(&kubectl::list_nodes(target, key, name)).require() else {
        return Ok(VolumeNode::Unknown);
    };
    Ok(match objects::read_all::<Node>(&nodes)?.pop() {
        Some(node) if node.is_ready() => {
            VolumeNode::Ready { name: node.metadata.name, is_cordoned: node.spec.unschedulable }
        }
        Some(node) => VolumeNode::Lost(node.metadata.name),
        None => VolumeNode::Lost(name.to_owned()),
    })
}
