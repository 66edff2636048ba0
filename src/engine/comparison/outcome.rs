//! The result of the comparison, in text and JSON.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use schemars::JsonSchema;
use serde::Serialize;

use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::rabbitmq::queues::QueueName;
use crate::system::units::{count, format_number, named};
use crate::text::mqctl;
use crate::text::printable::one_line;

/// The error lists at most this many losses. The JSON report includes all of them.
const LISTED: usize = 20;

#[derive(Default)]
pub(crate) struct Comparison {
    /// The number of volumes that were compared. `None` if they could not be read.
    pub(super) volumes: Option<u64>,
    pub(super) queues: Option<u64>,
    /// The messages that nothing could have consumed, and that are still there.
    pub(super) messages: u64,
    pub(super) missing: Vec<Missing>,
    /// Queues that may or may not have lost something.
    inconclusive: BTreeMap<InconclusiveReason, Vec<QueueName>>,
    /// One sentence per failed read.
    pub(super) unread: Vec<String>,
    /// `before` or `after`, if no broker was running then.
    pub(super) brokers_down: Option<&'static str>,
}

/// How much data was compared before and after a change. A count is `None` if it couldn't be read.
#[derive(Serialize, JsonSchema)]
pub(crate) struct DataCheck<'a> {
    volumes: Option<u64>,
    queues: Option<u64>,
    messages: u64,
    missing: &'a [Missing],
    inconclusive: Vec<InconclusiveQueue<'a>>,
    warnings: Vec<String>,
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
    #[serde(rename = "possiblyConsumed")]
    Consumed,
    #[serde(rename = "possiblyExpired")]
    Expired,
}

impl Comparison {
    pub(super) fn mark_inconclusive(&mut self, reason: InconclusiveReason, queue: &QueueName) {
        self.inconclusive.entry(reason).or_default().push(queue.clone());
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

    /// The result line when nothing was lost. `None` if there was nothing to compare.
    pub(super) fn summary(&self) -> Option<String> {
        let totals = [
            (self.volumes.unwrap_or(0), "volume"),
            (self.queues.unwrap_or(0), "durable queue"),
            (self.messages, "message"),
        ];
        let present = totals.into_iter().filter(|&(number, _)| number > 0);
        let parts: Vec<String> = present.map(|(number, noun)| count(number, noun)).collect();

        let compared = match parts.split_last()? {
            (only, []) => only.clone(),
            (last, others) => format!("{} and {last}", others.join(", ")),
        };
        let limit = self.brokers_down.map_or_else(String::new, |when| {
            format!(", but no queues (no broker was running {when} the change)")
        });
        Some(format!("No unexpected loss: checked {compared}{limit}"))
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
                InconclusiveReason::Consumed => {
                    format!("{queues} shrank; a client may have consumed the messages")
                }
                InconclusiveReason::Expired => {
                    format!("{queues} shrank; the messages may have expired")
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

        let mut lines = vec!["unexpected data loss during the change".to_owned()];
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
        DataCheck {
            volumes: self.volumes,
            queues: self.queues,
            messages: self.messages,
            missing: &self.missing,
            inconclusive: inconclusive.collect(),
            warnings: self.warnings(),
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
