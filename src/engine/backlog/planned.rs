//! Keeps track of the predicted losses that have come true.

use std::collections::BTreeSet;

use super::Tally;
use super::prediction::{Cause, Prediction};
use crate::rabbitmq::queues::QueueName;

#[derive(Clone, Debug, Default)]
pub(crate) struct PlannedLosses {
    /// The latest prediction, without what has already happened.
    pub(super) expected: Option<Prediction>,
    pub(in crate::engine) transient: Tally,
    /// Their consumers may or may not have finished them.
    pub(in crate::engine) in_flight: Tally,
    /// The delay queues that may have dropped messages. Only the data check can tell how many.
    pub(in crate::engine) delay_queues: BTreeSet<QueueName>,
    /// A broker stopped whose messages mqctl couldn't count.
    pub(in crate::engine) has_uncounted: bool,
}

impl PlannedLosses {
    /// `planned` applies unless mqctl has looked again since.
    pub(super) fn note_stop(&mut self, pod: &str, planned: &Prediction) {
        let expected = self.expected.get_or_insert_with(|| planned.clone());
        self.has_uncounted |=
            expected.unknown.is_some() || expected.silent.iter().any(|it| it == pod);

        for risk in expected.risks.extract_if(.., |risk| risk.pods.iter().any(|it| it == pod)) {
            match risk.cause {
                Cause::Transient => self.transient.add(&risk.queue, risk.messages),
                Cause::InFlight => self.in_flight.add(&risk.queue, risk.messages),
                Cause::Delayed => {
                    self.delay_queues.insert(risk.queue);
                }
            }
        }
    }
}
