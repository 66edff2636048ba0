//! The data and the clients from before a change, so that a rerun can check what an interrupted run
//! couldn't, and a start can check what a shutdown left.
//!
//! A rerun checks these in addition to its own readings. A forged one can cause one false report,
//! but can't hide what the rerun itself sees, and never decides what a plan does.

use std::collections::BTreeSet;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};

use super::stored::is_printable;
use crate::live::applications::Workload;
use crate::rabbitmq::contents::{BrokerActivity, Database, DurableQueue};
use crate::rabbitmq::queues::QueueName;
use crate::rabbitmq::traffic::ClientId;
use crate::system::dns_names::is_dns_name;
use crate::system::timestamp::Timestamp;

/// The limit for each of the two baselines.
const MAX_BYTES: usize = 96 << 10;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct SavedData {
    pub(crate) time: Timestamp,
    pub(crate) volumes: Vec<SavedVolume>,
    /// The brokers that responded.
    pub(crate) pods: Vec<String>,
    pub(crate) vhosts: Vec<String>,
    pub(crate) queues: Vec<SavedQueue>,
    /// How many queues didn't fit.
    pub(crate) omitted: usize,
    pub(crate) activity: Vec<BrokerActivity>,
    pub(crate) database: Database,
    /// Set if `stop` or `delete` saved this. It's then kept until the brokers are back.
    pub(crate) shutdown: Option<SavedShutdown>,
}

/// What has happened since a shutdown counted the messages.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct SavedShutdown {
    pub(crate) stage: ShutdownStage,
    /// The last counters that each broker reported.
    pub(crate) activity: Vec<BrokerActivity>,
    /// How long the brokers may have served clients after reporting those.
    pub(crate) unseen_seconds: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) enum ShutdownStage {
    /// mqctl was stopping or starting the brokers at this time.
    InProgress(Timestamp),
    /// mqctl saw that no broker was left running.
    #[default]
    Down,
    /// Brokers have run while mqctl wasn't watching.
    Unwatched,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct SavedVolume {
    pub(crate) name: String,
    pub(crate) uid: String,
    pub(crate) data_since: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct SavedQueue {
    pub(crate) id: QueueName,
    pub(crate) state: DurableQueue,
    /// Deliveries per second.
    pub(crate) pace: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct SavedClients {
    pub(crate) time: Timestamp,
    pub(crate) clients: Vec<SavedClient>,
    /// How many clients didn't fit.
    pub(crate) omitted: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub(crate) struct SavedClient {
    pub(crate) id: ClientId,
    /// `NAMESPACE/POD` and its owner.
    pub(crate) pod: Option<(String, Workload)>,
    pub(crate) connections: u16,
    pub(crate) connected_for: u64,
    pub(crate) publishes_steadily: bool,
    pub(crate) is_working: bool,
    pub(crate) consumes: BTreeSet<QueueName>,
    pub(crate) temporary: BTreeSet<QueueName>,
    pub(crate) non_durable: BTreeSet<QueueName>,
}

impl SavedData {
    /// Replaces an invalid baseline with one that has no counts. That way it doesn't block any
    /// command, and the next check says that it had nothing to compare with.
    pub(super) fn read_leniently<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<Self>, D::Error> {
        let Some(value) = Option::<Value>::deserialize(deserializer)? else { return Ok(None) };

        Ok(Some(match Self::deserialize(value) {
            Ok(saved) if saved.is_valid() => saved,
            _ => Self { shutdown: Some(SavedShutdown::default()), ..Self::default() },
        }))
    }

    pub(crate) fn is_from_shutdown(&self) -> bool {
        self.shutdown.is_some()
    }

    pub(crate) fn has_counts(&self) -> bool {
        !self.pods.is_empty()
    }

    pub(crate) fn is_valid(&self) -> bool {
        size(self).is_some_and(|bytes| bytes <= MAX_BYTES)
            && self.volumes.iter().all(|volume| is_dns_name(&volume.name))
    }
}

impl SavedClients {
    pub(super) fn is_valid(&self) -> bool {
        size(self).is_some_and(|bytes| bytes <= MAX_BYTES)
            && self.clients.iter().all(SavedClient::is_valid)
    }
}

impl SavedClient {
    /// These names end up in a suggested command.
    pub(crate) fn is_valid(&self) -> bool {
        self.pod.as_ref().is_none_or(|(_, Workload { kind, namespace, name })| {
            kind.chars().all(|it| it.is_ascii_alphanumeric())
                && is_dns_name(namespace)
                && is_dns_name(name)
        })
    }
}

/// Keeps the first items that fit in this many bytes. Clients choose their names, so this also
/// skips the ones that would make the journal invalid.
pub(crate) fn fitting<T: Serialize>(items: impl IntoIterator<Item = T>, mut room: usize) -> Vec<T> {
    let fits = |item: &T| {
        let left = size(item).and_then(|bytes| room.checked_sub(bytes + 1));
        room = left.unwrap_or(room);
        left.is_some()
    };
    items.into_iter().filter(fits).collect()
}

/// Returns `None` if the journal can't hold the item at all.
fn size(item: &impl Serialize) -> Option<usize> {
    let value = json!(item);
    is_printable(&value).then(|| value.to_string().len())
}
