//! The queues that dead-letter at most once, and so can drop messages when a broker stops.

use std::time::Duration;

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::broker::{Call, Function};
use super::queues::QueueName;
use crate::error::code::ErrorCode;
use crate::text::numbers::format_number;
use crate::text::plurals::count;
use crate::text::{Text, mqctl, text};

/// The warning lists up to this many queues and counts the rest.
const MAX_LISTED: usize = 10;

#[derive(Debug, Deserialize)]
pub(crate) struct QueuesAtRisk {
    total: usize,
    /// The fullest ones.
    queues: Vec<QueueAtRisk>,
}

#[derive(Debug, Deserialize)]
struct QueueAtRisk {
    #[serde(flatten)]
    id: QueueName,
    /// `None` if the queue wasn't counted in time.
    messages: Option<u64>,
}

/// What stands between a queue and at-least-once dead-lettering.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct AtMostOnce {
    /// The queue was declared with the strategy `at-most-once`, which no policy overrides.
    pub has_strategy_argument: bool,
    /// The priority of the policy that applies to the queue, if any.
    pub policy_priority: Option<i64>,
    pub policy_definition: Map<String, Value>,
}

/// Asks one broker about all queues in its cluster.
pub(crate) fn at_risk() -> Call<QueuesAtRisk> {
    Function::ListDeadLetterRisks.with(json!({"limit": MAX_LISTED})).within(Duration::from_secs(15))
}

impl QueuesAtRisk {
    /// The warning for a plan that stops a broker.
    pub(crate) fn warning(&self) -> Option<Text> {
        if self.total == 0 {
            return None;
        }

        let mut names = Vec::new();
        for QueueAtRisk { id, messages } in self.queues.iter().take(MAX_LISTED) {
            names.push(match messages {
                Some(messages) => format!("{id} ({})", count(*messages, "message")),
                None => id.to_string(),
            });
        }
        if self.total > names.len() {
            names.push(format!("and {} more", format_number(self.total - names.len())));
        }

        Some(text![
            "delayed and dead-lettered messages can be lost if they expire or are rejected while \
             a broker stops or starts. These queues dead-letter at most once: ",
            names.join(", "),
            ". To prevent that, see: ",
            mqctl!["explain", ErrorCode::AtMostOnce].offline(),
        ])
    }
}
