//! Builds the commands that repair queues, and reads which repairs have failed.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::broker::{self, Function};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::system::process::CommandOutput;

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

    /// Returns the command that runs in `pod`. `names` contains virtual hosts, or pairs of virtual
    /// host and queue.
    pub fn command(
        self,
        target: &Target,
        pod: &str,
        broker: &str,
        names: &[Value],
        limit: Duration,
    ) -> Op {
        let input = json!({"repair": self, "broker": broker, "names": names});
        Function::RepairQueues.with(input).within(limit).op(target, pod)
    }
}

/// A queue, virtual host or broker whose repair has failed.
#[derive(Debug, Deserialize)]
pub struct FailedRepair {
    pub name: String,
    pub reason: String,
}

/// Returns the repairs that have failed.
///
/// # Errors
/// The reason why the broker did not report them.
pub fn read(reply: &CommandOutput) -> Result<Vec<FailedRepair>, String> {
    broker::read(reply)
}
