//! The queues on the page of `status`: how many are in each state, and the largest ones. Pure.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::doctor::snapshot::USUAL_START;
use crate::recovery::queue_faults;
use crate::tools::rabbitmq::queue_report::{LARGEST, QueueSize};
use crate::tools::rabbitmq::queues::{ClusterQueues, Queue, QueueState};
use crate::tools::rabbitmq::{BrokerStatus, pod_of};
use crate::tools::verdict::FailedRead;

pub(crate) struct Queues {
    /// `None` if no broker has reported the queues.
    pub(super) total: Option<u64>,
    /// The number of queues in each state that occurs. `None` if the states are unknown.
    pub(super) states: Option<BTreeMap<QueueState, u64>>,
    pub(super) largest: Vec<QueueSize>,
    /// The queues that run with too few copies of their messages, if there are any.
    pub(super) missing_copies: Option<MissingCopies>,
    /// Why the states are unknown although a broker has tried to read them.
    pub(super) failed: Option<FailedRead>,
}

pub(super) struct MissingCopies {
    pub(super) message: String,
    /// The queues and their members, one line for each state.
    pub(super) details: Vec<String>,
}

impl MissingCopies {
    fn find(impaired: &ClusterQueues, answers: &[Result<BrokerStatus, String>], pods: &[String]) -> Option<Self> {
        let has_just_started = |pod: &str| {
            let answer = answers.iter().flatten().find(|answer| pod_of(&answer.node) == pod);
            answer.and_then(|answer| answer.uptime).is_some_and(|seconds| seconds < USUAL_START.unsigned_abs())
        };
        let faults = queue_faults::find(impaired, pods);
        let faults: Vec<_> = faults.iter().filter(|fault| fault.lacks_copies(has_just_started)).collect();
        faults.first()?;

        Some(Self { message: queue_faults::describe_missing_copies(&faults), details: queue_faults::describe(faults) })
    }
}

impl Queues {
    /// `pods` are the pods that the release has or should have.
    pub(super) fn from_answers(answers: &[Result<BrokerStatus, String>], pods: &[String]) -> Self {
        let running = || answers.iter().flatten().filter(|answer| answer.running == Some(true));
        let mut largest: Vec<QueueSize> = running().filter_map(|answer| answer.largest.clone()).flatten().collect();
        largest.sort_by_key(|queue| Reverse(queue.messages));
        largest.truncate(LARGEST);
        let total = running().filter_map(|answer| answer.queues).max();
        let mut queues = Self { total, states: None, largest, missing_copies: None, failed: None };
        let Some(report) = running().find_map(|answer| answer.queue_report.as_ref()) else { return queues };
        match (report.total, &report.impaired) {
            (Some(total), Some(impaired)) if impaired.silent.is_empty() => {
                queues.total = Some(total);
                queues.states = Some(count(total, impaired.queues.iter().map(Queue::state)));
                queues.missing_copies = MissingCopies::find(impaired, answers, pods);
            }
            _ => {
                queues.failed = Some(FailedRead::new("the states of the queues", "not every broker has reported them"));
            }
        }
        queues
    }

    /// Returns whether a queue certainly does not serve clients.
    pub(super) fn has_fault(&self) -> bool {
        self.states.iter().flatten().any(|(state, _)| *state != QueueState::Running)
    }

    /// Returns a text such as `35 running` or `35: 33 running, 2 without a majority`.
    pub(super) fn describe(&self) -> Option<String> {
        let parts: Vec<String> =
            self.states.iter().flatten().map(|(state, n)| format!("{n} {}", word(*state))).collect();
        Some(match parts.as_slice() {
            [] => self.total?.to_string(),
            [only] => only.clone(),
            _ => format!("{}: {}", self.total?, parts.join(", ")),
        })
    }

    /// Returns a text such as `orders 900, bills in shop 12`, or `None` if no queue has a message.
    pub(super) fn describe_largest(&self) -> Option<String> {
        let one = |QueueSize { vhost, name, messages }: &QueueSize| match vhost.as_str() {
            "/" => format!("{name} {messages}"),
            _ => format!("{name} in {vhost} {messages}"),
        };
        (!self.largest.is_empty()).then(|| self.largest.iter().map(one).collect::<Vec<_>>().join(", "))
    }
}

/// Counts the states of the impaired queues. All other queues run.
fn count(total: u64, impaired: impl Iterator<Item = QueueState>) -> BTreeMap<QueueState, u64> {
    let mut states = BTreeMap::new();
    for state in impaired.filter(|state| *state != QueueState::Running) {
        *states.entry(state).or_default() += 1;
    }
    let running = total.saturating_sub(states.values().sum());
    states.extend((running > 0).then_some((QueueState::Running, running)));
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
