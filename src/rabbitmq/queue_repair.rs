//! The calls that repair queues.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::broker::{Call, Function};

/// A repair on one broker. The variants are in the order in which a plan needs them. Only those
/// that empty something, and those of damaged files, lose messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Repair {
    EndMaintenance,
    OpenListeners,
    /// Starts the broker's member of the metadata store.
    StartKhepri,
    /// Restarts the broker, which then copies the tables of its peers.
    ReloadMnesia,
    /// Starts the broker's member of the stream coordinator, or replaces one that has no data.
    StartCoordinator,
    /// Lets the message stores of virtual hosts read their files again, without the damaged parts.
    RepairStores,
    /// Replaces members of streams that have a damaged file. The only member keeps what is intact.
    RepairStreams,
    StartVhosts,
    /// Sets the messages of virtual hosts aside that still do not run, and starts them without.
    EmptyVhosts,
    /// Starts classic queues and members from their data.
    Start,
    /// Does the same as `EmptyVhosts` for queues that have no other copy.
    Empty,
    /// Restarts the broker in its container, unless that would lose messages.
    RestartBroker,
    Elect,
    /// Deletes members that still do not run, and adds them again.
    Replace,
    /// Deletes the members on a lost broker.
    Delete,
    Add,
}

impl Repair {
    pub fn empties(self) -> bool {
        matches!(self, Self::Empty | Self::EmptyVhosts)
    }

    /// Repairs these subjects on one broker. The result lists the failures.
    pub fn call(self, broker: &str, subjects: &[RepairSubject]) -> Call<Vec<FailedRepair>> {
        Function::RepairQueues.with(json!({"repair": self, "broker": broker, "names": subjects}))
    }
}

/// What a repair applies to.
#[derive(Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum RepairSubject {
    Vhost(String),
    /// The virtual host and the name.
    Queue(String, String),
}

/// A queue, virtual host or broker whose repair has failed.
#[derive(Debug, Deserialize)]
pub struct FailedRepair {
    pub name: String,
    pub reason: String,
}
