//! Whether the scheduler would find a node for a broker again, if its pod were deleted now. A pod
//! keeps running on a node that is cordoned or tainted, but its replacement can't get there.

use std::collections::BTreeSet;

use super::state::BrokerPod;
use crate::kube::objects::VolumeClaim;
use crate::kube::objects::node::{Node, NodeSelector, Taint};
use crate::kube::objects::persistent_volume::PersistentVolume;
use crate::kube::objects::placement::Placement;
use crate::kube::objects::pod::Volume;
use crate::kube::target::Target;
use crate::kube::tools::Tools;

/// A pod that has a node, and what decides where its replacement can go.
#[derive(Clone, Debug)]
pub(crate) struct ScheduledPod {
    pub(crate) name: String,
    node: String,
    claims: Vec<String>,
    /// The pod's own, which has what admission added, and that of each template that the
    /// replacement may come from. Whatever one of them allows counts as allowed.
    pub(crate) placements: Vec<Placement>,
    /// A helper pod has to run on this very node while the broker is down.
    pub(crate) needs_same_node: bool,
}

/// A pod whose broker would stay down.
pub(crate) struct Stranded {
    pub(crate) pod: ScheduledPod,
    pub(crate) node: String,
    /// What keeps new pods off that node.
    pub(crate) taints: Vec<Taint>,
}

impl ScheduledPod {
    pub(crate) fn of(pod: &BrokerPod) -> Option<Self> {
        let claims = pod.object.spec.volumes.iter().filter_map(Volume::claim);
        Some(Self {
            name: pod.name.clone(),
            node: pod.node.clone()?,
            claims: claims.map(str::to_owned).collect(),
            placements: Vec::from_iter(Placement::of(&pod.manifest["spec"])),
            needs_same_node: false,
        })
    }

    fn untolerated_taints(&self, node: &Node) -> Vec<Taint> {
        let mut taints = node.repelling_taints();
        taints.retain(|taint| !self.placements.iter().any(|it| it.tolerates(taint)));
        taints
    }

    /// Ignores free room and other pods, so it errs on the side of yes.
    fn may_run_on(&self, node: &Node) -> bool {
        self.placements.iter().any(|it| it.selects(node))
            && self.untolerated_taints(node).is_empty()
    }
}

/// Returns the pods that are known to be stranded. Nodes and volumes are cluster-scoped, so many
/// users can't read them, and get none. Unless a node repels its pod, this takes one round trip.
pub(crate) fn find_stranded(
    tools: &Tools,
    target: &Target,
    pods: &[ScheduledPod],
) -> Vec<Stranded> {
    let names: BTreeSet<&String> = pods.iter().map(|pod| &pod.node).collect();
    let nodes = tools.api(target).get_all::<Node>(names).visible();

    let stranded = pods.iter().filter_map(|pod| {
        let node = nodes.iter().find(|node| node.metadata.name == pod.node)?;
        let taints = pod.untolerated_taints(node);
        let is_stranded =
            !taints.is_empty() && (pod.needs_same_node || is_tied_down(tools, target, pod, node));
        is_stranded.then(|| Stranded { pod: pod.clone(), node: pod.node.clone(), taints })
    });
    stranded.collect()
}

/// Whether the pod's volumes keep it from going to any other node.
fn is_tied_down(tools: &Tools, target: &Target, pod: &ScheduledPod, own_node: &Node) -> bool {
    let api = tools.api(target);
    let claims = api.get_all::<VolumeClaim>(&pod.claims).visible();
    let names = claims.iter().map(|claim| &claim.spec.volume_name).filter(|it| !it.is_empty());
    let volumes = api.get_all::<PersistentVolume>(names).visible();

    let ties: Vec<&NodeSelector> = volumes.iter().filter_map(PersistentVolume::nodes).collect();
    let is_local = ties.iter().any(|tie| tie.single_node().is_some());

    // An autoscaler that takes a node away also adds one in the volume's zone, if a pod needs it.
    if ties.is_empty() || (!is_local && own_node.is_leaving_for_autoscaler()) {
        return false;
    }

    let can_take_pod = |node: &Node| {
        node.metadata.name != pod.node
            && pod.may_run_on(node)
            && ties.iter().all(|tie| tie.matches(node))
    };
    api.list::<Node>().require().map_or(is_local, |nodes| !nodes.iter().any(can_take_pod))
}
