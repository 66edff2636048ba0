//! Per-queue message counts, with the detail that a backup needs.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::broker::{Call, Function};
use super::queues::{QueueName, QueueType};
use super::unavailable::Unavailable;
use super::versions;
use crate::system::units::format_duration;
use crate::text::plurals::{count, named};

const TIMEOUT: Duration = Duration::from_secs(300);

/// Asks one broker about its whole cluster. Fails if a queue doesn't respond.
pub(crate) fn count_messages() -> Call<MessageCounts> {
    Function::CountMessages.without_input().within(TIMEOUT)
}

/// Times are in milliseconds on the brokers' clocks, and totals are since the brokers started.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct MessageCounts {
    pub(crate) queues: Vec<CountedQueue>,
    pub(crate) routes: BTreeMap<String, Route>,
    pub(crate) version: String,
    pub(crate) time: u64,
    pub(crate) uptime: u64,
    pub(crate) delivered: u64,
    /// The messages that have expired in queues without a dead-letter exchange.
    pub(crate) discarded: u64,
    /// The directories of each broker's quorum queue members.
    pub(crate) member_dirs: Vec<(String, Vec<String>)>,
    pub(crate) unavailable: Unavailable,
}

/// Where a dead-letter exchange and a routing key lead.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Route {
    pub(crate) vhost: String,
    pub(crate) targets: Vec<String>,
    /// Each target gets every message. Otherwise it depends on the message's routing key or
    /// headers.
    pub(crate) is_certain: bool,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[expect(clippy::struct_excessive_bools, reason = "independent facts from the broker")]
pub(crate) struct CountedQueue {
    #[serde(flatten)]
    pub(crate) id: QueueName,
    #[serde(rename = "type")]
    pub(crate) kind: QueueType,
    #[serde(default)]
    pub(crate) members: Vec<String>,
    /// Changes if a quorum queue or a stream is deleted and declared again.
    #[serde(default, skip_serializing)]
    pub(crate) identity: String,
    pub(crate) counted_at: u64,

    /// If dead letters were moving during the count, this is the lower reading.
    pub(crate) messages: u64,
    #[serde(default, skip_serializing)]
    pub(crate) most_messages: u64,
    pub(crate) transient: u64,
    pub(crate) unacked: u64,

    pub(crate) consumers: u64,
    #[serde(default, skip_serializing)]
    pub(crate) delivered: u64,
    #[serde(default, skip_serializing)]
    pub(crate) delivered_per_second: u64,
    /// The most messages that consumers could have finished between this count and the broker's
    /// shutdown.
    #[serde(default)]
    pub(crate) in_flight: u64,

    /// The queue may disappear along with its broker or its consumers.
    pub(crate) is_temporary: bool,
    /// RabbitMQ deletes the queue when it has been unused for this long.
    pub(crate) expires: Option<u64>,
    /// When that countdown started, for a queue that records it and has no consumers.
    pub(crate) last_use: Option<u64>,
    pub(crate) message_ttl: Option<u64>,
    /// When the message at the head expires, by its own TTL or the queue's. If the broker couldn't
    /// tell, a classic delay queue has the time of the count.
    pub(crate) first_expiry: Option<u64>,
    /// The queue is at its length limit.
    #[serde(default, skip_serializing)]
    pub(crate) is_full: bool,
    /// A stream that deletes its oldest messages.
    pub(crate) has_retention: bool,
    #[serde(default)]
    pub(crate) first_offset: u64,

    /// The ID of its dead-letter route.
    pub(crate) route: Option<String>,
    #[serde(default)]
    pub(crate) is_at_most_once: bool,
}

impl CountedQueue {
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.identity == other.identity && self.members == other.members
    }

    /// The messages that are guaranteed to survive a restart.
    pub(crate) fn persistent(&self) -> u64 {
        if self.is_temporary { 0 } else { self.messages.saturating_sub(self.transient) }
    }

    /// The higher reading.
    pub(crate) fn most(&self) -> u64 {
        self.messages.max(self.most_messages)
    }

    /// Whether the queue has an `expires` countdown that keeps running while its broker is down.
    pub(crate) fn expires_while_down(&self, version: &str) -> bool {
        let keeps_counting = match self.kind {
            QueueType::Classic => {
                self.last_use.is_some() || versions::counts_downtime_toward_expires(version)
            }
            _ => true,
        };
        self.expires.is_some() && keeps_counting
    }

    /// Whether a message that was queued during or right after the count could have expired by
    /// `time`.
    pub(crate) fn is_due_at(&self, time: u64) -> bool {
        let by_ttl = self.message_ttl.map(|ttl| self.counted_at.saturating_add(ttl));
        [self.first_expiry, by_ttl].into_iter().flatten().any(|expiry| expiry <= time)
    }
}

impl MessageCounts {
    /// What `expires` could delete if the brokers were down for this long, if anything, such as
    /// "120 messages in `thumbs`, at the earliest in 5m". The queue that goes first is named first.
    pub(crate) fn expiring<'a>(
        queues: impl IntoIterator<Item = &'a CountedQueue>,
        version: &str,
        downtime: Duration,
    ) -> Option<String> {
        let mut messages: u64 = 0;
        let mut deadlines = Vec::new();
        for queue in queues {
            let Some(expires) = queue.expires.map(Duration::from_millis) else { continue };
            if queue.expires_while_down(version) && expires <= downtime && queue.persistent() > 0 {
                let idle = queue.last_use.map_or(0, |last| queue.counted_at.saturating_sub(last));
                let left = expires.saturating_sub(Duration::from_millis(idle));
                deadlines.push((left, queue.id.to_string()));
                messages = messages.saturating_add(queue.persistent());
            }
        }

        deadlines.sort();
        let soonest = format_duration(Duration::from_secs(deadlines.first()?.0.as_secs()));
        let names: Vec<String> = deadlines.into_iter().map(|(_, name)| name).collect();
        let at_risk = format!("{} in {}", count(messages, "message"), named(&names));
        Some(format!("{at_risk}, at the earliest in {soonest}"))
    }

    pub(crate) fn by_name(&self) -> BTreeMap<&QueueName, &CountedQueue> {
        self.queues.iter().map(|queue| (&queue.id, queue)).collect()
    }
}
