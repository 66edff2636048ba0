//! One broker's response to `mqctl_traffic:sample`. Connection and channel IDs are valid only
//! within that response.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::Sum;
use std::ops::AddAssign;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{ClientId, QueueTraffic};
use crate::rabbitmq::broker::{Call, Function};
use crate::rabbitmq::habits::Habit;
use crate::rabbitmq::queues::QueueName;
use crate::rabbitmq::unavailable::Unavailable;

#[derive(Clone, Copy)]
pub struct TrafficQuery<'a> {
    /// The time between the two readings. With zero, no rates are measured.
    pub window: Duration,
    pub queues: QueueSelection<'a>,
    pub parts: &'a [Part],
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum QueueSelection<'a> {
    None,
    All,
    /// The queues with messages or consumers.
    Active,
    /// Active queues plus those that may drop or dead-letter messages, all with details.
    Notable,
    /// The queues with this name in any virtual host, with details.
    Named(&'a str),
}

/// A part of a [`Sample`] that a broker reads only on request.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Part {
    Connections,
    Consumers,
    Pending,
    Links,
    Usage,
    Presence,
    Habits,
    Features,
}

impl TrafficQuery<'_> {
    pub fn call(&self) -> Call<Sample> {
        let Self { window, queues, parts } = self;
        let input = json!({"milliseconds": window.as_millis(), "queues": queues, "parts": parts});
        Function::SampleTraffic.with(input).within(*window + Duration::from_secs(20))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Sample {
    /// All brokers in the cluster.
    pub members: Vec<String>,
    pub(super) has_statistics: bool,
    /// Milliseconds. `None` if the broker waits forever for an acknowledgment.
    pub(super) consumer_timeout: Option<u64>,
    pub(super) counters: BTreeMap<Counter, Count>,
    pub(super) queue_count: usize,
    pub(super) queues: Vec<QueueTraffic>,
    /// The bytes on this broker's disk, for the queues that it had time to measure.
    pub(super) disk: Vec<(QueueName, u64)>,
    /// The string is the channel ID.
    pub(super) flows: Vec<(FlowKind, String, QueueName, Count)>,
    pub(super) connections: SampledConnections,
    /// Channel, queue and prefetch.
    pub(super) consumers: Vec<(String, QueueName, u64)>,
    pub(super) pending: Vec<Pending>,
    pub(super) links: Vec<Link>,
    pub(super) presence: Presence,
    pub(super) habits: Option<BrokerHabits>,
    pub(super) features: Option<BrokerFeatures>,
    /// Bytes of `memory` and `disk` by category. Only set during an alarm.
    pub usage: BTreeMap<String, BTreeMap<String, u64>>,
    pub unavailable: Unavailable,
}

impl Sample {
    /// How much of this broker's disk a queue takes. `None` if it wasn't measured.
    pub fn disk_bytes(&self, queue: &QueueName) -> Option<u64> {
        self.disk.iter().find(|(id, _)| id == queue).map(|(_, bytes)| *bytes)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
pub struct Count {
    /// Since the channel opened or the broker started.
    pub total: u64,
    /// Between the two readings.
    pub recent: u64,
    pub per_second: f64,
}

impl AddAssign for Count {
    fn add_assign(&mut self, other: Self) {
        self.total += other.total;
        self.recent += other.recent;
        self.per_second += other.per_second;
    }
}

impl Sum for Count {
    fn sum<I: Iterator<Item = Self>>(counts: I) -> Self {
        let mut sum = Self::default();
        for count in counts {
            sum += count;
        }
        sum
    }
}

/// A broker-wide counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Counter {
    Published,
    Delivered,
    Unroutable,
    DroppedAtLength,
    DroppedAtDeliveries,
    OpenedConnections,
    RefusedLogins,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum FlowKind {
    Published,
    Unroutable,
    Delivered,
    Acknowledged,
    Redelivered,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct SampledConnections {
    pub(super) clients: Vec<ClientConnections>,
    /// The connection of each open channel.
    pub(super) channels: BTreeMap<String, String>,
    /// Likewise for AMQP 1.0 sessions.
    pub(super) sessions: BTreeMap<String, String>,
    /// Likewise for channels that opened and closed during the sample.
    pub(super) ended_channels: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(super) struct ClientConnections {
    pub(super) client: ClientId,
    pub(super) open: Vec<String>,
    pub(super) ended: Vec<String>,
    pub(super) refused: usize,
    pub(super) about: About,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct About {
    /// The protocol is AMQP 0-9-1. RabbitMQ has no per-client message counts for other protocols.
    #[serde(rename = "usesChannels")]
    pub(super) uses_channels: bool,
    pub(super) connection_name: Option<String>,
    pub(super) client_id: Option<String>,
    pub(super) product: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(super) struct Pending {
    pub(super) channel: String,
    pub(super) held: Vec<Held>,
    pub(super) uncommitted: u64,
    pub(super) bytes: u64,
}

/// The unacknowledged deliveries from one queue. `oldest` and `newest` are ages in seconds.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(super) struct Held {
    pub(super) queue: QueueName,
    pub(super) messages: u64,
    pub(super) oldest: u64,
    pub(super) newest: u64,
}

/// How steadily the clients use a broker. All times are in seconds.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Presence {
    /// Keyed by connection ID.
    pub(super) connected_for: BTreeMap<String, u64>,
    pub(super) publishers: Vec<Publisher>,
    /// Exclusive, auto-delete or expiring queues that have a consumer.
    pub(super) temporary_queues: Vec<QueueName>,
    /// Queues that have a consumer, and won't survive a restart of their broker.
    pub(super) non_durable_queues: Vec<QueueName>,
}

/// What one channel has published to one exchange.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Publisher {
    pub(super) channel: String,
    pub(super) messages: u64,
    pub(super) idle_for: u64,
}

/// What one broker and its clients rely on.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct BrokerHabits {
    pub version: String,
    pub khepri: bool,
    /// Stable feature flags that are not enabled.
    pub flags_off: Vec<String>,
    /// The enabled plugins, excluding their dependencies.
    pub plugins: Option<Vec<String>>,
    /// The keys in rabbitmq.conf. Values are empty unless they matter for an upgrade.
    pub settings: Option<BTreeMap<String, String>>,
    pub uses: Vec<HabitUse>,
}

/// One occurrence of a habit.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct HabitUse {
    pub habit: Habit,
    pub queue: Option<QueueName>,
    pub policy: Option<QueueName>,
    pub rule: Option<PolicyRule>,
    /// A connection or channel ID.
    pub(super) holder: Option<String>,
    #[serde(skip)]
    pub client: Option<ClientId>,
}

/// What it takes to set a policy again.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PolicyRule {
    pub pattern: String,
    pub apply_to: String,
    pub priority: serde_json::Number,
    pub definition: Map<String, Value>,
    pub is_operator: bool,
    /// Its virtual host has no other policy of the same kind.
    pub is_alone: bool,
}

/// One broker's plugins, and what depends on them and on its listeners.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct BrokerFeatures {
    /// The enabled plugins, excluding their dependencies.
    pub enabled: Vec<String>,
    /// The direct dependencies of every plugin in the image.
    dependencies: BTreeMap<String, Vec<String>>,
    pub uses: Vec<FeatureUse>,
}

impl BrokerFeatures {
    pub(crate) fn with_dependencies<'a>(
        &'a self,
        plugins: impl IntoIterator<Item = &'a String>,
    ) -> BTreeSet<&'a String> {
        let mut all = BTreeSet::new();
        let mut pending = Vec::from_iter(plugins);
        while let Some(plugin) = pending.pop() {
            if all.insert(plugin) {
                pending.extend(self.dependencies.get(plugin).into_iter().flatten());
            }
        }
        all
    }
}

/// Objects and clients that need the same plugins and port.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct FeatureUse {
    pub plugins: Vec<String>,
    pub port: Option<u16>,
    /// Each has a kind, such as `exchange` or `shovel`, and a name.
    pub objects: Vec<(String, QueueName)>,
    /// Connection or channel IDs.
    pub(super) holders: Vec<String>,
    #[serde(skip)]
    pub clients: BTreeSet<ClientId>,
}

/// What one broker knows about a shovel or federation link.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct Link {
    pub kind: LinkKind,
    /// The shovel or upstream name.
    pub id: QueueName,
    /// The queue or exchange.
    #[serde(default)]
    pub source: Vec<String>,
    /// `USER@HOST:PORT`
    #[serde(default)]
    pub peers: Vec<String>,
    /// `None` for a shovel definition.
    pub state: Option<String>,
    pub reason: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, strum::Display)]
#[serde(rename_all = "lowercase")]
pub enum LinkKind {
    #[strum(to_string = "shovel")]
    Shovel,
    #[strum(to_string = "federation upstream")]
    Federation,
}

/// One broker's connection count and messages per second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct Activity {
    pub connections: u64,
    #[serde(rename(serialize = "inPerSecond"))]
    pub published: f64,
    #[serde(rename(serialize = "outPerSecond"))]
    pub delivered: f64,
}
