//! What a cluster stores, and the counters that show what clients and expiry have removed.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::broker::{Call, Function};
use super::pod_of;
use super::queues::{QueueName, QueueType};

/// The virtual hosts and durable queues of a cluster, as one of its brokers reports them.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(from = "Answer")]
pub(crate) struct Contents {
    /// The pods of the members that this broker is connected to, including its own.
    pub(crate) pods: Vec<String>,
    pub(crate) vhosts: Vec<String>,
    pub(crate) queues: BTreeMap<QueueName, DurableQueue>,
    pub(crate) activity: Vec<BrokerActivity>,
    pub(crate) database: Database,
}

/// What the volumes say about their own history.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub(crate) struct Database {
    /// A hash of the ID that RabbitMQ generates when it creates a cluster.
    id: Option<u64>,
    /// How many times each broker has booted from its volume.
    boots: BTreeMap<String, u64>,
}

#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct DurableQueue {
    pub(crate) traits: QueueTraits,
    /// The messages that would survive a restart, except for unacknowledged ones. For a stream, all
    /// messages ever written. `None` if the queue didn't respond.
    pub(crate) messages: Option<u64>,
    /// How many of those are dead letters, which leave as soon as their target takes them.
    #[serde(skip)]
    pub(crate) dead_letters: u64,
    pub(crate) has_consumers: bool,
    /// The seconds until its oldest message expires, if that is known.
    pub(crate) expires_in: Option<u64>,
}

impl DurableQueue {
    /// The journal can't mark the dead letters, so it leaves them out.
    pub(crate) fn without_dead_letters(&self) -> Self {
        let messages = self.messages.map(|all| all.saturating_sub(self.dead_letters));
        Self { messages, dead_letters: 0, ..self.clone() }
    }

    /// Whether the queue may delete itself, and has no messages to take along.
    pub(crate) fn is_disposable(&self) -> bool {
        self.traits.is_temporary && self.messages == Some(0)
    }
}

#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[expect(clippy::struct_excessive_bools, reason = "independent settings of a queue")]
pub(crate) struct QueueTraits {
    #[serde(rename = "type")]
    pub(crate) kind: QueueType,
    broker: String,
    /// RabbitMQ deletes the queue when it is no longer used.
    #[serde(default)]
    pub(crate) is_temporary: bool,
    #[serde(default)]
    pub(crate) has_ttl: bool,
    /// A limit on its length, in messages or bytes.
    #[serde(default)]
    pub(crate) has_limit: bool,
    #[serde(default)]
    pub(crate) has_dead_letter_exchange: bool,
}

/// One broker's counters since it booted.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct BrokerActivity {
    /// Identifies the broker and its boot.
    pub(crate) boot: u64,
    pub(crate) open_connections: u64,
    pub(crate) opened_connections: u64,
    pub(crate) deleted_queues: u64,
    /// All deliveries. `deliveries` covers only the ones that RabbitMQ attributes to a queue.
    pub(crate) delivered: u64,
    pub(crate) deliveries: ByQueue,
    pub(crate) consumers: ByQueue,
    pub(crate) expired: Vec<Expired>,
    /// The messages that length limits have pushed out of any queue.
    pub(crate) overflowed: u64,
}

/// RabbitMQ counts expired messages only per queue type.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Expired {
    #[serde(rename = "type")]
    pub(crate) kind: QueueType,
    pub(crate) dead_lettered: bool,
    pub(crate) count: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(from = "Columns", into = "Columns")]
pub(crate) struct ByQueue(pub(crate) BTreeMap<QueueName, u64>);

/// Asks one broker about its whole cluster.
pub(crate) fn query() -> Call<Contents> {
    Function::ReadContents.without_input()
}

/// Asks one broker for the activity of every running broker.
pub(crate) fn sample_activity() -> Call<Vec<BrokerActivity>> {
    Function::SampleActivity.without_input().within(Duration::from_secs(8))
}

impl Database {
    /// False if either ID is unknown.
    pub(crate) fn differs_from(&self, earlier: &Self) -> bool {
        self.id.zip(earlier.id).is_some_and(|(id, earlier)| id != earlier)
    }

    /// Whether every broker has been through a whole run between the two readings.
    pub(crate) fn has_booted_twice_since(&self, earlier: &Self) -> bool {
        !self.boots.is_empty()
            && self.boots.iter().all(|(broker, boots)| {
                earlier.boots.get(broker).is_some_and(|earlier| boots.saturating_sub(*earlier) > 1)
            })
    }
}

impl QueueTraits {
    /// The pod that hosts a classic queue. `None` for the other types, which are replicated.
    pub(crate) fn only_pod(&self) -> Option<String> {
        (self.kind == QueueType::Classic).then(|| pod_of(&self.broker))
    }
}

// The broker responds with groups and columns, which it can build much faster than one object per
// queue.

#[derive(Deserialize)]
struct Answer {
    brokers: Vec<String>,
    vhosts: Vec<String>,
    groups: Vec<Group>,
    #[serde(default)]
    expiries: Vec<(QueueName, u64)>,
    activity: Vec<BrokerActivity>,
    #[serde(default)]
    database: Database,
}

#[derive(Deserialize)]
struct Group {
    vhost: String,
    #[serde(flatten)]
    traits: QueueTraits,
    names: Vec<String>,
    counts: Vec<Option<Counts>>,
}

/// The broker sends these as an array.
#[derive(Clone, Copy, Deserialize)]
struct Counts {
    /// Negative if transient messages are unacknowledged.
    messages: i64,
    consumers: u64,
    #[serde(default)]
    dead_letters: u64,
}

#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Columns {
    vhosts: Vec<String>,
    names: Vec<String>,
    counts: Vec<u64>,
}

impl From<Answer> for Contents {
    fn from(answer: Answer) -> Self {
        let expiries = BTreeMap::from_iter(answer.expiries);
        let mut queues = BTreeMap::new();
        for Group { vhost, traits, names, counts } in answer.groups {
            for (name, counts) in names.into_iter().zip(counts) {
                let name = QueueName { vhost: vhost.clone(), name };
                let queue = DurableQueue {
                    traits: traits.clone(),
                    messages: counts.map(|it| u64::try_from(it.messages).unwrap_or(0)),
                    dead_letters: counts.map_or(0, |it| it.dead_letters),
                    has_consumers: counts.is_some_and(|it| it.consumers > 0),
                    expires_in: expiries.get(&name).copied(),
                };
                queues.insert(name, queue);
            }
        }

        let pods = answer.brokers.iter().map(|broker| pod_of(broker)).collect();
        Self {
            pods,
            vhosts: answer.vhosts,
            queues,
            activity: answer.activity,
            database: answer.database,
        }
    }
}

impl From<Columns> for ByQueue {
    fn from(Columns { vhosts, names, counts }: Columns) -> Self {
        // A queue appears once for each of its channels or consumers.
        let mut sums = BTreeMap::new();
        for ((vhost, name), count) in vhosts.into_iter().zip(names).zip(counts) {
            let sum: &mut u64 = sums.entry(QueueName { vhost, name }).or_default();
            *sum = sum.saturating_add(count);
        }
        Self(sums)
    }
}

impl From<ByQueue> for Columns {
    fn from(ByQueue(sums): ByQueue) -> Self {
        let counts = sums.values().copied().collect();
        let (vhosts, names) = sums.into_keys().map(|queue| (queue.vhost, queue.name)).unzip();
        Self { vhosts, names, counts }
    }
}
