//! The calls that repair queues.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::broker::{Call, Function};

/// A repair on one broker. The variants are in plan order. Messages are lost only by the repairs
/// that empty something or fix damaged files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Repair {
    EndMaintenance,
    OpenListeners,
    /// Starts the broker's member of the metadata store.
    StartKhepri,
    /// Restarts the broker, which then copies the tables from its peers.
    ReloadMnesia,
    /// Starts the broker's member of the stream coordinator, or replaces one that has no data.
    StartCoordinator,
    /// Makes virtual host message stores rescan their files and drop the damaged parts.
    RepairStores,
    /// Replaces stream members that have a damaged file. A sole member keeps whatever is intact.
    RepairStreams,
    StartVhosts,
    /// Sets aside the messages of virtual hosts that still aren't running, and starts them empty.
    EmptyVhosts,
    /// Starts classic queues and members from their data.
    Start,
    /// Does the same as `EmptyVhosts` for queues that have no other copy.
    Empty,
    /// Restarts the broker in its container, unless that would lose messages.
    RestartBroker,
    Elect,
    /// Deletes and re-adds members that still aren't running.
    Replace,
    /// Deletes the members on a lost broker.
    Delete,
    Add,
}

impl Repair {
    pub(crate) fn may_restart_broker(self) -> bool {
        matches!(
            self,
            Self::OpenListeners | Self::StartKhepri | Self::ReloadMnesia | Self::RestartBroker
        )
    }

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

/// A queue, virtual host or broker that couldn't be repaired.
#[derive(Debug, Deserialize)]
pub struct FailedRepair {
    pub name: String,
    pub reason: String,
}
