//! Compares two snapshots. Anything that disappeared is a loss, unless the plan announced it or
//! there is an ordinary explanation.

use std::cmp::Reverse;

use super::activity::ClientActivity;
use super::loss::{Announced, Loss};
use super::outcome::{Comparison, InconclusiveReason, Missing, VolumeStatus};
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
    pub(super) before: &'a DataSnapshot,
    pub(super) after: &'a DataSnapshot,
    pub(super) announced: &'a Announced<'a>,
    pub(super) activity: &'a ClientActivity,
    /// Whether `before` comes from an earlier run, whose later samples are lost.
    pub(super) is_resumed: bool,
}

impl Differences<'_> {
    pub(super) fn find(&self) -> Comparison {
        let mut comparison = Comparison::default();
        self.compare_volumes(&mut comparison);

        match (&self.before.brokers, &self.after.brokers) {
            (Brokers::Answered(before), _) if self.announced.covers_cluster(before) => {}
            (Brokers::Answered(before), Brokers::Answered(after)) => {
                self.compare_vhosts(before, after, &mut comparison);
                self.compare_queues(before, after, &mut comparison);
            }
            (Brokers::Unreadable(reason), _)
            | (Brokers::Answered(_), Brokers::Unreadable(reason)) => {
                comparison
                    .unread
                    .push(format!("could not check the queues for data loss: {reason}"));
            }
            (Brokers::Down, _) | (_, Brokers::Down) => comparison.were_brokers_down = true,
        }
        comparison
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
                comparison.missing.push(Missing::Vhost { name: name.clone() });
            }
        }
    }

    fn compare_queues(&self, before: &Contents, after: &Contents, comparison: &mut Comparison) {
        // Once a volume or a virtual host is lost, that is the likely cause of everything else.
        let is_storage_intact = comparison.missing.is_empty();

        let mut compared = 0;
        let mut gone = Vec::new();
        for (name, old) in &before.queues {
            if old.traits.is_temporary || self.announced.covers_queue(name, old) {
                continue;
            }

            match after.queues.get(name) {
                Some(_) if self.announced.covers_messages(name, old) => continue,
                Some(new) => self.compare_messages(name, old, new, is_storage_intact, comparison),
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

        let balance = match before.saturating_sub(after) {
            0 => Balance::AddsUp,
            // A stream's count doesn't drop when it's read or trimmed.
            _ if old.traits.kind == QueueType::Stream => Balance::Short,
            shortfall => self.balance(name, old, new, shortfall),
        };
        match balance {
            Balance::AddsUp => comparison.messages = comparison.messages.saturating_add(before),
            Balance::Unclear(reason) if is_storage_intact => {
                comparison.mark_inconclusive(reason, name);
            }
            Balance::Unclear(_) | Balance::Short => {
                comparison.missing.push(Missing::Messages { queue: name.clone(), before, after });
            }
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
        let rest = shortfall.saturating_sub(activity.deliveries_of(name));

        let is_consumed = self.is_consumed(name, old) || new.has_consumers;
        let has_limit = old.traits.has_limit || new.traits.has_limit;
        let may_expire = (old.traits.has_ttl || new.traits.has_ttl)
            && old.expires_in.is_none_or(|seconds| seconds <= activity.elapsed());

        let unseen = if is_consumed { activity.unseen_deliveries_of(name) } else { 0 };
        let overflowed = if has_limit { activity.overflowed() } else { 0 };
        let expired = activity.expired_in(&old.traits).max(activity.expired_in(&new.traits));
        let removable =
            unseen.saturating_add(overflowed).saturating_add(if may_expire { expired } else { 0 });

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
        let may_have_expired_unseen = has_gaps && (may_expire || (self.is_resumed && expired > 0));

        if has_unknown_reader || activity.anonymous_deliveries() >= needed {
            Balance::Unclear(InconclusiveReason::Consumed)
        } else if expired >= needed || may_have_expired_unseen {
            Balance::Unclear(InconclusiveReason::Expired)
        } else if overflowed >= needed || (has_limit && has_gaps && has_messages) {
            Balance::Unclear(InconclusiveReason::Overflowed)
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

/// A claim that was never bound has no data, and one that is being deleted is already lost.
pub(super) fn holds_data(claim: &VolumeClaim) -> bool {
    claim.status.phase == "Bound" && claim.metadata.deletion_timestamp.is_none()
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
