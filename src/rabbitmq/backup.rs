//! The calls that backup and restore use to stop, start and inspect brokers.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::broker::{Call, Function};
use super::plugins::LinkKind;
use super::unavailable::Unavailable;

/// The message store of a virtual host can take minutes to stop or start.
const STORE_LIMIT: Duration = Duration::from_secs(600);

/// Asks where a broker keeps its data. Paths on the volume start with `mount`, even if the broker
/// reaches them through a symbolic link.
pub(crate) fn describe_data(mount: &str) -> Call<BrokerCopy> {
    Function::DescribeData.with(json!({"mount": mount}))
}

/// Writes an ID to the data directory, so that later backups notice if the data was lost.
pub(crate) fn write_data_id(id: &str) -> Call {
    Function::WriteDataId.with(json!({"id": id}))
}

/// Makes the broker call [`start_broker`] itself once `timeout` passes without a renewal, and then
/// [`release_vhosts`] if there are `holds`.
pub(crate) fn arm_watchdog(id: &str, timeout: Duration, holds: Option<&StartOrder<'_>>) -> Call {
    Function::ArmWatchdog.with(json!({"id": id, "seconds": timeout.as_secs(), "holds": holds}))
}

/// Returns `false` if it's too late, so that the broker may have started.
pub(crate) fn renew_watchdog(id: &str) -> Call<bool> {
    Function::RenewWatchdog.with(json!({"id": id}))
}

/// Disconnects a broker's clients and keeps them out until [`start_broker`].
pub(crate) fn disconnect_clients() -> Call {
    Function::DisconnectClients.without_input()
}

/// Stops RabbitMQ and leaves its Erlang VM running. Fails if the `watchdog` with this ID has
/// expired.
pub(crate) fn stop_broker(watchdog: Option<&str>) -> Call {
    Function::StopBroker.with(json!({"watchdog": watchdog})).within(STORE_LIMIT)
}

/// Starts RabbitMQ if needed and lets clients back in. Waits up to `wait` for it to boot.
pub(crate) fn start_broker(wait: Duration) -> Call {
    Function::StartBroker.with(json!({"seconds": wait.as_secs()}))
}

/// Succeeds when the first `size` brokers have elected all the leaders that they can.
pub(crate) fn await_leaders(size: usize) -> Call {
    Function::AwaitLeaders.with(json!({"size": size}))
}

/// Stops dead-letter sources before their targets, and keeps the virtual hosts from starting on the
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
    /// All brokers in the cluster.
    pub(crate) brokers: Vec<&'a str>,
}

#[derive(Serialize)]
pub(crate) struct HeldVhost<'a> {
    pub(crate) name: &'a str,
    pub(crate) stages: Vec<StartStage<'a>>,
}

/// Queues that start at the same time.
#[derive(Serialize)]
pub(crate) struct StartStage<'a> {
    /// Quorum queues.
    pub(crate) queues: Vec<&'a str>,
    /// The brokers whose classic queues start.
    pub(crate) brokers: Vec<&'a str>,
}

/// A broker's description of its data. The backup fills in the rest when it copies that data.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct BrokerCopy {
    pub(crate) pod: String,
    pub(crate) node: String,
    pub(crate) version: String,
    pub(crate) khepri: bool,
    pub(crate) dir: String,
    /// The broker's own name for `dir`, which may contain symbolic links.
    #[serde(skip_serializing)]
    pub(crate) configured_dir: String,
    pub(crate) flags_file: String,
    /// Data outside `dir`, which mqctl cannot copy.
    #[serde(skip_serializing)]
    pub(crate) other_dirs: Vec<String>,
    /// The broker raises an alarm when free space drops below this many bytes.
    #[serde(skip_serializing)]
    pub(crate) disk_limit: u64,
    pub(crate) links: Vec<Link>,
    /// The directory of each virtual host that may be held back while the broker boots.
    pub(crate) vhost_dirs: BTreeMap<String, String>,
    /// The size of the files at first, and the size of the archive once they've been copied.
    pub(crate) bytes: u64,
    pub(crate) sha256: String,
    /// The members of quorum queues that were deleted before the last copy. If such a queue was
    /// declared again, its old members would outvote the new ones.
    pub(crate) stale_dirs: Vec<String>,
    #[serde(skip_serializing)]
    pub(crate) unavailable: Unavailable,
}

/// A shovel or a federation upstream.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Link {
    pub(crate) plugin: LinkKind,
    pub(crate) name: String,
}
