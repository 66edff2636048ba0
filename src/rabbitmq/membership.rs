//! Changes which brokers have members of the queues, and removes a broker from its cluster. All
//! commands can be repeated.

use std::time::Duration;

use serde_json::json;

use super::broker::Function;
use super::queues::Queue;
use crate::kube::op::Op;
use crate::kube::target::Target;

const LIMIT: Duration = Duration::from_secs(180);

/// The quorum queues and streams that `place_members` changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Placement {
    AllQueues,
    /// Those with fewer members than they were declared with, although there are brokers for more.
    QueuesWithTooFewMembers,
}

/// Gives quorum queues and streams one member on each of the first `size` brokers, and deletes all
/// other members. `pod` is one of these brokers. The command fails as long as queues are left.
pub(crate) fn place_members(target: &Target, pod: &str, size: u32, placement: Placement) -> Op {
    let input = json!({
        "size": size,
        "onlyTooSmall": placement == Placement::QueuesWithTooFewMembers,
        // The broker begins no further queue after this time.
        "seconds": LIMIT.as_secs() / 2,
    });
    Function::PlaceMembers.with(input).within(LIMIT).op(target, pod)
}

/// Stops the broker in this pod, makes the cluster of the broker `peer` forget it, and renames its
/// data folder. The command fails and the broker runs on if it has a member of a queue, or a
/// classic queue that is not in `lost`.
pub(crate) fn leave(target: &Target, pod: &str, peer: &str, lost: &[&Queue]) -> Op {
    let lost: Vec<[String; 2]> = lost.iter().map(|queue| queue.names()).collect();
    Function::LeaveCluster.with(json!({"peer": peer, "lost": lost})).within(LIMIT).op(target, pod)
}

/// Makes the cluster of the broker in `pod` forget another broker. It fails while that one runs.
pub(crate) fn forget(target: &Target, pod: &str, broker: &str) -> Op {
    Function::ForgetBroker.with(json!({"broker": broker})).within(LIMIT).op(target, pod)
}

/// Makes the broker in `pod` join the cluster of the broker `peer`, unless it is a member. That
/// deletes its own data.
pub(crate) fn join(target: &Target, pod: &str, peer: &str) -> Op {
    Function::JoinCluster.with(json!({"peer": peer})).within(LIMIT).op(target, pod)
}

/// Removes the brokers in `lost` from the stream coordinator and from each stream that has another
/// member. The command fails until these streams run. `pod` has a volume with data.
pub(crate) fn shrink_streams(target: &Target, pod: &str, lost: &[String]) -> Op {
    Function::ShrinkStreams.with(json!({"lost": lost})).within(LIMIT).op(target, pod)
}

/// Fails if a stream has fewer messages than it had after `shrink_streams` in the same pod.
pub(crate) fn verify_streams(target: &Target, pod: &str) -> Op {
    Function::VerifyStreams.without_input().within(LIMIT).op(target, pod)
}

/// Reduces all quorum queues to their member on this broker, so that they work without the lost
/// members.
pub(crate) fn shrink_quorum_queues(target: &Target, pod: &str) -> Op {
    Function::ShrinkQuorumQueues.without_input().op(target, pod)
}

/// Makes the leader of Khepri send its log to members that have lost theirs. It needs a majority,
/// and changes no metadata.
pub(crate) fn write_to_khepri(target: &Target, pod: &str) -> Op {
    Function::WriteToKhepri.without_input().op(target, pod)
}

/// Succeeds if the broker is no member of the cluster, or if it has joined again and runs.
pub(crate) fn require_forgotten(target: &Target, pod: &str, broker: &str) -> Op {
    Function::RequireForgotten.with(json!({"broker": broker})).op(target, pod)
}

/// Fails unless `size` members run. Then it waits up to 10 seconds until no queue needs this broker
/// for its majority.
pub(crate) fn await_dispensable(target: &Target, pod: &str, size: u32) -> Op {
    Function::AwaitDispensable
        .with(json!({"size": size}))
        .within(Duration::from_secs(40))
        .op(target, pod)
}
