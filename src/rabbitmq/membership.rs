//! Changes which brokers are members of a cluster and of its queues, and gets a cluster running
//! again. Every call can be repeated.

use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use super::broker::{Call, Function};
use super::queues::Queue;

const LIMIT: Duration = Duration::from_secs(180);

/// The quorum queues and streams that `place_members` changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Placement {
    AllQueues,
    /// Those with fewer members than they were declared with, although there are brokers for more.
    QueuesWithTooFewMembers,
}

/// Gives quorum queues and streams one member on each of the first `size` brokers, and deletes all
/// other members. It runs on one of these brokers, and fails as long as queues are left.
pub(crate) fn place_members(size: u32, placement: Placement) -> Call {
    let input = json!({
        "size": size,
        "onlyTooSmall": placement == Placement::QueuesWithTooFewMembers,
        // The broker begins no further queue after this time.
        "seconds": LIMIT.as_secs() / 2,
    });
    Function::PlaceMembers.with(input).within(LIMIT)
}

/// Stops this broker, makes the cluster of the broker `peer` forget it, and renames its
/// data folder. The call fails and the broker keeps running if it has a member of a queue, or a
/// classic queue that is not in `lost`.
pub(crate) fn leave(peer: &str, lost: &[&Queue]) -> Call {
    let lost: Vec<[String; 2]> = lost.iter().map(|queue| queue.names()).collect();
    Function::LeaveCluster.with(json!({"peer": peer, "lost": lost})).within(LIMIT)
}

/// Makes this broker's cluster forget another broker. It fails while that one runs.
pub(crate) fn forget(broker: &str) -> Call {
    Function::ForgetBroker.with(json!({"broker": broker})).within(LIMIT)
}

/// Makes this broker join the cluster of the broker `peer`, unless it is a member. That
/// deletes its own data, so the call fails while the broker holds messages.
pub(crate) fn join(peer: &str) -> Call {
    Function::JoinCluster.with(json!({"peer": peer})).within(LIMIT)
}

/// Removes the brokers in `lost` from the stream coordinator and from each stream that has another
/// member. The call fails until these streams run. This broker must have a volume with data.
pub(crate) fn shrink_streams(lost: &[String]) -> Call {
    Function::ShrinkStreams.with(json!({"lost": lost})).within(LIMIT)
}

/// Fails if a stream has fewer messages than it had after `shrink_streams` in the same pod.
pub(crate) fn verify_streams() -> Call {
    Function::VerifyStreams.without_input().within(LIMIT)
}

/// Reduces all quorum queues to their member on this broker, so that they work without the lost
/// members.
pub(crate) fn shrink_quorum_queues() -> Call {
    Function::ShrinkQuorumQueues.without_input()
}

/// Makes the leader of Khepri send its log to members that have lost theirs. It needs a majority,
/// and changes no metadata.
pub(crate) fn write_to_khepri() -> Call {
    Function::WriteToKhepri.without_input()
}

/// Succeeds if the broker is no member of the cluster, or if it has joined again and runs.
pub(crate) fn require_forgotten(broker: &str) -> Call {
    Function::RequireForgotten.with(json!({"broker": broker}))
}

/// Fails unless `size` members run. Then it waits up to 10 seconds until no queue needs this broker
/// for its majority.
pub(crate) fn await_dispensable(size: u32) -> Call {
    Function::AwaitDispensable.with(json!({"size": size})).within(Duration::from_secs(40))
}

/// Makes a Mnesia broker that is waiting for its peers load its own copy of the metadata.
pub(crate) fn force_load() -> Call {
    Function::ForceLoad.without_input()
}

/// Registers the routing tables that this version of RabbitMQ needs with Khepri.
pub(crate) fn register_projections() -> Call {
    Function::RegisterProjections.without_input()
}

/// The part of the evidence that is of use outside the probe, which parses the rest from the output
/// of its script.
#[derive(Deserialize)]
pub(crate) struct VmState {
    /// The Erlang VM runs without RabbitMQ, as after `rabbitmqctl stop_app`.
    pub(crate) stopped: Option<bool>,
}

/// Asks an Erlang VM what it knows about its cluster. RabbitMQ doesn't have to be running.
pub(crate) fn evidence() -> Call<VmState> {
    Function::ReadEvidence.without_input()
}
