//! A queue with its depth, its rates and its clients.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::{ClientId, Count};
use crate::rabbitmq::dead_letters::AtMostOnce;
use crate::rabbitmq::queues::QueueType;
use crate::rabbitmq::queues::{QueueCounts, QueueName};
use crate::system::units::{approximate, whole};

/// The fields from `settings` to `size` are empty unless the query has asked for details.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct QueueTraffic {
    pub id: QueueName,
    #[serde(rename = "type")]
    pub kind: QueueType,
    /// `None` if the queue does not answer.
    pub counts: Option<QueueCounts>,
    /// Messages per second. Only the largest queues of each broker are read twice.
    #[serde(rename = "growth")]
    measured_growth: Option<f64>,

    /// Arguments and policies together, with the keys of a policy.
    pub settings: BTreeMap<String, Value>,
    /// The queues that the dead letters of a queue without consumers can reach. `None` if unknown.
    pub dead_letter_targets: Option<Vec<String>>,
    /// Set if the queue has a dead-letter exchange, and may drop messages on their way there.
    pub at_most_once: Option<AtMostOnce>,
    pub policies: Vec<String>,
    /// Exchange and routing key.
    pub bindings: Vec<(String, String)>,
    /// Broker and role; only for a queue that the query names.
    pub members: Vec<(String, String)>,
    #[serde(rename = "owner")]
    pub(super) owning_connection: Option<String>,
    pub auto_delete: bool,
    pub size: QueueSize,

    /// The pod of the broker that has reported the queue.
    #[serde(skip)]
    pub broker: String,
    /// The client of an exclusive queue.
    #[serde(skip)]
    pub owner: Option<ClientId>,
    #[serde(skip)]
    pub flows: Vec<Flow>,
}

/// From RabbitMQ's statistics, which are some seconds old.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct QueueSize {
    pub messages: u64,
    /// Of the bodies, or of the files of a stream.
    pub bytes: u64,
    /// Bytes.
    pub memory: u64,
    pub messages_in_memory: u64,
}

/// What one channel does with one queue.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Flow {
    /// `None` if the channel had ended before the sample began.
    pub client: Option<ClientId>,
    pub published: Count,
    pub delivered: Count,
    /// Includes the deliveries that need no acknowledgement.
    pub acknowledged: Count,
    pub redelivered: Count,
    pub consumers: usize,
    /// Of all consumers together; zero means no limit.
    pub prefetch: u64,
    /// Delivered, and not acknowledged.
    pub held: u64,
    /// Seconds for which the broker has waited for an acknowledgement. If the prefetch is used up,
    /// that is the age of the newest delivery, and else of the oldest.
    pub waited: u64,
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
        self.counts.map_or(0, |counts| counts.ready + counts.unacked)
    }

    /// Messages per second; negative while the queue drains.
    pub fn growth(&self) -> f64 {
        let published = self.rate(|flow| flow.published);
        if self.is_stream() {
            return published;
        }
        self.measured_growth.unwrap_or(published - self.rate(|flow| flow.acknowledged))
    }

    /// Per second. Dead letters and other protocols than AMQP 0-9-1 show only in the growth.
    pub fn incoming(&self) -> f64 {
        let counted = self.rate(|flow| flow.published);
        if counted > 0.0 { counted } else { self.growth().max(0.0) }
    }

    /// Per second, without the messages that consumers give back.
    pub fn outgoing(&self) -> f64 {
        let counted = self.rate(|flow| flow.acknowledged);
        if counted > 0.0 { counted } else { (-self.growth()).max(0.0) }
    }

    /// Seconds. `None` unless the queue drains.
    pub fn time_until_empty(&self) -> Option<u64> {
        (self.growth() < 0.0).then(|| whole(approximate(self.messages()) / -self.growth()))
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
