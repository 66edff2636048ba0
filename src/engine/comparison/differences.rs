//! Compares two snapshots. Anything that disappeared is a loss, unless the plan announced it or
//! there is an ordinary explanation.

use std::cmp::Reverse;
use std::mem::take;

use super::activity::ClientActivity;
use super::delays::{Arrival, Delays};
use super::loss::{Announced, Loss};
use super::outcome::{Comparison, InconclusiveReason, Missing, VolumeStatus};
use super::reading::{Coverage, Reading, holds_data};
use super::snapshot::{Brokers, DataSnapshot};
use crate::live::state::VolumeClaim;
use crate::rabbitmq::contents::{Contents, DurableQueue};
use crate::rabbitmq::queues::{QueueName, QueueType};

/// A client can read this many messages and delete their queue between two samples.
const SMALL_BACKLOG: u64 = 100;

enum Balance {
    AddsUp,
    Unclear(InconclusiveReason),
    Short,
}

pub(super) struct Differences<'a> {
    before: &'a DataSnapshot,
    after: &'a DataSnapshot,
    announced: &'a Announced<'a>,
    activity: &'a ClientActivity,
    coverage: Coverage,
    has_other_database: bool,
    delays: Option<Delays<'a>>,
}

impl<'a> Differences<'a> {
    pub(super) fn new(
        reading: &'a Reading,
        after: &'a DataSnapshot,
        announced: &'a Announced<'a>,
    ) -> Self {
        Self {
            before: &reading.snapshot,
            after,
            announced,
            activity: &reading.activity,
            coverage: reading.coverage,
            has_other_database: false,
            delays: None,
        }
    }

    pub(super) fn with_delays(self, delays: Option<Delays<'a>>) -> Self {
        Self { delays, ..self }
    }

    pub(super) fn find(&self) -> Comparison {
        let mut comparison = Comparison::default();
        self.compare_volumes(&mut comparison);
        self.compare_contents(&mut comparison);
        comparison
    }

    /// Like `find`, but allows for what people do with a release while it's shut down.
    pub(super) fn find_after_shutdown(mut self) -> Comparison {
        let mut comparison = Comparison::default();

        match (self.before.contents(), self.after.contents()) {
            (Some(before), Some(after)) => {
                self.has_other_database = self.is_database_replaced();

                // A crash during this start also adds a boot, and must not excuse a loss.
                if after.database.has_booted_twice_since(&before.database)
                    && !self.after.has_restarts
                {
                    self.coverage = Coverage::Unwatched;
                }
            }
            (Some(_), None) => {}
            (None, _) => {
                let warning = "the messages were not compared, because the journal has no usable \
                     counts from before the brokers stopped";
                comparison.unread.push(warning.to_owned());
            }
        }
        self.compare_contents(&mut comparison);

        // A new claim may hold the old data, if its volume was bound again or restored from a
        // snapshot. So it can explain a loss, but doesn't prove one.
        let lost = take(&mut comparison.missing);
        self.compare_volumes(&mut comparison);
        if lost.is_empty() {
            comparison.unread.extend(comparison.missing.drain(..).map(|it| it.to_string()));
        }
        comparison.missing.extend(lost);

        if self.has_other_database {
            let warning = "the brokers have a different database than before the shutdown";
            comparison.unread.push(warning.to_owned());
        }
        comparison
    }

    fn is_database_replaced(&self) -> bool {
        let both = self.before.contents().zip(self.after.contents());
        both.is_some_and(|(before, after)| after.database.differs_from(&before.database))
    }

    /// Whether anything that is missing could have been removed on purpose.
    fn is_stale(&self) -> bool {
        self.coverage == Coverage::Unwatched && !self.has_other_database
    }

    fn compare_contents(&self, comparison: &mut Comparison) {
        match (&self.before.brokers, &self.after.brokers) {
            (Brokers::Answered(before), _) if self.announced.covers_cluster(before) => {}
            (Brokers::Answered(before), Brokers::Answered(after)) => {
                self.compare_vhosts(before, after, comparison);
                self.compare_queues(before, after, comparison);
            }
            (Brokers::Unreadable(reason), _)
            | (Brokers::Answered(_), Brokers::Unreadable(reason)) => {
                comparison
                    .unread
                    .push(format!("could not check the queues for data loss: {reason}"));
            }
            (Brokers::Down, _) | (_, Brokers::Down) => comparison.were_brokers_down = true,
        }
    }

    fn compare_volumes(&self, comparison: &mut Comparison) {
        let (before, after) = match (&self.before.claims, &self.after.claims) {
            (Ok(before), Ok(after)) => (before, after),
            (Err(reason), _) | (_, Err(reason)) => {
                comparison
                    .unread
                    .push(format!("could not check the volumes for data loss: {reason}"));
                return;
            }
        };

        let mut compared = 0;
        for old in before.iter().filter(|claim| holds_data(claim)) {
            let name = old.metadata.name.clone();
            if self.announced.has(&Loss::Claim(name.clone())) {
                continue;
            }

            compared += 1;
            let new = after.iter().find(|claim| claim.metadata.name == name);
            if let Some(status) = volume_status(old, new) {
                comparison.missing.push(Missing::Volume { name, status });
            }
        }
        comparison.volumes = Some(compared);
    }

    fn compare_vhosts(&self, before: &Contents, after: &Contents, comparison: &mut Comparison) {
        for name in &before.vhosts {
            if !after.vhosts.contains(name) && !self.announced.has(&Loss::Vhost(name.clone())) {
                let missing = Missing::Vhost { name: name.clone() };
                if self.is_stale() {
                    comparison.unread.push(missing.to_string());
                } else {
                    comparison.missing.push(missing);
                }
            }
        }
    }

    fn compare_queues(&self, before: &Contents, after: &Contents, comparison: &mut Comparison) {
        // Once a volume or a virtual host is lost, that is the likely cause of everything else.
        let is_storage_intact = comparison.missing.is_empty() && !self.has_other_database;

        let mut compared = 0;
        let mut gone = Vec::new();
        for (name, old) in &before.queues {
            if old.is_disposable() || self.announced.covers_queue(name, old) {
                continue;
            }

            match after.queues.get(name) {
                Some(_) if self.announced.covers_messages(name, old) => continue,
                // Such a queue may have been deleted and declared again, so it can't prove a loss.
                Some(new) if old.traits.is_temporary => {
                    comparison.has_shrunk |= new.messages < old.messages;
                    if self.explains_shrinking(name, old, new) {
                        continue;
                    }
                    comparison.mark_inconclusive(InconclusiveReason::DeletedItself, name);
                }
                Some(new) => self.compare_messages(name, old, new, is_storage_intact, comparison),
                None if old.traits.is_temporary => {
                    let reason = match old.messages {
                        Some(_) => InconclusiveReason::DeletedItself,
                        None => InconclusiveReason::UnresponsiveBefore,
                    };
                    comparison.mark_inconclusive(reason, name);
                }
                None => gone.push((name, old)),
            }
            compared += 1;
        }
        comparison.queues = Some(compared);

        // An application may delete a queue that it's done with, but that doesn't explain a queue
        // whose messages were never read.
        let may_be_clients =
            is_storage_intact && self.activity.deletions_by_clients() >= gone.len() as u64;
        let unseen_backlog = self.activity.deliveries_outside(after).min(SMALL_BACKLOG);
        gone.sort_by_key(|(_, old)| Reverse(old.messages));
        for (name, old) in gone {
            let backlog = old.messages.unwrap_or(0);
            let is_drained =
                self.is_consumed(name, old) && self.activity.deliveries() >= backlog.div_ceil(2);
            let is_for_one_job = may_be_for_one_job(name, before, after);
            let excused = if is_for_one_job { unseen_backlog } else { 0 };

            // A queue has no count if it was deleted just after it was listed.
            let is_small = old.messages.map_or(is_for_one_job, |messages| messages <= excused);
            if may_be_clients && (is_small || is_drained) {
                comparison.mark_inconclusive(InconclusiveReason::DeletedByClient, name);
            } else if self.is_stale() {
                comparison.mark_inconclusive(InconclusiveReason::Unwatched, name);
            } else {
                let queue = name.clone();
                comparison.missing.push(Missing::Queue { queue, messages: old.messages });
            }
        }
    }

    fn compare_messages(
        &self,
        name: &QueueName,
        old: &DurableQueue,
        new: &DurableQueue,
        is_storage_intact: bool,
        comparison: &mut Comparison,
    ) {
        let (before, after) = match (old.messages, new.messages) {
            (Some(0), _) => return,
            (Some(before), Some(after)) => (before, after),
            (None, _) => {
                return comparison.mark_inconclusive(InconclusiveReason::UnresponsiveBefore, name);
            }
            (_, None) => {
                return comparison.mark_inconclusive(InconclusiveReason::UnresponsiveAfter, name);
            }
        };

        comparison.has_shrunk |= after < before;

        // New messages can make up for the ones that a delay queue has dropped.
        let is_at_risk =
            is_storage_intact && self.delays.is_some_and(|delays| delays.at_risk.contains(name));
        let balance = match before.saturating_sub(after) {
            0 if !is_at_risk => Balance::AddsUp,
            // A stream's count doesn't drop when it's read or trimmed.
            _ if old.traits.kind == QueueType::Stream => Balance::Short,
            shortfall => match self.arrival(name) {
                Some(Arrival::Complete) => Balance::AddsUp,
                Some(Arrival::LostAsPlanned(target, lost)) => {
                    comparison.undelivered.0.insert(target.clone(), lost);
                    return;
                }
                Some(Arrival::Lost) => Balance::Short,
                None if is_at_risk => Balance::Unclear(InconclusiveReason::Undelivered),
                None => self.balance(name, old, new, shortfall),
            },
        };
        match balance {
            Balance::AddsUp => comparison.messages = comparison.messages.saturating_add(before),
            Balance::Unclear(reason) if is_storage_intact => {
                comparison.mark_inconclusive(reason, name);
            }
            Balance::Short if self.is_stale() => {
                comparison.mark_inconclusive(InconclusiveReason::Unwatched, name);
            }
            Balance::Unclear(_) | Balance::Short => {
                comparison.missing.push(Missing::Messages { queue: name.clone(), before, after });
            }
        }
    }

    fn arrival(&self, source: &QueueName) -> Option<Arrival<'a>> {
        self.delays?.arrival(source, self.before.contents()?, self.after.contents()?, self.activity)
    }

    fn explains_shrinking(&self, name: &QueueName, old: &DurableQueue, new: &DurableQueue) -> bool {
        match old.messages.unwrap_or(0).saturating_sub(new.messages.unwrap_or(0)) {
            0 => true,
            shortfall => matches!(self.balance(name, old, new, shortfall), Balance::AddsUp),
        }
    }

    fn is_consumed(&self, name: &QueueName, old: &DurableQueue) -> bool {
        old.has_consumers || self.activity.has_consumed(name)
    }

    /// Weighs a shortfall against what the queue's consumers, TTL and limit could have removed.
    fn balance(
        &self,
        name: &QueueName,
        old: &DurableQueue,
        new: &DurableQueue,
        shortfall: u64,
    ) -> Balance {
        let activity = self.activity;
        let forwarded = old.dead_letters.saturating_sub(new.dead_letters);
        let rest = shortfall.saturating_sub(activity.deliveries_of(name));

        let is_consumed = self.is_consumed(name, old) || new.has_consumers;
        let has_limit = old.traits.has_limit || new.traits.has_limit;
        let may_expire = (old.traits.has_ttl || new.traits.has_ttl)
            && old.expires_in.is_none_or(|seconds| seconds <= activity.elapsed());

        let unseen = if is_consumed { activity.unseen_deliveries_of(name) } else { 0 };
        let overflowed = if has_limit { activity.overflowed() } else { 0 };
        let expired = activity.expired_in(&old.traits).max(activity.expired_in(&new.traits));

        // A message that expires into another queue is only accounted for once it's there.
        let is_discarded = may_expire && !old.traits.has_dead_letter_exchange;
        let discarded = if is_discarded { expired } else { 0 };
        let removable = unseen.saturating_add(overflowed).saturating_add(discarded);

        // Only the deliveries are exact, and an estimate can't vouch for a queue that is now empty.
        let has_messages = new.messages > Some(0);
        if rest == 0 || (rest <= removable && has_messages) {
            return Balance::AddsUp;
        }

        // The counters miss the last few seconds before each stop, so half the rest is enough.
        let needed = rest.saturating_sub(unseen).div_ceil(2);
        let has_gaps = activity.has_gaps();

        // A reader's pace is unknown if it comes and goes, or if RabbitMQ doesn't count for it.
        let has_unknown_reader =
            if activity.was_ever_read(name) { has_gaps && !old.has_consumers } else { is_consumed };
        let is_resumed = self.coverage != Coverage::Watched;
        let may_have_expired_unseen = has_gaps && (may_expire || (is_resumed && expired > 0));

        if forwarded >= needed.max(1) {
            Balance::Unclear(InconclusiveReason::Forwarded)
        } else if has_unknown_reader || activity.anonymous_deliveries() >= needed {
            Balance::Unclear(InconclusiveReason::Consumed)
        } else if expired >= needed || may_have_expired_unseen {
            Balance::Unclear(InconclusiveReason::Expired)
        } else if overflowed >= needed || (has_limit && has_gaps && has_messages) {
            Balance::Unclear(InconclusiveReason::Overflowed)
        } else if self.coverage == Coverage::MissedRestart && !self.is_database_replaced() {
            Balance::Unclear(InconclusiveReason::MissedRestart)
        } else {
            Balance::Short
        }
    }
}

/// Such a queue has an ID in its name, or a successor with a similar name.
fn may_be_for_one_job(queue: &QueueName, before: &Contents, after: &Contents) -> bool {
    let prefix: String = queue.name.chars().take(4).collect();
    let mut new_queues = after.queues.keys().filter(|name| !before.queues.contains_key(name));
    queue.name.contains(|it: char| it.is_ascii_digit())
        || new_queues.any(|new| new.name.starts_with(&prefix))
}

/// Returns `None` if the claim still has its data.
fn volume_status(old: &VolumeClaim, new: Option<&VolumeClaim>) -> Option<VolumeStatus> {
    let Some(new) = new else { return Some(VolumeStatus::Deleted) };

    // When mqctl moves data to another volume, it records the origin on the new claim.
    let is_copy = new.was_moved() && new.data_since() == old.data_since();
    if new.metadata.uid != old.metadata.uid && !is_copy {
        Some(VolumeStatus::Replaced)
    } else if new.metadata.deletion_timestamp.is_some() {
        Some(VolumeStatus::Terminating)
    } else if new.status.phase == "Lost" {
        Some(VolumeStatus::Deleted)
    } else {
        None
    }
}
