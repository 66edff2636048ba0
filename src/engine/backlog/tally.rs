//! Message counts by queue, in words.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::rabbitmq::queues::QueueName;
use crate::text::numbers::format_number;
use crate::text::plurals::{count, named};

#[derive(Clone, Debug, Default)]
pub(crate) struct Tally(pub(in crate::engine) BTreeMap<QueueName, u64>);

impl Tally {
    pub(in crate::engine) fn add(&mut self, queue: &QueueName, messages: u64) {
        let sum = self.0.entry(queue.clone()).or_default();
        *sum = sum.saturating_add(messages);
    }

    pub(crate) fn queues(&self) -> impl Iterator<Item = &QueueName> {
        self.0.keys()
    }

    /// "130 transient messages (100 in `orders`, 30 in `mail`)", or `None` if there are none.
    pub(crate) fn describe(&self, noun: &str) -> Option<String> {
        self.describe_with(noun, "in")
    }

    /// The same for messages that were on their way to these queues.
    pub(crate) fn describe_bound_for(&self, noun: &str) -> Option<String> {
        self.describe_with(noun, "for")
    }

    fn describe_with(&self, noun: &str, preposition: &str) -> Option<String> {
        let mut queues = Vec::from_iter(&self.0);
        queues.sort_by_key(|(_, messages)| Reverse(**messages));
        let total = count(self.0.values().copied().fold(0, u64::saturating_add), noun);

        let share = |(queue, messages): &(&QueueName, &u64)| {
            format!("{} {preposition} {queue}", format_number(**messages))
        };
        match queues.as_slice() {
            [] => None,
            [(queue, _)] => Some(format!("{total} {preposition} {queue}")),
            _ => {
                Some(format!("{total} ({})", named(&queues.iter().map(share).collect::<Vec<_>>())))
            }
        }
    }
}

impl<'a> FromIterator<(&'a QueueName, u64)> for Tally {
    fn from_iter<T: IntoIterator<Item = (&'a QueueName, u64)>>(counts: T) -> Self {
        Self(counts.into_iter().map(|(queue, messages)| (queue.clone(), messages)).collect())
    }
}
