//! What applications are doing: samples from all brokers, joined by queue and by client.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::Sum;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::queues::QueueName;
use sample::FlowKind;

pub use queue::{Flow, QueueTraffic};
pub use sample::{
    Activity, BrokerFeatures, BrokerHabits, Count, Counter, FeatureUse, Link, LinkKind, Part,
    PolicyRule, QueueSelection, Sample, TrafficQuery,
};

mod queue;
mod sample;

/// A steady publisher has published within this many seconds, and does so at least that often on
/// average.
const STEADY_INTERVAL: u64 = 15;

#[derive(Debug, Default)]
pub struct Traffic {
    /// The time between the two readings.
    pub window: Duration,
    /// At least one broker doesn't keep per-channel statistics, so publishers and rates are
    /// unknown.
    pub lacks_statistics: bool,
    counters: BTreeMap<Counter, Count>,
    /// All queues in the cluster, including those that the query didn't select.
    pub queue_count: usize,
    pub queues: BTreeMap<QueueName, QueueTraffic>,
    pub clients: BTreeMap<ClientId, Client>,
    /// The messages that each exchange has dropped, by channel.
    pub unroutable: BTreeMap<QueueName, Vec<(Option<ClientId>, Count)>>,
    pub links: Vec<Link>,
    /// Only with [`Part::Presence`].
    pub temporary_queues: BTreeSet<QueueName>,
    /// Only with [`Part::Presence`].
    pub non_durable_queues: BTreeSet<QueueName>,
    /// One entry for each broker; only with [`Part::Habits`].
    pub habits: Vec<BrokerHabits>,
    /// Only with [`Part::Features`].
    pub features: Vec<BrokerFeatures>,
}

/// All connections with the same user and address count as one client.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema,
)]
pub struct ClientId {
    /// Empty for a plugin inside a broker.
    pub address: String,
    pub user: String,
}

impl ClientId {
    /// False for a plugin, a probe or a forwarded port.
    pub(crate) fn is_remote(&self) -> bool {
        !matches!(self.address.as_str(), "" | "127.0.0.1" | "::1")
    }
}

/// An idle connection or channel has no consumers and carried no messages during the sample. A
/// short one opened and closed during the sample.
#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Client {
    /// A connection name or, failing that, the client library name. Supplied by the client.
    pub name: Option<String>,
    pub connections: usize,
    pub idle_connections: usize,
    pub short_connections: usize,
    pub channels: usize,
    pub idle_channels: usize,
    pub short_channels: usize,
    pub consumers: usize,
    pub refused_logins: usize,
    /// A message counts once for each queue that it reaches.
    #[serde(skip)]
    pub published_per_second: f64,
    #[serde(skip)]
    pub delivered_per_second: f64,
    /// The messages in its open transactions.
    #[serde(skip)]
    pub uncommitted: u64,
    #[serde(skip)]
    pub uncommitted_bytes: u64,
    #[serde(skip)]
    pub consumes: BTreeSet<QueueName>,
    /// The queues that messages from its open channels have reached.
    #[serde(skip)]
    pub publishes_to: BTreeSet<QueueName>,

    /// The age of its oldest connection in seconds. The rest of the fields need [`Part::Presence`].
    #[serde(skip)]
    pub connected_for: u64,
    /// The messages that its open channels have published.
    #[serde(skip)]
    pub published: u64,
    #[serde(skip)]
    pub publishes_steadily: bool,
}

impl Traffic {
    /// Each sample is paired with its pod name.
    pub fn new(window: Duration, samples: &[(&str, &Sample)]) -> Self {
        let mut traffic = Self { window, ..Self::default() };

        // A queue's clients may be connected to any broker, so add all queues first.
        for (pod, sample) in samples {
            traffic.add_queues(pod, sample);
        }
        for (_, sample) in samples {
            traffic.add_clients(sample);
            traffic.add_flows(sample);
            traffic.add_presence(sample);
            traffic.add_habits(sample);
            traffic.add_features(sample);

            traffic.lacks_statistics |= !sample.has_statistics;
            traffic.links.extend(sample.links.iter().cloned());
            for (counter, count) in &sample.counters {
                *traffic.counters.entry(*counter).or_default() += *count;
            }
        }
        traffic
    }

    pub fn count(&self, counter: Counter) -> Count {
        self.counters.get(&counter).copied().unwrap_or_default()
    }

    pub fn sum<N: Sum>(&self, clients: &[&ClientId], number: impl Fn(&Client) -> N) -> N {
        clients.iter().filter_map(|id| self.clients.get(id)).map(number).sum()
    }

    /// Takes one entry per refused login in the logs, which go back further than the sample.
    pub fn add_logged_refusals(&mut self, mut refused: Vec<ClientId>) {
        refused.sort();
        for attempts in refused.chunk_by(|one, next| one == next) {
            let client = self.client(&attempts[0]);
            client.refused_logins = client.refused_logins.max(attempts.len());
        }
    }

    /// Masks the usernames, because a refused client may have sent its password as one.
    pub fn redact(&mut self, mut redact: impl FnMut(&str) -> String) {
        for (mut id, client) in std::mem::take(&mut self.clients) {
            if client.refused_logins > 0 && client.connections == 0 {
                id.user = redact(&id.user);
            }
            self.clients.insert(id, client);
        }
    }

    fn client(&mut self, id: &ClientId) -> &mut Client {
        self.clients.entry(id.clone()).or_default()
    }

    fn add_queues(&mut self, pod: &str, sample: &Sample) {
        self.queue_count = self.queue_count.max(sample.queue_count);
        let owners = owners(sample);

        for queue in &sample.queues {
            // A queue whose leader is down is reported by several brokers.
            if self.queues.get(&queue.id).is_some_and(|known| known.counts.is_some()) {
                continue;
            }

            let mut queue = queue.clone();
            let owner = queue.owning_connection.as_ref().and_then(|id| owners.get(id));
            queue.owner = owner.copied().cloned();
            pod.clone_into(&mut queue.broker);

            // RabbitMQ doesn't track body sizes for streams.
            queue.disk_bytes = sample.disk_bytes(&queue.id);
            if queue.is_stream()
                && let Some(bytes) = queue.disk_bytes
            {
                queue.size.get_or_insert_default().bytes = bytes;
            }
            self.queues.insert(queue.id.clone(), queue);
        }
    }

    fn add_clients(&mut self, sample: &Sample) {
        let connections = &sample.connections;
        let owners = owners(sample);

        let moving = sample.flows.iter().filter(|(.., count)| count.recent > 0);
        let mut busy: BTreeSet<&String> = moving.map(|(_, channel, ..)| channel).collect();
        busy.extend(sample.consumers.iter().map(|(channel, ..)| channel));
        let busy_connections: BTreeSet<&String> =
            busy.iter().filter_map(|channel| connections.channels.get(*channel)).collect();

        for group in &connections.clients {
            let client = self.client(&group.client);
            client.connections += group.open.len();
            client.short_connections += group.ended.len();
            client.refused_logins += group.refused;

            let about = group.about.clone();
            if about.uses_channels {
                let idle = group.open.iter().filter(|id| !busy_connections.contains(id));
                client.idle_connections += idle.count();
            }
            let name = about.connection_name.or(about.client_id).or(about.product);
            client.name = name.or(client.name.take());
        }

        for channel in connections.channels.keys() {
            let Some(owner) = owners.get(channel) else { continue };
            let client = self.client(owner);
            client.channels += 1;
            client.idle_channels += usize::from(!busy.contains(channel));
        }
        for owner in connections.ended_channels.keys().filter_map(|channel| owners.get(channel)) {
            self.client(owner).short_channels += 1;
        }

        for pending in sample.pending.iter().filter(|pending| pending.uncommitted > 0) {
            let Some(owner) = owners.get(&pending.channel) else { continue };
            let client = self.client(owner);
            client.uncommitted += pending.uncommitted;
            client.uncommitted_bytes += pending.bytes;
        }
    }

    fn add_flows(&mut self, sample: &Sample) {
        let owners = owners(sample);
        let mut flows: BTreeMap<(&String, &QueueName), Flow> = BTreeMap::new();

        for (kind, channel, name, count) in &sample.flows {
            let flow = flows.entry((channel, name));
            match kind {
                FlowKind::Published => flow.or_default().published += *count,
                FlowKind::Delivered => flow.or_default().delivered += *count,
                FlowKind::Acknowledged => flow.or_default().acknowledged += *count,
                FlowKind::Redelivered => flow.or_default().redelivered += *count,
                FlowKind::Unroutable => {
                    let publisher = owners.get(channel).copied().cloned();
                    if let Some(publisher) = &publisher {
                        self.client(publisher).published_per_second += count.per_second;
                    }
                    self.unroutable.entry(name.clone()).or_default().push((publisher, *count));
                }
            }
        }

        for (channel, queue, prefetch) in &sample.consumers {
            let flow = flows.entry((channel, queue)).or_default();
            flow.consumers += 1;
            flow.prefetch += prefetch;
        }
        for pending in &sample.pending {
            for held in &pending.held {
                let flow = flows.entry((&pending.channel, &held.queue)).or_default();
                flow.held = held.messages;
                flow.oldest = held.oldest;
                flow.broker_timeout = sample.consumer_timeout;
                flow.waited = if flow.has_used_up_prefetch() { held.newest } else { held.oldest };
            }
        }

        for ((channel, queue), mut flow) in flows {
            flow.client = owners.get(channel).copied().cloned();
            if let Some(id) = &flow.client {
                let client = self.client(id);
                client.consumers += flow.consumers;
                client.published_per_second += flow.published.per_second;
                client.delivered_per_second += flow.delivered.per_second;
                client.consumes.extend((flow.consumers > 0).then(|| queue.clone()));
                client.publishes_to.extend(flow.is_publisher().then(|| queue.clone()));
            }
            if let Some(queue) = self.queues.get_mut(queue) {
                queue.flows.push(flow);
            }
        }
    }

    fn add_presence(&mut self, sample: &Sample) {
        let Sample { presence, connections, .. } = sample;
        let owners = owners(sample);
        self.temporary_queues.extend(presence.temporary_queues.iter().cloned());
        self.non_durable_queues.extend(presence.non_durable_queues.iter().cloned());

        for (connection, seconds) in &presence.connected_for {
            let Some(owner) = owners.get(connection) else { continue };
            let client = self.client(owner);
            client.connected_for = client.connected_for.max(*seconds);
        }

        for publisher in &presence.publishers {
            let Some(owner) = owners.get(&publisher.channel) else { continue };
            let connection = connections.channels.get(&publisher.channel);
            let age = connection.and_then(|id| presence.connected_for.get(id)).unwrap_or(&0);

            // A single message isn't a pattern, no matter how new the connection is.
            let is_frequent = publisher.messages > 1 && publisher.messages > age / STEADY_INTERVAL;
            let client = self.client(owner);
            client.published += publisher.messages;
            client.publishes_steadily |= is_frequent && publisher.idle_for < STEADY_INTERVAL;
        }
    }

    fn add_habits(&mut self, sample: &Sample) {
        let Some(mut habits) = sample.habits.clone() else { return };
        let owners = owners(sample);

        for usage in &mut habits.uses {
            usage.client = usage.holder.as_ref().and_then(|id| owners.get(id)).copied().cloned();
        }
        // A connection's statistics linger for a while after it closes.
        habits.uses.retain(|it| it.holder.is_none() || it.client.is_some() || it.queue.is_some());
        self.habits.push(habits);
    }

    fn add_features(&mut self, sample: &Sample) {
        let Some(mut features) = sample.features.clone() else { return };
        let owners = owners(sample);

        for usage in &mut features.uses {
            let clients = usage.holders.iter().filter_map(|id| owners.get(id));
            usage.clients = clients.copied().cloned().collect();
        }
        features.uses.retain(|usage| !usage.clients.is_empty() || !usage.objects.is_empty());
        self.features.push(features);
    }
}

/// Maps each connection and channel to its client.
fn owners(sample: &Sample) -> BTreeMap<&String, &ClientId> {
    let connections = &sample.connections;

    let mut owners = BTreeMap::new();
    for group in &connections.clients {
        owners.extend(group.open.iter().chain(&group.ended).map(|id| (id, &group.client)));
    }
    let channels = connections.channels.iter().chain(&connections.ended_channels);
    for (channel, connection) in channels.chain(&connections.sessions) {
        if let Some(owner) = owners.get(connection).copied() {
            owners.insert(channel, owner);
        }
    }
    owners
}
