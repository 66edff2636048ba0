//! The messages that a rebuild loses, by queue. Pure.

use std::cmp::Reverse;

use serde::Serialize;

use crate::tools::rabbitmq::inventory::ClusterInventory;
use crate::tools::rabbitmq::queues::Queue;
use crate::tools::units::{show_messages, show_queues};

/// More queues than this are counted, not listed. The JSON output contains all of them.
const LISTED: usize = 20;

/// The messages that were in the cluster when the plan was made.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LostMessages {
    /// The durable queues that are not known to be empty, the largest first. `None` if no broker listed its queues.
    queues: Option<Vec<QueueLoss>>,
    in_temporary_queues: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct QueueLoss {
    /// The virtual host and the name.
    queue: String,
    /// Ready and unacknowledged messages. `None` for a stream, and if the queue did not answer.
    messages: Option<u64>,
    stream: bool,
}

impl QueueLoss {
    fn of(queue: &Queue) -> Self {
        Self { queue: queue.title(), messages: queue.messages(), stream: queue.is_stream() }
    }

    fn line(&self) -> String {
        match self.messages {
            Some(messages) => format!("{messages:>10}  {}", self.queue),
            None if self.stream => format!("{:>10}  {} (a stream)", "unknown", self.queue),
            None => format!("{:>10}  {} (the queue did not answer)", "unknown", self.queue),
        }
    }
}

impl LostMessages {
    pub(super) fn of(inventory: &ClusterInventory) -> Self {
        let all = inventory.queues.iter().map(QueueLoss::of);
        let mut queues: Vec<QueueLoss> = all.filter(|loss| loss.messages != Some(0)).collect();
        queues.sort_by_cached_key(|loss| (Reverse(loss.messages), loss.queue.clone()));
        Self { queues: Some(queues), in_temporary_queues: Some(inventory.transient_messages) }
    }

    /// Returns the total, and one line for each queue.
    pub(crate) fn lines(&self) -> Vec<String> {
        let Some(queues) = &self.queues else {
            return vec![
                "all messages will be lost; their number is unknown, because no broker counted them".to_owned(),
            ];
        };
        let temporary = self.in_temporary_queues.unwrap_or(0);
        let total = show_messages(temporary + queues.iter().filter_map(|loss| loss.messages).sum::<u64>());
        let mut lines = vec![match queues.iter().filter(|loss| loss.messages.is_none()).count() {
            0 => format!("{total} will be lost, and all that clients publish from now on"),
            unknown => format!("{total} will be lost, and an unknown number in {}", show_queues(unknown)),
        }];
        lines.extend(queues.iter().take(LISTED).map(QueueLoss::line));
        if queues.len() > LISTED {
            lines.push(format!("{:>10}  {} more; -o json lists all", "", show_queues(queues.len() - LISTED)));
        }
        lines.extend((temporary > 0).then(|| format!("{temporary:>10}  in temporary queues")));
        lines
    }
}
