//! A prediction in words, for the plan and for a refusal.

use std::collections::BTreeSet;

use serde_json::json;

use super::Tally;
use super::prediction::{Cause, Prediction, Risk};
use crate::diagnosis::finding::Fix;
use crate::error::Failure;
use crate::profile::exemptions::ExpendableQueues;
use crate::rabbitmq::queues::QueueName;
use crate::text::plurals::named;
use crate::text::text;

pub(crate) const KEEP_TRANSIENT: &str =
    "drain the backlog, publish as persistent to a durable queue, or use a quorum queue";

/// The profile edit that makes these queues expendable. `None` if there are none.
pub(crate) fn waiver<'a>(queues: impl IntoIterator<Item = &'a QueueName>) -> Option<String> {
    let patterns: BTreeSet<String> =
        queues.into_iter().map(ExpendableQueues::pattern_for).collect();
    let quoted: Vec<String> = patterns.iter().map(|pattern| json!(pattern).to_string()).collect();
    (!quoted.is_empty())
        .then(|| format!("add `expendableQueues: [{}]` to the profile", named(&quoted)))
}

impl Prediction {
    /// Adds the queues and the ways to keep their messages to a refusal.
    pub(in crate::engine) fn explain(&self, mut failure: Failure, to_quorum: &Fix) -> Failure {
        for loss in self.losses_to_accept() {
            failure.message += &format!("\n  it would lose {loss}");
        }

        let mut ways = self.ways_out().join("; ");
        if let Some(waiver) = self.waiver() {
            ways += &format!("; if the messages are expendable, {waiver}");
        }
        if ways.is_empty() {
            return failure;
        }

        let mut hint = text!["to lose nothing, ", ways];
        if self.needs_consent_to(Cause::Transient) {
            hint.push(text!["; to convert a queue: ", to_quorum]);
        }
        failure.hints.insert(0, hint);
        failure
    }

    fn needs_consent_to(&self, cause: Cause) -> bool {
        self.risks.iter().any(|it| it.cause == cause && it.needs_consent)
    }

    /// The plan's rows about what can be lost without anybody's consent.
    pub(in crate::engine) fn rows(&self, has_clients: bool) -> Vec<String> {
        let losses = self.accepted_losses().into_iter();
        let mut rows: Vec<String> = losses.map(|loss| format!("Will lose {loss}")).collect();

        if has_clients || self.risks.iter().any(|risk| risk.cause == Cause::InFlight) {
            let rejected = if self.can_drop_rejected { ", as can rejected ones" } else { "" };
            rows.push(format!(
                "Transient ones in flight or in temporary queues can be lost{rejected}"
            ));
        }
        rows
    }

    /// One phrase for each kind of loss that the user has to accept.
    pub(super) fn losses_to_accept(&self) -> Vec<String> {
        let unknown = self.unknown.iter().filter(|_| self.needs_consent_to_unknown);
        let mut losses = self.losses(|risk| risk.needs_consent);
        losses.extend(self.expiring.iter().map(|at_risk| {
            format!("any queue whose `expires` runs out while it's down: {at_risk}")
        }));
        losses.extend(unknown.map(|why| format!("messages that mqctl could not count: {why}")));
        losses
    }

    /// The same, for the losses that need no consent.
    pub(super) fn accepted_losses(&self) -> Vec<String> {
        let mut losses = self.losses(|risk| !risk.needs_consent);
        let is_unknown = self.unknown.is_some() || !self.silent.is_empty();
        if is_unknown && !self.needs_consent_to_unknown {
            losses.push("any transient messages, which mqctl could not count".to_owned());
        }
        losses
    }

    fn losses(&self, is_included: impl Fn(&Risk) -> bool) -> Vec<String> {
        let tally = |cause| -> Tally {
            let risks = self.risks.iter().filter(|risk| risk.cause == cause && is_included(risk));
            risks.map(|risk| (&risk.queue, risk.messages)).collect()
        };

        let transient = tally(Cause::Transient).describe("transient message");
        let delayed = tally(Cause::Delayed).describe("delayed message");
        let due =
            |messages| format!("up to {messages}, if they come due while their target is down");
        transient.into_iter().chain(delayed.map(due)).collect()
    }

    /// The ways to lose none of [`Self::losses_to_accept`].
    pub(super) fn ways_out(&self) -> Vec<&'static str> {
        let mut ways = Vec::new();
        if self.needs_consent_to(Cause::Transient) {
            ways.push(KEEP_TRANSIENT);
        }
        if self.needs_consent_to(Cause::Delayed) {
            ways.push(
                "make each delay queue a quorum queue with `dead-letter-strategy: at-least-once` \
                 and `overflow: reject-publish`, and its exchange and target durable",
            );
        }
        if self.expiring.is_some() {
            ways.push("drain the queues that have `expires`, or move their messages");
        }
        if self.needs_consent_to_unknown {
            ways.push("run this as a user who can exec into the brokers");
        }
        ways
    }

    /// How to waive [`Self::losses_to_accept`] in the profile, if any of them can be.
    pub(super) fn waiver(&self) -> Option<String> {
        let risks = self.risks.iter().filter(|risk| risk.needs_consent);
        waiver(risks.map(|risk| &risk.queue))
    }
}
