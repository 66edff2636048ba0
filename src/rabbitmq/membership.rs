//! Changes cluster and queue membership, and gets a cluster running again. Every call is safe to
//! retry.

use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::broker::{Call, Function, Interpreter};
use super::queues::{Queue, QueueName};

const LIMIT: Duration = Duration::from_secs(180);

/// The quorum queues and streams that `place_members` changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Placement {
    AllQueues,
    /// Queues with fewer members than they were declared with, even though there are brokers to
    /// spare.
    QueuesWithTooFewMembers,
}

/// Gives quorum queues and streams one member on each of the first `size` brokers, and deletes all
/// other members. Runs on one of those brokers, and fails until all queues are done.
pub(crate) fn place_members(size: u32, placement: Placement) -> Call {
    let input = json!({
        "size": size,
        "onlyTooSmall": placement == Placement::QueuesWithTooFewMembers,
        // The broker won't start on another queue after this long.
        "seconds": LIMIT.as_secs() / 2,
    });
    Function::PlaceMembers.with(input).within(LIMIT)
}

/// Stops this broker, makes `peer`'s cluster forget it, and renames its data directory. Fails and
/// leaves the broker running if it hosts a queue member, or a classic queue that isn't in `lost`.
pub(crate) fn leave(peer: &str, lost: &[&Queue]) -> Call {
    let lost: Vec<[String; 2]> = lost.iter().map(|queue| queue.names()).collect();
    Function::LeaveCluster.with(json!({"peer": peer, "lost": lost})).within(LIMIT)
}

/// Makes this broker's cluster forget another broker. Fails while that one is running.
pub(crate) fn forget(broker: &str) -> Call {
    Function::ForgetBroker.with(json!({"broker": broker})).within(LIMIT)
}

/// Like [`forget`], but also succeeds if the broker has rejoined and is running.
pub(crate) fn forget_lost(broker: &str) -> Call {
    Function::ForgetLostBroker.with(json!({"broker": broker})).within(LIMIT)
}

/// Makes this broker join `peer`'s cluster, unless it's already a member. Joining wipes its data,
/// so the call fails while the broker holds messages.
pub(crate) fn join(peer: &str) -> Call {
    Function::JoinCluster.with(json!({"peer": peer})).within(LIMIT)
}

/// Who stays in the cluster and who leaves, by broker name, such as `rabbit@q-0.q-headless`.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Split {
    pub(crate) survivors: Vec<String>,
    pub(crate) lost: Vec<String>,
    /// The path of the survivors' fence file, which each call applies before it changes anything.
    /// `None` if the lost brokers are blank and about to rejoin.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fence: Option<String>,
}

impl Split {
    /// Gets the metadata store working without the lost brokers. Fails until this broker is
    /// running. On Mnesia, the other survivors get its metadata.
    pub(crate) fn boot_survivors(&self) -> Call {
        Function::BootSurvivors.with(json!(self)).within(LIMIT)
    }

    /// Continues each quorum queue and stream from its most advanced surviving member, restarts
    /// all other queues of the lost brokers empty, and forgets those brokers.
    pub(crate) fn take_over_queues(&self) -> Call {
        Function::TakeOverQueues.with(json!(self)).within(LIMIT)
    }

    /// The code for the fence file, as a shell word.
    pub(crate) fn fence_code(&self) -> String {
        const KEEP_OUT: &str = "mqctl_fence_file:keep_out";

        let interpreter = Interpreter { functions: vec![KEEP_OUT] }.expression();
        let brokers: Vec<String> = self.lost.iter().map(|broker| format!("'{broker}'")).collect();
        let call = format!(", Call('{KEEP_OUT}', [[{}]]).", brokers.join(", "));
        format!("'{interpreter}'{}", shell_words::quote(&call))
    }

    /// Applies the fence file on all survivors.
    pub(crate) fn close_fence(&self) -> Call {
        Function::CloseFence.with(json!(self))
    }

    /// Opens the fence in this broker's memory.
    pub(crate) fn lift_fence(&self) -> Call {
        Function::LiftFence.with(json!(self))
    }
}

/// The addresses at which this broker finds another one listening.
pub(crate) fn answering(addresses: &[IpAddr]) -> Call<Vec<IpAddr>> {
    Function::FindAnswering.with(json!({"addresses": addresses}))
}

#[derive(Deserialize)]
pub(crate) struct QueueLocation {
    #[serde(flatten)]
    pub(crate) queue: QueueName,
    /// The brokers that have a copy.
    pub(crate) brokers: Vec<String>,
}

/// Where the queues that outlive their clients are, even if none of them has a leader.
pub(crate) fn locate_queues() -> Call<Vec<QueueLocation>> {
    Function::LocateQueues.without_input().within(LIMIT)
}

/// Fails if a stream has fewer messages than it had after `take_over_queues` in the same pod.
/// The result is `false` if there are streams, but that pod has no record of their lengths.
pub(crate) fn verify_streams() -> Call<bool> {
    Function::VerifyStreams.without_input().within(LIMIT)
}

/// How many members the queues had before brokers were forgotten, by virtual host and name. Omits
/// queues that are back at that size, or whose declaration says as much.
pub(crate) fn sizes_to_restore() -> Call<Vec<([String; 2], usize)>> {
    Function::SizesToRestore.without_input()
}

/// Makes the Khepri leader send its log to members that have lost theirs. Requires a majority, and
/// doesn't change any metadata.
pub(crate) fn write_to_khepri() -> Call {
    Function::WriteToKhepri.without_input()
}

/// Fails unless `size` members are running. Then waits up to 10 seconds until no queue needs this
/// broker for its majority.
pub(crate) fn await_safe_to_stop(size: u32) -> Call {
    Function::AwaitSafeToStop.with(json!({"size": size})).within(Duration::from_secs(40))
}

/// Makes a Mnesia broker that is waiting for its peers load its own copy of the metadata.
pub(crate) fn force_load() -> Call {
    Function::ForceLoad.without_input()
}

/// Like [`force_load`], for a broker that is waiting for Khepri after an interrupted migration.
pub(crate) fn load_mnesia() -> Call {
    Function::LoadMnesia.without_input()
}

/// Finishes or undoes an interrupted migration to Khepri. Fails until all brokers are running.
pub(crate) fn settle_khepri_migration() -> Call {
    Function::SettleKhepriMigration.without_input().within(LIMIT)
}

/// Sets MQTT retained messages aside before the migration to Khepri, and puts them back after it.
pub(crate) fn keep_retained_messages() -> Call {
    Function::KeepRetainedMessages.without_input().within(LIMIT)
}

/// Registers the routing tables that this version of RabbitMQ needs with Khepri.
pub(crate) fn register_projections() -> Call {
    Function::RegisterProjections.without_input()
}

/// The part of the evidence that is used outside the probe. The probe parses the rest from its
/// script's output.
#[derive(Default, Deserialize)]
pub(crate) struct VmState {
    pub(crate) running: Option<bool>,
    /// `None` before RabbitMQ 3.13.
    pub(crate) khepri: Option<bool>,
    /// The brokers that Mnesia saw stop. `None` unless Mnesia is running and in use.
    pub(crate) downs: Option<Vec<String>>,
    /// The Erlang VM is running without RabbitMQ, as after `rabbitmqctl stop_app`.
    pub(crate) stopped: Option<bool>,
}

/// Asks an Erlang VM what it knows about its cluster. RabbitMQ doesn't have to be running.
pub(crate) fn evidence() -> Call<VmState> {
    Function::ReadEvidence.without_input()
}
