//! Tracks client activity and message expiry while a plan runs.
//!
//! A broker's counters reset when it restarts. A consumer could connect, drain a queue and leave
//! without a trace, so mqctl samples the counters throughout the plan. Only the last few seconds
//! before a broker stops go unseen.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use crate::context::Context;
use crate::kube::target::Target;
use crate::rabbitmq::contents::{self, BrokerActivity, Contents, QueueTraits};
use crate::rabbitmq::queues::QueueName;

/// The pause between samples while queues hold messages that nobody is consuming.
const SHORT_PAUSE: Duration = Duration::from_secs(2);
/// Otherwise the samples only serve to explain queues that clients delete.
const LONG_PAUSE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct ClientActivity {
    /// The counters before the plan, keyed by boot. Later boots start from zero.
    first: BTreeMap<u64, BrokerActivity>,
    /// The latest counters, keyed by boot.
    last: BTreeMap<u64, BrokerActivity>,
    /// The queues that have had a consumer or a delivery.
    consumed: BTreeSet<QueueName>,
    has_seen_clients: bool,
}

impl ClientActivity {
    pub(super) fn starting_at(samples: &[BrokerActivity]) -> Self {
        let first = samples.iter().map(|sample| (sample.boot, sample.clone())).collect();
        let mut activity = Self { first, ..Self::default() };
        activity.add(samples);
        activity
    }

    /// Takes samples until the sender of `ended` is dropped.
    pub(super) fn watch(
        &mut self,
        context: &Context,
        target: &Target,
        before: &Contents,
        ended: &Receiver<()>,
    ) {
        let has_idle_messages =
            before.queues.values().any(|queue| queue.messages > Some(0) && !queue.has_consumers);
        let pause = if has_idle_messages { SHORT_PAUSE } else { LONG_PAUSE };

        let mut pods = before.pods.clone();
        while ended.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
            // Any broker can report for the whole cluster. One that doesn't respond goes to the
            // back of the line.
            for _ in 0..pods.len() {
                let call = contents::sample_activity();
                let reply = context.tools.run(&call.on(target, &pods[0]));
                if let Ok(Ok(samples)) = reply.map(|reply| call.read(&reply)) {
                    self.add(&samples);
                    break;
                }
                pods.rotate_left(1);
            }
        }
    }

    pub(super) fn add(&mut self, samples: &[BrokerActivity]) {
        for sample in samples {
            let first = self.first.get(&sample.boot);
            for (queue, &count) in &sample.deliveries.0 {
                if count != first.map_or(0, |first| deliveries_from(first, queue)) {
                    self.consumed.insert(queue.clone());
                }
            }
            self.consumed.extend(sample.consumers.0.keys().cloned());
            self.has_seen_clients |= sample.open_connections > 0;

            // RabbitMQ drops a deleted queue's counter, but its deliveries stay in the total.
            let mut sample = sample.clone();
            let previous = self.last.remove(&sample.boot).unwrap_or_default();
            for (queue, count) in previous.deliveries.0 {
                let highest = sample.deliveries.0.entry(queue).or_default();
                *highest = count.max(*highest);
            }
            self.last.insert(sample.boot, sample);
        }
    }

    pub(super) fn has_consumed(&self, queue: &QueueName) -> bool {
        self.consumed.contains(queue)
    }

    /// Whether a client that has read from this queue before may have come back in the seconds
    /// before a broker stopped.
    pub(super) fn may_have_missed_reader(&self, queue: &QueueName) -> bool {
        let has_restarted = self.last.keys().any(|boot| !self.first.contains_key(boot));
        has_restarted && self.first.values().any(|first| deliveries_from(first, queue) > 0)
    }

    /// Deliveries from all queues, including ones that have since been deleted.
    pub(super) fn deliveries(&self) -> u64 {
        self.growth(|sample| sample.delivered)
    }

    /// Deliveries that RabbitMQ doesn't attribute to a queue, such as AMQP 1.0 deliveries.
    pub(super) fn anonymous_deliveries(&self) -> u64 {
        let attributed = self.growth(|sample| sum(sample.deliveries.0.values().copied()));
        self.deliveries().saturating_sub(attributed)
    }

    /// How many messages expired across all queues of this kind.
    pub(super) fn expired_in(&self, queue: &QueueTraits) -> u64 {
        self.growth(|sample| {
            let similar = sample.expired.iter().filter(|expired| {
                expired.kind == queue.kind
                    && expired.dead_lettered == queue.has_dead_letter_exchange
            });
            sum(similar.map(|expired| expired.count))
        })
    }

    /// An upper bound, because RabbitMQ doesn't say who deleted a queue.
    pub(super) fn deletions_by_clients(&self) -> u64 {
        let has_clients =
            self.has_seen_clients || self.growth(|sample| sample.opened_connections) > 0;
        if has_clients { self.growth(|sample| sample.deleted_queues) } else { 0 }
    }

    /// How much a counter has grown across all brokers.
    fn growth(&self, counter: impl Fn(&BrokerActivity) -> u64) -> u64 {
        sum(self.last.iter().map(|(boot, last)| {
            counter(last).saturating_sub(self.first.get(boot).map_or(0, &counter))
        }))
    }
}

fn deliveries_from(sample: &BrokerActivity, queue: &QueueName) -> u64 {
    sample.deliveries.0.get(queue).copied().unwrap_or(0)
}

fn sum(counts: impl Iterator<Item = u64>) -> u64 {
    counts.fold(0, u64::saturating_add)
}
