//! The calls with which a backup or a restore stops, starts and describes brokers.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::broker::{Call, Function};

/// The message store of a virtual host can take minutes to stop or start.
const STORE_LIMIT: Duration = Duration::from_secs(600);

/// Asks where a broker keeps its data.
pub(crate) fn describe_data() -> Call<BrokerCopy> {
    Function::DescribeData.without_input()
}

/// Writes an ID to the data folder, so that later backups notice if the data was lost.
pub(crate) fn write_data_id(id: &str) -> Call {
    Function::WriteDataId.with(json!({"id": id}))
}

/// Disconnects the clients of a broker, and keeps them out until [`start_broker`].
pub(crate) fn disconnect_clients() -> Call {
    Function::DisconnectClients.without_input()
}

/// Stops RabbitMQ and leaves its Erlang VM running.
pub(crate) fn stop_broker() -> Call {
    Function::StopBroker.without_input().within(STORE_LIMIT)
}

/// Starts RabbitMQ unless it's running, and lets clients in. Waits this long for the boot.
pub(crate) fn start_broker(wait: Duration) -> Call {
    Function::StartBroker.with(json!({"seconds": wait.as_secs()}))
}

/// Succeeds when the first `size` brokers have elected all the leaders that they can.
pub(crate) fn await_leaders(size: usize) -> Call {
    Function::AwaitLeaders.with(json!({"size": size}))
}

/// Stops the sources of dead letters before their targets, and holds the virtual hosts back at the
/// next boot.
pub(crate) fn hold_vhosts(order: &StartOrder<'_>) -> Call {
    Function::HoldVhosts.with(json!(order)).within(STORE_LIMIT)
}

/// Starts the virtual hosts that are held back.
pub(crate) fn release_vhosts(order: &StartOrder<'_>) -> Call {
    Function::ReleaseVhosts.with(json!(order)).within(STORE_LIMIT)
}

/// The order in which the queues of held virtual hosts start: see `mqctl_holds.erl`.
#[derive(Default, Serialize)]
pub(crate) struct StartOrder<'a> {
    pub(crate) vhosts: Vec<HeldVhost<'a>>,
    /// All brokers of the cluster.
    pub(crate) brokers: Vec<&'a str>,
}

#[derive(Serialize)]
pub(crate) struct HeldVhost<'a> {
    pub(crate) name: &'a str,
    pub(crate) stages: Vec<StartStage<'a>>,
}

/// What starts at the same time.
#[derive(Serialize)]
pub(crate) struct StartStage<'a> {
    /// Quorum queues.
    pub(crate) queues: Vec<&'a str>,
    /// The brokers whose classic queues start.
    pub(crate) brokers: Vec<&'a str>,
}

/// A broker's description of its data, which the backup completes when it copies that data.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct BrokerCopy {
    pub(crate) pod: String,
    pub(crate) node: String,
    pub(crate) version: String,
    pub(crate) khepri: bool,
    pub(crate) folder: String,
    pub(crate) flags_file: String,
    /// Data outside `folder`, which mqctl cannot copy.
    #[serde(skip_serializing)]
    pub(crate) other_folders: Vec<String>,
    /// With fewer free bytes, the broker raises an alarm.
    #[serde(skip_serializing)]
    pub(crate) disk_limit: u64,
    pub(crate) links: Vec<Link>,
    /// The folder of each virtual host that may be held back while the broker boots.
    pub(crate) vhost_folders: BTreeMap<String, String>,
    /// Of the files, and after the copy of the archive.
    pub(crate) bytes: u64,
    pub(crate) sha256: String,
    /// The members of quorum queues that were deleted before the last copy. If such a queue was
    /// declared again, its old members would outvote the new ones.
    pub(crate) stale_folders: Vec<String>,
}

/// A shovel or a federation upstream.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Link {
    /// `shovel` or `federation`.
    pub(crate) plugin: String,
    pub(crate) name: String,
}
