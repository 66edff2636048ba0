//! Balances what left the delay queues against what arrived in their target.

use std::collections::{BTreeMap, BTreeSet};

use super::activity::ClientActivity;
use crate::rabbitmq::contents::Contents;
use crate::rabbitmq::queues::QueueName;

/// The queues aren't counted at the same instant, so a message can be seen in both or in neither.
const IN_TRANSIT: u64 = 2;

#[derive(Clone, Copy)]
pub(super) struct Delays<'a> {
    /// The delay queues that send all their messages to one queue, and that queue.
    pub(super) targets: &'a BTreeMap<QueueName, QueueName>,
    /// The delay queues that the plan said may lose messages.
    pub(super) at_risk: &'a BTreeSet<QueueName>,
}

/// What became of the messages that expired on their way to one target.
pub(super) enum Arrival<'a> {
    Complete,
    /// This many didn't reach the target, as the plan said might happen.
    LostAsPlanned(&'a QueueName, u64),
    Lost,
}

impl<'a> Delays<'a> {
    /// Covers all queues with the same target as `source`, because the target doesn't say which of
    /// them a message came from. `None` if it can't be told.
    pub(super) fn arrival(
        self,
        source: &QueueName,
        before: &Contents,
        after: &Contents,
        activity: &ClientActivity,
    ) -> Option<Arrival<'a>> {
        let target = self.targets.get(source)?;
        let sources = self.targets.iter().filter(|(_, it)| *it == target).map(|(source, _)| source);

        // Deliveries aside, these queues hold as many messages together as they did before.
        let (mut expected, mut found, mut is_exact) = (0_u64, 0_u64, true);
        for name in sources.clone().chain([target]) {
            let (old, new) = (before.queues.get(name)?, after.queues.get(name)?);
            expected = expected.saturating_add(old.messages?);
            found =
                found.saturating_add(new.messages?).saturating_add(activity.deliveries_of(name));

            let is_read = old.has_consumers || new.has_consumers || activity.was_ever_read(name);
            let passes_on =
                name == target && (new.traits.has_ttl || self.targets.contains_key(name));
            is_exact &= !(is_read || passes_on || new.traits.has_limit);
        }

        let is_at_risk = sources.clone().any(|name| self.at_risk.contains(name));
        match expected.saturating_sub(found) {
            // New messages may be hiding the loss.
            0 if is_at_risk && found > expected => None,
            0 => Some(Arrival::Complete),
            _ if !is_exact => None,
            lost if is_at_risk => Some(Arrival::LostAsPlanned(target, lost)),
            lost => (lost > IN_TRANSIT).then_some(Arrival::Lost),
        }
    }
}
