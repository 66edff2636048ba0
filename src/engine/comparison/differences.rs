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

pub(super) struct Differences<'a> {
    pub(super) before: &'a DataSnapshot,
    pub(super) after: &'a DataSnapshot,
    pub(super) announced: &'a Announced<'a>,
    pub(super) activity: &'a ClientActivity,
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
            (Brokers::Down, _) => comparison.brokers_down = Some("before"),
            (Brokers::Unreadable(reason), _) | (_, Brokers::Unreadable(reason)) => {
                comparison
                    .unread
                    .push(format!("could not check the queues for data loss: {reason}"));
            }
            (_, Brokers::Down) => comparison.brokers_down = Some("after"),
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

            compared += 1;
            match after.queues.get(name) {
                Some(new) => self.compare_messages(name, old, new, is_storage_intact, comparison),
                None => gone.push((name, old)),
            }
        }
        comparison.queues = Some(compared);

        // An application may delete a queue that it's done with, but that doesn't explain a queue
        // whose messages were never read.
        let may_be_clients =
            is_storage_intact && self.activity.deletions_by_clients() >= gone.len() as u64;
        gone.sort_by_key(|(_, old)| Reverse(old.messages));
        for (name, old) in gone {
            let backlog = old.messages.unwrap_or(0);
            let is_drained =
                self.is_consumed(name, old) && self.activity.deliveries() >= backlog.div_ceil(2);
            if may_be_clients && (old.messages == Some(0) || is_drained) {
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
        // A stream's count doesn't drop when it's read or trimmed.
        let is_stream = old.traits.kind == QueueType::Stream;
        let may_shrink = old.traits.drops_messages
            || new.traits.drops_messages
            || self.is_consumed(name, old)
            || new.has_consumers;
        if (may_shrink && !is_stream) || self.announced.covers_messages(name, old) {
            return;
        }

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
        if after >= before {
            comparison.messages = comparison.messages.saturating_add(before);
            return;
        }

        match self.explain(name, old, before - after).filter(|_| is_storage_intact && !is_stream) {
            Some(reason) => comparison.mark_inconclusive(reason, name),
            None => {
                comparison.missing.push(Missing::Messages { queue: name.clone(), before, after });
            }
        }
    }

    fn is_consumed(&self, name: &QueueName, old: &DurableQueue) -> bool {
        old.has_consumers || self.activity.has_consumed(name)
    }

    /// Looks for activity that RabbitMQ does not attribute to a queue, and that may account for the
    /// shortfall.
    fn explain(
        &self,
        name: &QueueName,
        queue: &DurableQueue,
        shortfall: u64,
    ) -> Option<InconclusiveReason> {
        // The counters miss the last few seconds before each stop, so half the shortfall is enough.
        let needed = shortfall.div_ceil(2);

        if self.activity.may_have_missed_reader(name)
            || self.activity.anonymous_deliveries() >= needed
        {
            Some(InconclusiveReason::Consumed)
        } else if self.activity.expired_in(&queue.traits) >= needed {
            Some(InconclusiveReason::Expired)
        } else {
            None
        }
    }
}

/// A claim that was never bound has no data, and one that is being deleted is already lost.
fn holds_data(claim: &VolumeClaim) -> bool {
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
