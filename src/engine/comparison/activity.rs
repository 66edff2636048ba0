//! Tracks client activity and message expiry while a plan runs.
//!
//! A broker's counters reset when it restarts. A consumer could connect, drain a queue and leave
//! without a trace, so mqctl samples the counters throughout the plan. Only the last few seconds
//! before a broker stops go unseen.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use crate::live::journal::baselines::{SavedShutdown, ShutdownStage};
use crate::rabbitmq::contents::{BrokerActivity, Contents, QueueTraits};
use crate::rabbitmq::queues::QueueName;

/// In seconds. Queue lengths and counters aren't read at quite the same moment.
const SKEW: u64 = 5;

#[derive(Default)]
pub(super) struct ClientActivity {
    /// The counters before the plan, keyed by boot. Later boots start from zero.
    first: BTreeMap<u64, BrokerActivity>,
    /// The latest counters, keyed by boot.
    last: BTreeMap<u64, BrokerActivity>,
    /// The queues that have had a consumer or a delivery.
    consumed: BTreeSet<QueueName>,
    has_seen_clients: bool,
    /// The most deliveries per second that each queue has had between two samples.
    pub(super) paces: BTreeMap<QueueName, u64>,
    pub(super) began: Timestamp,
    sampled: Timestamp,
    /// The boots in the latest sample.
    running: BTreeSet<u64>,
    /// The total length of the intervals in which a broker took its counters with it.
    unseen_seconds: u64,
}

impl ClientActivity {
    pub(super) fn starting_at(samples: &[BrokerActivity], now: Timestamp) -> Self {
        let first = samples.iter().map(|sample| (sample.boot, sample.clone())).collect();
        let mut activity = Self { first, began: now, sampled: now, ..Self::default() };
        activity.add(samples, now);
        activity
    }

    pub(super) fn add(&mut self, samples: &[BrokerActivity], now: Timestamp) {
        let seconds = now.duration_since(self.sampled).as_secs().unsigned_abs().max(1);
        self.sampled = now;

        let running = samples.iter().map(|sample| sample.boot).collect();
        if samples.is_empty() || !self.running.is_subset(&running) {
            self.unseen_seconds += seconds;
        }
        self.running = running;

        let queues: BTreeSet<_> = samples.iter().flat_map(|it| it.deliveries.0.keys()).collect();
        let so_far: Vec<u64> = queues.iter().map(|queue| self.deliveries_of(queue)).collect();
        self.update_counters(samples);

        for (queue, so_far) in queues.into_iter().zip(so_far) {
            let pace = self.deliveries_of(queue).saturating_sub(so_far).div_ceil(seconds);
            let highest = self.paces.entry(queue.clone()).or_default();
            *highest = pace.max(*highest);
        }
    }

    /// What the next start needs to know about the time in which the brokers were stopping.
    pub(super) fn save_shutdown(&self, stage: ShutdownStage, now: Timestamp) -> SavedShutdown {
        let mut unseen_seconds = self.unseen_seconds;
        if !self.running.is_empty() {
            unseen_seconds += now.duration_since(self.sampled).as_secs().unsigned_abs().max(1);
        }

        SavedShutdown {
            stage,
            activity: self.last.values().cloned().collect(),
            unseen_seconds: u32::try_from(unseen_seconds).unwrap_or(u32::MAX),
        }
    }

    pub(super) fn restore_shutdown(&mut self, shutdown: &SavedShutdown, now: Timestamp) {
        self.update_counters(&shutdown.activity);
        self.unseen_seconds = shutdown.unseen_seconds.into();

        // Messages expire while the brokers are down, but nobody can consume them. Counting that
        // time as unseen would let a slow consumer excuse any loss.
        match shutdown.stage {
            ShutdownStage::InProgress(since) => {
                self.sampled = Timestamp::from_second(since.0).unwrap_or(now);
            }
            ShutdownStage::Down | ShutdownStage::Unwatched => {
                self.sampled = now;
                self.running.clear();
            }
        }
    }

    fn update_counters(&mut self, samples: &[BrokerActivity]) {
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

    /// Whether the counters may have missed something.
    pub(super) fn has_gaps(&self) -> bool {
        self.unseen_seconds > 0
    }

    /// An upper bound for the seconds since the queues were first counted.
    pub(super) fn elapsed(&self) -> u64 {
        self.sampled.duration_since(self.began).as_secs().unsigned_abs() + SKEW
    }

    /// Whether RabbitMQ has attributed any delivery to this queue, even before the plan.
    pub(super) fn was_ever_read(&self, queue: &QueueName) -> bool {
        self.total(|sample| deliveries_from(sample, queue)) > 0
    }

    pub(super) fn deliveries_of(&self, queue: &QueueName) -> u64 {
        self.growth(|sample| deliveries_from(sample, queue))
    }

    /// How many messages the queue's consumers could have taken without being counted. Consumers
    /// with a backlog already work as fast as they can, so twice their best pace is generous.
    pub(super) fn unseen_deliveries_of(&self, queue: &QueueName) -> u64 {
        let pace = self.paces.get(queue).copied().unwrap_or(0).max(1);
        pace.saturating_mul(2 * (self.unseen_seconds + SKEW))
    }

    /// Deliveries from queues that don't exist anymore, even before the plan. An upper bound.
    pub(super) fn deliveries_outside(&self, contents: &Contents) -> u64 {
        self.total(|sample| {
            let known =
                sample.deliveries.0.iter().filter(|(it, _)| contents.queues.contains_key(it));
            sample.delivered.saturating_sub(sum(known.map(|(_, count)| *count)))
        })
    }

    /// How many messages length limits have pushed out, across all queues.
    pub(super) fn overflowed(&self) -> u64 {
        self.growth(|sample| sample.overflowed)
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
        match (has_clients, self.has_gaps()) {
            (false, _) => 0,
            (true, false) => self.growth(|sample| sample.deleted_queues),
            // Clients that have deleted queues before may have done it again.
            (true, true) => self.total(|sample| sample.deleted_queues),
        }
    }

    /// A counter's sum across all boots, including the time before the plan.
    fn total(&self, counter: impl Fn(&BrokerActivity) -> u64) -> u64 {
        sum(self.last.values().map(counter))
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
