//! The messages that a rebuild loses, by queue.

use std::cmp::Reverse;
use std::fmt::Display;

use schemars::JsonSchema;
use serde::Serialize;

use crate::rabbitmq::inventory::ClusterInventory;
use crate::rabbitmq::queues::Queue;
use crate::text::plurals::count;
use crate::ui::page::Page;

/// Queues beyond this are counted but not listed. The JSON output includes all of them.
const LISTED: usize = 20;

/// The messages that were in the cluster when the plan was made.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LostMessages {
    /// The durable queues that aren't known to be empty, largest first. `None` if no broker listed
    /// its queues.
    queues: Option<Vec<QueueLoss>>,
    in_temporary_queues: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
struct QueueLoss {
    /// The queue name, plus the virtual host if it isn't `/`.
    queue: String,
    /// Ready and unacknowledged messages. `None` for a stream, or if the queue didn't respond.
    messages: Option<u64>,
    stream: bool,
}

impl LostMessages {
    pub(crate) fn of(inventory: &ClusterInventory) -> Self {
        let mut queues: Vec<QueueLoss> = inventory.queues.iter().map(QueueLoss::of).collect();
        queues.retain(|loss| loss.messages != Some(0));
        queues.sort_by_cached_key(|loss| (Reverse(loss.messages), loss.queue.clone()));

        Self { queues: Some(queues), in_temporary_queues: Some(inventory.transient_messages) }
    }

    /// The total, and one line for each queue.
    pub(crate) fn page(&self) -> Page {
        let Some(queues) = &self.queues else {
            return Page::from("All messages will be lost (no broker was able to count them)");
        };
        let temporary = self.in_temporary_queues.unwrap_or(0);
        let durable: u64 = queues.iter().filter_map(|loss| loss.messages).sum();
        let total = count(temporary + durable, "message");

        let mut page = Page::new();
        page.line(match queues.iter().filter(|loss| loss.messages.is_none()).count() {
            0 => format!("{total} will be lost, plus any that are published from now on"),
            unknown if temporary + durable == 0 => {
                format!("An unknown number of messages in {} will be lost", count(unknown, "queue"))
            }
            unknown => {
                format!(
                    "{total} will be lost, plus an unknown number in {}",
                    count(unknown, "queue")
                )
            }
        });

        for QueueLoss { queue, messages, stream } in queues.iter().take(LISTED) {
            match messages {
                Some(messages) => page.fact(column(messages), queue),
                None if *stream => page.fact(column("unknown"), format!("{queue} (stream)")),
                None => page.fact(column("unknown"), format!("{queue} (not responding)")),
            }
        }
        if queues.len() > LISTED {
            let rest = count(queues.len() - LISTED, "queue");
            page.fact(column(""), format!("{rest} not shown; use -o json to see them all"));
        }
        if temporary > 0 {
            page.fact(column(temporary), "in temporary queues");
        }
        page
    }
}

impl QueueLoss {
    fn of(queue: &Queue) -> Self {
        Self { queue: queue.to_string(), messages: queue.messages(), stream: queue.is_stream() }
    }
}

/// Right-aligns a message count.
fn column(messages: impl Display) -> String {
    format!("{messages:>10}  ")
}
