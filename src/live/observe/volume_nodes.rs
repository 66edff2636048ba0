//! Works out why a pod can't run on the node that holds its local volume. The scheduler only
//! reports a count per reason, and newer Kubernetes versions don't say which taint applies.

use anyhow::Result;

use crate::kube::objects::node::{Node, NodeSelector};
use crate::kube::target::Target;
use crate::kube::{kubectl, objects};
use crate::live::state::{ClusterState, VolumeNode};
use crate::profile::Release;
use crate::system::process::CommandRunner;

/// Sets `volume_node` on each pod that is waiting for that node. Volumes and nodes are
/// cluster-scoped, so it stays unknown if the user can't read them.
///
/// # Errors
/// kubectl cannot be started.
pub(crate) fn fetch_volume_nodes(
    tools: &CommandRunner,
    release: &Release,
    state: &mut ClusterState,
) -> Result<()> {
    let Release { target, names, .. } = release;

    for pod in state.pods.iter_mut().filter(|pod| pod.waits_for_volume_node()) {
        let name = pod.ordinal().and_then(|ordinal| names.claims.get(ordinal));
        if let Some(claim) = state.claims.iter().find(|claim| Some(&claim.metadata.name) == name) {
            pod.volume_node = node_of(tools, target, &claim.spec.volume_name)?;
        }
    }
    Ok(())
}

fn node_of(tools: &CommandRunner, target: &Target, volume: &str) -> Result<VolumeNode> {
    let get = kubectl::get(target, &[format!("persistentvolume/{volume}")]);
    let Some(volume) = kubectl::items(&tools.run(&get)?).pop() else {
        return Ok(VolumeNode::Unknown);
    };

    let selector: NodeSelector =
        objects::parse(&volume["spec"]["nodeAffinity"]["required"]).unwrap_or_default();
    let Some((key, name)) = selector.single_node() else { return Ok(VolumeNode::Several) };

    let reply = tools.run(&kubectl::list_nodes(target, key, name))?;
    if !kubectl::is_complete_list(&reply) {
        return Ok(VolumeNode::Unknown);
    }
    Ok(match objects::read_all::<Node>(&reply)?.pop() {
        Some(node) if node.is_ready() => {
            VolumeNode::Ready { name: node.metadata.name, is_cordoned: node.spec.unschedulable }
        }
        Some(node) => VolumeNode::Lost(node.metadata.name),
        None => VolumeNode::Lost(name.to_owned()),
    })
}
