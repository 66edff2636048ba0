//! The write-ahead log that all quorum queues of a broker share. The broker keeps its entries in
//! memory until the log reaches its size limit and rolls over.
//!
//! Source: RabbitMQ documentation, Quorum Queues, "Resource Use"; `rabbit_ra_systems` in 4.2.5 and
//! 4.3.0.

use serde::Deserialize;

use super::versions::Series;

/// The expression for `rabbitmqctl eval` that moves the log's entries from memory to segment files.
pub(crate) const ROLL_OVER: &str = "rabbit_quorum_queue:wal_force_roll_over(node()).";

/// Settings that moved from `raft.` to `quorum_queue.` in [`MOVED_IN`]. That series still accepts
/// the old keys, but doesn't apply them to quorum queues.
pub(crate) const MOVED_SETTINGS: [&str; 3] = [SIZE, "wal_max_entries", "wal_max_batch_size"];
pub(crate) const MOVED_IN: Series = Series(4, 3);
pub(crate) const SIZE: &str = "wal_max_size_bytes";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct WriteAheadLog {
    /// The size of the log files whose entries are still in memory.
    pub bytes: u64,
    /// The size at which the log rolls over.
    pub limit: u64,
}

/// Returns the rabbitmq.conf key that this series uses for one of [`MOVED_SETTINGS`].
pub(crate) fn key(setting: &str, series: Series) -> String {
    let section = if series >= MOVED_IN { "quorum_queue" } else { "raft" };
    format!("{section}.{setting}")
}

/// Returns a size limit that suits a memory watermark: an eighth of it, in whole mebibytes. The log
/// takes more room in memory than on disk, and the next one fills while it is flushed.
pub(crate) fn limit_for(watermark: u64) -> u64 {
    const MI: u64 = 1 << 20;
    (watermark / 8 / MI).max(1) * MI
}
