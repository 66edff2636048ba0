//! The queue summary in `status`: how many are in each state, and which are the largest.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::{TYPICAL_START_TIME, queue_faults};
use crate::live::failed_read::{FailedRead, Read};
use crate::rabbitmq::queue_report::{LARGEST, QueueSize};
use crate::rabbitmq::queues::{ClusterQueues, Queue, QueueState};
use crate::rabbitmq::{BrokerStatus, pod_of};

pub(crate) struct QueueSummary {
    /// `None` if no broker reported the queues.
    pub(crate) total: Option<u64>,
    /// The number of queues per state, or `None` if the states are unknown.
    pub(crate) states: Option<BTreeMap<QueueState, u64>>,
    pub(crate) largest: Vec<QueueSize>,
    /// The under-replicated queues, if any.
    pub(crate) missing_copies: Option<MissingCopies>,
    /// Why the states are unknown even though a broker tried to read them.
    pub(crate) failed: Option<FailedRead>,
}

pub(crate) struct MissingCopies {
    pub(crate) message: String,
    /// The queues and their members, one line per state.
    pub(crate) details: Vec<String>,
}

impl QueueSummary {
    /// `pods` are the pods that the release has or should have.
    pub(crate) fn from_answers(answers: &[Result<BrokerStatus, String>], pods: &[String]) -> Self {
        let running: Vec<&BrokerStatus> =
            answers.iter().flatten().filter(|answer| answer.running == Some(true)).collect();

        let mut largest: Vec<QueueSize> =
            running.iter().filter_map(|answer| answer.largest.clone()).flatten().collect();
        largest.sort_by_key(|queue| Reverse(queue.messages));
        largest.truncate(LARGEST);

        let total = running.iter().filter_map(|answer| answer.queues).max();
        let mut queues = Self { total, states: None, largest, missing_copies: None, failed: None };

        let Some(report) = running.iter().find_map(|answer| answer.queue_report.as_ref()) else {
            return queues;
        };
        match (report.total, &report.impaired) {
            (Some(total), Some(impaired)) if impaired.silent.is_empty() => {
                queues.total = Some(total);
                queues.states = Some(count_states(total, &impaired.queues));
                queues.missing_copies = MissingCopies::find(impaired, answers, pods);
            }
            _ => {
                let reason = "some brokers didn't report them";
                queues.failed =
                    Some(FailedRead::new(Read::Other("the queue states".to_owned()), reason));
            }
        }
        queues
    }

    /// A summary such as `35 running` or `35: 33 running, 2 without a majority`.
    pub(crate) fn describe(&self) -> Option<String> {
        let states = self.states.iter().flatten();
        let parts: Vec<String> =
            states.map(|(state, number)| format!("{number} {}", word(*state))).collect();

        Some(match parts.as_slice() {
            [] => self.total?.to_string(),
            [only] => only.clone(),
            _ => format!("{}: {}", self.total?, parts.join(", ")),
        })
    }

    /// A summary such as `orders 900, bills in shop 12`, or `None` if all queues are empty.
    pub(crate) fn describe_largest(&self) -> Option<String> {
        if self.largest.is_empty() {
            return None;
        }

        let mut parts = Vec::new();
        for QueueSize { vhost, name, messages } in &self.largest {
            parts.push(match vhost.as_str() {
                "/" => format!("{name} {messages}"),
                _ => format!("{name} in {vhost} {messages}"),
            });
        }
        Some(parts.join(", "))
    }
}

impl MissingCopies {
    fn find(
        impaired: &ClusterQueues,
        answers: &[Result<BrokerStatus, String>],
        pods: &[String],
    ) -> Option<Self> {
        let has_just_started = |pod: &str| {
            let answer = answers.iter().flatten().find(|answer| pod_of(&answer.node) == pod);
            let uptime = answer.and_then(|answer| answer.uptime);
            uptime.is_some_and(|seconds| seconds < TYPICAL_START_TIME.unsigned_abs())
        };

        let faults = queue_faults::find(impaired, pods);
        let lacking: Vec<_> =
            faults.iter().filter(|fault| fault.is_under_replicated(has_just_started)).collect();
        if lacking.is_empty() {
            return None;
        }

        Some(Self {
            message: queue_faults::describe_missing_copies(&lacking),
            details: queue_faults::describe(lacking),
        })
    }
}

/// Counts queues by state. Any queue that isn't impaired is running.
fn count_states(total: u64, impaired: &[Queue]) -> BTreeMap<QueueState, u64> {
    let mut states = BTreeMap::new();
    for state in impaired.iter().map(Queue::state).filter(|state| *state != QueueState::Running) {
        *states.entry(state).or_default() += 1;
    }

    let running = total.saturating_sub(states.values().sum());
    if running > 0 {
        states.insert(QueueState::Running, running);
    }
    states
}

fn word(state: QueueState) -> &'static str {
    match state {
        QueueState::Running => "running",
        QueueState::Minority => "without a majority",
        QueueState::Leaderless => "without a leader",
        QueueState::Down => "down",
    }
}
