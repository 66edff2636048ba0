//! Detects unresponsive nodes. Kubernetes takes almost a minute to notice one, and calls into its
//! pods hang until they time out.

use std::time::Duration;

use anyhow::Result;

use crate::kube::kubectl;
use crate::kube::lease::Lease;
use crate::kube::objects::Kind;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::state::{BrokerPod, PodState};
use crate::system::process::CommandOutput;
use crate::system::timestamp::Timestamp;

/// How long a call into a pod may take before mqctl investigates.
pub(crate) const GRACE_PERIOD: Duration = Duration::from_secs(4);

/// A kubelet can run a no-op command within this time unless its node is overloaded.
const LIMIT: Duration = Duration::from_secs(7);

/// How often a kubelet renews its node's Lease, in seconds.
const HEARTBEAT: i64 = 10;

/// Returns the indexes of the pods that aren't worth waiting for. `so_far` holds one reply per pod,
/// with calls still in flight marked as timed out.
pub(crate) fn find(
    tools: &Tools,
    target: &Target,
    pods: &[String],
    so_far: &[CommandOutput],
) -> Vec<usize> {
    let awaited: Vec<usize> = (0..pods.len()).filter(|index| so_far[*index].timed_out).collect();
    let calls: Vec<_> = awaited
        .iter()
        .map(|index| kubectl::exec_nothing(target, &pods[*index]).with_timeout(LIMIT))
        .collect();

    let replies = tools.run_all(&calls);
    let is_lost = |(index, reply): &(usize, Result<CommandOutput>)| {
        reply.as_ref().is_ok_and(|reply| {
            kubectl::is_node_unreachable(reply)
                || (reply.timed_out && is_node_down(tools, target, &pods[*index]) == Some(true))
        })
    };
    awaited.into_iter().zip(replies).filter(is_lost).map(|(index, _)| index).collect()
}

/// Whether the pod's node has stopped reporting to Kubernetes, rather than merely being slow. Many
/// users aren't allowed to read a node's Lease, so they only find out when Kubernetes marks the
/// pod.
///
/// Source: Kubernetes documentation, Leases, "Node heartbeats".
fn is_node_down(tools: &Tools, target: &Target, pod: &str) -> Option<bool> {
    let object =
        tools.read(&kubectl::get(target, &[Kind::Pod.named(pod).to_string()])).visible().pop()?;
    let pod = BrokerPod::read(&object, &target.container).ok()?;
    if pod.state == PodState::NodeLost {
        return Some(true);
    }

    let now = Timestamp(tools.now().as_second());
    let leases: Vec<Lease> =
        tools.read(&kubectl::get_node_lease(target, &pod.node?)).parse().ok()?;
    Some(Timestamp::read(&leases.first()?.renewed)?.plus(HEARTBEAT) < now)
}

/// Marks the pods whose nodes didn't respond. If no node responded, the API server may be unable to
/// reach any of them, so we can't conclude anything.
pub(crate) fn mark(pods: &mut [BrokerPod], names: &[String], replies: &[CommandOutput]) {
    let calls = || names.iter().zip(replies);
    let answering_nodes: Vec<String> = pods
        .iter()
        .filter(|pod| calls().any(|(name, reply)| *name == pod.name && reply.success()))
        .filter_map(|pod| pod.node.clone())
        .collect();
    if answering_nodes.is_empty() {
        return;
    }

    for pod in pods {
        let is_on_other_node =
            pod.node.as_ref().is_some_and(|node| !answering_nodes.contains(node));
        if is_on_other_node && calls().any(|(name, reply)| *name == pod.name && is_silent(reply)) {
            pod.state = PodState::NodeLost;
        }
    }
}

/// A timeout alone proves nothing, because a broker can hang on a healthy node.
pub(crate) fn is_silent(reply: &CommandOutput) -> bool {
    reply.is_abandoned() || kubectl::is_node_unreachable(reply)
}
