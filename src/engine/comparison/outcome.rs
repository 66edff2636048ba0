//! The result of the comparison, in text and JSON.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use schemars::JsonSchema;
use serde::Serialize;

use super::reading::Reading;
use crate::engine::backlog::{PlannedLosses, Tally};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::live::journal::SavedData;
use crate::rabbitmq::queues::QueueName;
use crate::text::mqctl;
use crate::text::numbers::format_number;
use crate::text::plurals::{count, named};
use crate::text::printable::one_line;

/// The error lists at most this many losses. The JSON report includes all of them.
const LISTED: usize = 20;

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is independent of the others")]
pub(crate) struct Comparison {
    /// The number of volumes that were compared. `None` if they could not be read.
    pub(super) volumes: Option<u64>,
    pub(super) queues: Option<u64>,
    /// The messages that are still there, or otherwise accounted for.
    pub(super) messages: u64,
    pub(super) missing: Vec<Missing>,
    /// Queues that may or may not have lost something.
    inconclusive: BTreeMap<InconclusiveReason, Vec<QueueName>>,
    /// One sentence per failed read, or other reason for doubt.
    pub(super) unread: Vec<String>,
    /// Whether no broker was running before the change, or after it.
    pub(super) were_brokers_down: bool,
    /// Whether only the journal says that some of the missing data ever existed.
    relies_on_journal: bool,
    /// Whether the journal's baseline was left by `stop` or `delete`.
    follows_shutdown: bool,
    /// Whether any queue has fewer messages, even for a good reason.
    pub(super) has_shrunk: bool,
    pub(super) postponed: Option<SavedData>,
    pub(super) planned: PlannedLosses,
    /// The delayed messages that were lost as planned, by the queue that they didn't reach.
    pub(super) undelivered: Tally,
    /// Whether a step said that it deletes or moves data, which the comparison leaves out.
    pub(super) has_announced_losses: bool,
}

/// How much data was compared before and after a change. A count is `None` if it couldn't be read.
#[derive(Serialize, JsonSchema)]
pub(crate) struct DataCheck<'a> {
    volumes: Option<u64>,
    /// Excludes the queues in `inconclusive`.
    queues: Option<u64>,
    messages: u64,
    missing: &'a [Missing],
    /// The transient and delayed messages that stopping the brokers cost, as the plan predicted.
    #[serde(rename = "lostAsPlanned")]
    lost_as_planned: Vec<PlannedLoss<'a>>,
    inconclusive: Vec<InconclusiveQueue<'a>>,
    warnings: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
struct PlannedLoss<'a> {
    /// The queue that held the messages, or that they were delayed for.
    #[serde(flatten)]
    queue: &'a QueueName,
    messages: u64,
}

#[derive(Serialize, JsonSchema)]
struct InconclusiveQueue<'a> {
    #[serde(flatten)]
    queue: &'a QueueName,
    reason: InconclusiveReason,
}

/// A loss that the plan did not announce.
#[derive(Serialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub(super) enum Missing {
    Volume {
        name: String,
        status: VolumeStatus,
    },
    Vhost {
        name: String,
    },
    Queue {
        #[serde(flatten)]
        queue: QueueName,
        messages: Option<u64>,
    },
    Messages {
        #[serde(flatten)]
        queue: QueueName,
        before: u64,
        after: u64,
    },
}

#[derive(Clone, Copy, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) enum VolumeStatus {
    Deleted,
    Replaced,
    Terminating,
}

/// Why the comparison of a queue is inconclusive.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) enum InconclusiveReason {
    UnresponsiveBefore,
    UnresponsiveAfter,
    #[serde(rename = "probablyDeletedByClient")]
    DeletedByClient,
    #[serde(rename = "probablyDeletedItself")]
    DeletedItself,
    #[serde(rename = "possiblyConsumed")]
    Consumed,
    #[serde(rename = "possiblyExpired")]
    Expired,
    #[serde(rename = "possiblyDeadLettered")]
    Forwarded,
    #[serde(rename = "possiblyUndelivered")]
    Undelivered,
    #[serde(rename = "possiblyOverflowed")]
    Overflowed,
    #[serde(rename = "usedSinceShutdown")]
    Unwatched,
    MissedRestart,
}

impl Comparison {
    pub(super) fn mark_inconclusive(&mut self, reason: InconclusiveReason, queue: &QueueName) {
        self.inconclusive.entry(reason).or_default().push(queue.clone());
    }

    /// Adds what the comparison with the journal's baseline found.
    pub(super) fn add_earlier(&mut self, earlier: Self, reading: &Reading) {
        self.follows_shutdown = reading.is_from_shutdown;
        self.has_shrunk |= earlier.has_shrunk;
        self.volumes = self.volumes.max(earlier.volumes);
        self.queues = self.queues.max(earlier.queues);
        self.messages = self.messages.max(earlier.messages);

        for missing in earlier.missing {
            if !self.missing.iter().any(|known| known.is_about_same(&missing)) {
                self.missing.push(missing);
                self.relies_on_journal = true;
            }
        }
        for (reason, queues) in earlier.inconclusive {
            for queue in &queues {
                let is_lost = self
                    .missing
                    .iter()
                    .any(|it| matches!(it, Missing::Messages { queue: lost, .. } if lost == queue));
                if !is_lost && !self.inconclusive.values().any(|known| known.contains(queue)) {
                    self.mark_inconclusive(reason, queue);
                }
            }
        }

        for warning in earlier.unread {
            if !self.unread.contains(&warning) {
                self.unread.push(warning);
            }
        }
        if reading.omitted > 0 {
            let queues = count(reading.omitted, "queue");
            let event = if self.follows_shutdown { "shutdown" } else { "interruption" };
            self.unread
                .push(format!("the journal has no counts for {queues} from before the {event}"));
        }
    }

    /// The baseline that can't be checked until the brokers are back.
    pub(crate) fn postponed(&self) -> Option<&SavedData> {
        self.postponed.as_ref()
    }

    /// Whether a later run would have nothing to add. A loss is reported only once.
    pub(crate) fn is_conclusive(&self) -> bool {
        self.has_losses() || (self.queues.is_some() && !self.has_unresponsive_queues())
    }

    fn checked_queues(&self) -> Option<u64> {
        Some(self.queues?.saturating_sub(self.inconclusive.values().flatten().count() as u64))
    }

    pub(crate) fn has_losses(&self) -> bool {
        !self.missing.is_empty()
    }

    /// Whether an apparent loss could be due to a broker that has just booted. It needs a moment to
    /// load its definitions and replay its queues' logs.
    pub(super) fn may_be_lagging(&self) -> bool {
        let has_lost_volume =
            self.missing.iter().any(|missing| matches!(missing, Missing::Volume { .. }));
        self.has_losses() && !has_lost_volume
    }

    pub(super) fn has_unresponsive_queues(&self) -> bool {
        self.inconclusive.contains_key(&InconclusiveReason::UnresponsiveAfter)
    }

    /// The result line if nothing was lost, and every durable queue was accounted for.
    pub(super) fn summary(&self) -> Option<String> {
        if self.last_line().is_some() || !self.warnings().is_empty() {
            return None;
        }

        let result = if self.follows_shutdown && self.messages > 0 && !self.has_shrunk {
            "All persistent messages are back"
        } else if self.has_announced_losses {
            "No unexpected loss"
        } else {
            "No loss"
        };
        Some(format!("{result}: checked {}", self.checked()?))
    }

    /// What was lost as planned, and what couldn't be accounted for. `None` if there's neither.
    pub(crate) fn last_line(&self) -> Option<String> {
        let delayed = self.undelivered.describe_bound_for("delayed message");
        let lost = self.planned.transient.describe("transient message").into_iter().chain(delayed);

        let queues: Vec<String> =
            self.inconclusive.values().flatten().map(ToString::to_string).collect();
        let mut unknown = Vec::new();
        if !queues.is_empty() {
            unknown.push(format!("{} ({})", count(queues.len(), "durable queue"), named(&queues)));
        }
        unknown.extend(self.planned.in_flight.describe("unacknowledged transient message"));
        if self.planned.has_uncounted {
            unknown.push("transient messages, which could not be counted".to_owned());
        }

        let parts = [("Lost as planned", lost.collect()), ("Not accounted for", unknown)];
        let parts = parts.into_iter().filter(|(_, items)| !items.is_empty());
        let sentences: Vec<String> =
            parts.map(|(label, items)| format!("{label}: {}.", items.join("; "))).collect();
        (!sentences.is_empty()).then(|| sentences.join(" "))
    }

    /// What was compared. `None` if no queue was.
    fn checked(&self) -> Option<String> {
        let queues = match (self.checked_queues()?, self.queues?) {
            (0, _) => return None,
            (checked, all) if checked == all => count(all, "durable queue"),
            (checked, all) => {
                format!("{} of {}", format_number(checked), count(all, "durable queue"))
            }
        };

        let if_any = |number: u64, noun| (number > 0).then(|| count(number, noun));
        Some(
            match (if_any(self.volumes.unwrap_or(0), "volume"), if_any(self.messages, "message")) {
                (Some(volumes), Some(messages)) => format!("{volumes}, {queues} and {messages}"),
                (Some(volumes), None) => format!("{volumes} and {queues}"),
                (None, Some(messages)) => format!("{queues} and {messages}"),
                (None, None) => queues,
            },
        )
    }

    /// Takes the place of a summary that can't be given.
    pub(super) fn remark(&self) -> Option<String> {
        if let Some(checked) = self.checked() {
            return Some(format!("Checked {checked}"));
        }

        let volumes = count(self.volumes.filter(|volumes| *volumes > 0)?, "volume");
        if self.postponed().is_some_and(SavedData::has_counts) {
            return Some(format!(
                "Checked {volumes}; will compare messages when the brokers start"
            ));
        }
        if self.follows_shutdown && self.queues == Some(0) {
            return Some(format!("Checked {volumes}; there were no durable queues to compare"));
        }

        // If the brokers were up, either no message was at risk, or a warning says what failed.
        self.were_brokers_down.then(|| {
            format!("Checked {volumes}; didn't compare messages because the brokers were down")
        })
    }

    /// Says what could not be compared.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let inconclusive = self.inconclusive.iter().map(|(reason, queues)| {
            let names: Vec<String> = queues.iter().map(ToString::to_string).collect();
            let queues = count(queues.len(), "queue");
            let finding = match reason {
                InconclusiveReason::UnresponsiveBefore => {
                    format!("could not count the messages in {queues} before the change")
                }
                InconclusiveReason::UnresponsiveAfter => {
                    format!("could not count the messages in {queues} after the change")
                }
                InconclusiveReason::DeletedByClient => {
                    format!("{queues} disappeared, probably deleted by a client")
                }
                InconclusiveReason::DeletedItself => {
                    format!("{queues} with messages disappeared, probably by `expires` or auto-delete")
                }
                InconclusiveReason::Consumed => {
                    format!("{queues} shrank; a client may have consumed the messages")
                }
                InconclusiveReason::Expired => {
                    format!("{queues} shrank; the messages may have expired")
                }
                InconclusiveReason::Forwarded => {
                    format!("{queues} shrank; the dead letters may have reached their target")
                }
                InconclusiveReason::Undelivered => {
                    format!("could not tell whether all delayed messages from {queues} arrived")
                }
                InconclusiveReason::Overflowed => {
                    format!("{queues} shrank; a length limit may have dropped the messages")
                }
                InconclusiveReason::MissedRestart => format!(
                    "{queues} shrank while mqctl wasn't watching, and after a restart it can't \
                     tell whether clients consumed the messages"
                ),
                InconclusiveReason::Unwatched => {
                    format!("{queues} shrank or disappeared, but the brokers have run since the shutdown")
                }
            };
            format!("{finding}: {}", named(&names))
        });
        self.unread.iter().map(|line| one_line(line)).chain(inconclusive).collect()
    }

    /// The error that lists the losses, if there are any.
    pub(crate) fn failure(&self, profile: &str) -> Option<Failure> {
        if !self.has_losses() {
            return None;
        }

        let period = if self.relies_on_journal && self.follows_shutdown {
            "since the brokers were shut down, according to the journal"
        } else if self.relies_on_journal {
            "since the interrupted change began, according to the journal"
        } else {
            "during the change"
        };
        let mut lines = vec![format!("unexpected data loss {period}")];
        lines.extend(self.missing.iter().take(LISTED).map(ToString::to_string));
        if self.missing.len() > LISTED {
            lines.push(format!("and {} more", format_number(self.missing.len() - LISTED)));
        }

        let failure = Failure::new(ErrorKind::PartialFailure, lines.join("\n  "))
            .code(ErrorCode::DataLost)
            .hint(mqctl!["doctor", profile].comment("looks for the cause"));
        Some(failure)
    }

    pub(crate) fn data_check(&self) -> DataCheck<'_> {
        let inconclusive = self.inconclusive.iter().flat_map(|(&reason, queues)| {
            queues.iter().map(move |queue| InconclusiveQueue { queue, reason })
        });
        let lost = self.planned.transient.0.iter().chain(&self.undelivered.0);
        DataCheck {
            lost_as_planned: lost
                .map(|(queue, &messages)| PlannedLoss { queue, messages })
                .collect(),
            volumes: self.volumes,
            queues: self.checked_queues(),
            messages: self.messages,
            missing: &self.missing,
            inconclusive: inconclusive.collect(),
            warnings: self.warnings(),
        }
    }
}

impl Missing {
    fn is_about_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Volume { name, .. }, Self::Volume { name: other, .. })
            | (Self::Vhost { name }, Self::Vhost { name: other }) => name == other,
            (Self::Queue { queue, .. }, Self::Queue { queue: other, .. })
            | (Self::Messages { queue, .. }, Self::Messages { queue: other, .. }) => queue == other,
            _ => false,
        }
    }
}

impl Display for Missing {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Volume { name, status } => {
                let status = match status {
                    VolumeStatus::Deleted => "is gone",
                    VolumeStatus::Replaced => "was replaced by a new one",
                    VolumeStatus::Terminating => "will be deleted when its pod stops",
                };
                write!(formatter, "volume `{}` {status}", one_line(name))
            }
            Self::Vhost { name } => write!(formatter, "virtual host `{}` is gone", one_line(name)),
            Self::Queue { queue, messages: Some(messages @ 1..) } => {
                write!(
                    formatter,
                    "queue {queue} is gone, along with {}",
                    count(*messages, "message")
                )
            }
            Self::Queue { queue, .. } => write!(formatter, "queue {queue} is gone"),
            Self::Messages { queue, before, after } => {
                let lost = format_number(before - after);
                write!(formatter, "queue {queue} lost {lost} of {}", count(*before, "message"))
            }
        }
    }
}
