//! A queue with its depth, its rates and its clients.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::{ClientId, Count};
use crate::rabbitmq::dead_letters::AtMostOnce;
use crate::rabbitmq::queues::QueueType;
use crate::rabbitmq::queues::{QueueCounts, QueueName};
use crate::text::numbers::{approximate, whole};

/// A generous estimate of the bytes that a quorum queue logs for each message besides its body.
const LOG_OVERHEAD: u64 = 1024;
/// A smaller log isn't worth explaining.
const LARGE_LOG: u64 = 16 << 20;
/// In seconds. It's normal for a log to stay large briefly after its messages are acknowledged.
const PINNED_AFTER: u64 = 30;

/// The fields from `settings` to `size` are empty unless the query asked for details.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct QueueTraffic {
    pub id: QueueName,
    #[serde(rename = "type")]
    pub kind: QueueType,
    /// `None` if the queue didn't respond.
    pub counts: Option<QueueCounts>,
    /// Messages per second. Only the largest queues of each broker are read twice.
    #[serde(rename = "growth")]
    measured_growth: Option<f64>,

    /// Arguments and policies merged, using policy key names.
    pub settings: BTreeMap<String, Value>,
    /// For a queue without consumers, the queues that its dead letters can reach. `None` if
    /// unknown.
    pub dead_letter_targets: Option<Vec<String>>,
    /// Set if the queue has a dead-letter exchange, and may drop messages on their way there.
    pub at_most_once: Option<AtMostOnce>,
    pub policies: Vec<String>,
    /// Exchange and routing key.
    pub bindings: Vec<(String, String)>,
    /// Broker and role. Only set for a queue that was requested by name.
    pub members: Vec<(String, String)>,
    #[serde(rename = "owner")]
    pub(super) owning_connection: Option<String>,
    pub auto_delete: bool,
    /// `None` if RabbitMQ's statistics have an unknown layout.
    pub size: Option<QueueFootprint>,

    /// The pod of the broker that reported the queue.
    #[serde(skip)]
    pub broker: String,
    /// The queue's disk usage on that broker. Only the longest queues are measured.
    #[serde(skip)]
    pub disk_bytes: Option<u64>,
    /// The client that owns an exclusive queue.
    #[serde(skip)]
    pub owner: Option<ClientId>,
    #[serde(skip)]
    pub flows: Vec<Flow>,
}

/// From RabbitMQ's statistics, which lag by a few seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct QueueFootprint {
    pub messages: u64,
    /// The total body size or, for a stream, the total file size.
    pub bytes: u64,
    /// Bytes.
    pub memory: u64,
    pub messages_in_memory: u64,
}

/// What one channel does with one queue.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Flow {
    /// `None` if the channel closed before the sample began.
    pub client: Option<ClientId>,
    pub published: Count,
    pub delivered: Count,
    /// Includes deliveries that don't need an acknowledgment.
    pub acknowledged: Count,
    pub redelivered: Count,
    pub consumers: usize,
    /// The total across all consumers. Zero means no limit.
    pub prefetch: u64,
    /// Delivered but not yet acknowledged.
    pub held: u64,
    /// How many seconds the broker has been waiting for an acknowledgment. This is the age of the
    /// newest delivery if the prefetch is used up, and of the oldest otherwise.
    pub waited: u64,
    /// The age of the oldest unacknowledged delivery, in seconds.
    pub oldest: u64,
    /// The `consumer_timeout` of the channel's broker, in milliseconds.
    pub(super) broker_timeout: Option<u64>,
}

impl Flow {
    pub fn is_publisher(&self) -> bool {
        self.published.total > 0
    }

    pub fn has_used_up_prefetch(&self) -> bool {
        self.held == self.prefetch
    }

    /// Also true for a client that fetches single messages.
    pub fn is_consumer(&self) -> bool {
        self.consumers > 0 || self.delivered.recent > 0 || self.held > 0
    }
}

impl QueueTraffic {
    pub fn is_stream(&self) -> bool {
        self.kind == QueueType::Stream
    }

    pub fn messages(&self) -> u64 {
        self.counts.map_or(0, QueueCounts::total)
    }

    /// Messages per second. Negative while the queue is draining.
    pub fn growth(&self) -> f64 {
        let published = self.rate(|flow| flow.published);
        if self.is_stream() {
            return published;
        }
        self.measured_growth.unwrap_or(published - self.rate(|flow| flow.acknowledged))
    }

    /// Per second. Dead letters and protocols other than AMQP 0-9-1 show up only as growth.
    pub fn incoming(&self) -> f64 {
        let counted = self.rate(|flow| flow.published);
        if counted > 0.0 { counted } else { self.growth().max(0.0) }
    }

    /// Per second, excluding messages that consumers requeue.
    pub fn outgoing(&self) -> f64 {
        let counted = self.rate(|flow| flow.acknowledged);
        if counted > 0.0 { counted } else { (-self.growth()).max(0.0) }
    }

    /// In seconds. `None` unless the queue is draining.
    pub fn time_until_empty(&self) -> Option<u64> {
        (self.growth() < 0.0).then(|| whole(approximate(self.messages()) / -self.growth()))
    }

    /// How many seconds a channel may hold a delivery. `None` if there is no limit.
    pub fn consumer_timeout(&self, flow: &Flow) -> Option<u64> {
        let milliseconds = self.number("consumer-timeout").or(flow.broker_timeout)?;
        Some(milliseconds / 1000)
    }

    /// The part of the log that the queued messages don't account for, if that is most of it. A
    /// quorum queue can only truncate its log up to its oldest message.
    pub fn pinned_bytes(&self, log_bytes: u64) -> Option<u64> {
        let needed = self.size?.bytes.saturating_add(self.messages().saturating_mul(LOG_OVERHEAD));
        let excess = log_bytes.saturating_sub(needed);

        let can_be_pinned = self.kind == QueueType::Quorum && self.messages() > 0;
        (can_be_pinned && excess >= needed.max(LARGE_LOG)).then_some(excess)
    }

    /// The channel with the oldest unacknowledged message, if that is old enough to pin the log.
    pub fn oldest_holder(&self) -> Option<&Flow> {
        let oldest = self.flows.iter().max_by_key(|flow| flow.oldest);
        oldest.filter(|flow| flow.oldest >= PINNED_AFTER)
    }

    pub fn rate(&self, count: impl Fn(&Flow) -> Count) -> f64 {
        self.flows.iter().map(|flow| count(flow).per_second).sum()
    }

    pub fn clients(&self, is_selected: impl Fn(&Flow) -> bool) -> Vec<&ClientId> {
        let selected = self.flows.iter().filter(|flow| is_selected(flow));
        selected.filter_map(|flow| flow.client.as_ref()).collect()
    }

    pub fn number(&self, setting: &str) -> Option<u64> {
        self.settings.get(setting)?.as_u64()
    }

    pub fn text(&self, setting: &str) -> Option<&str> {
        self.settings.get(setting)?.as_str()
    }
}
