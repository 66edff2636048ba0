//! Whether it's safe to stop a broker right now, for example to drain its node.

use std::fmt;

use crate::rabbitmq::pod_of;
use crate::rabbitmq::queues::{ClusterQueues, Queue, QueueName, QueueType};
use crate::text::numbers::format_number;

/// `Display` prints the answer with its reason.
pub(crate) enum StopSafety {
    Unknown,
    NotRunning,
    /// Only these classic queues are unavailable until the broker is back.
    Safe(AffectedQueues),
    OnlyBroker,
    ClusterNeedsIt,
    /// This other pod is being deleted, although its broker is still running.
    AnotherIsStopping(String),
    /// These quorum queues and streams would lose their majority. `may_recover` is false if one of
    /// them was declared with too few members to ever do without the broker.
    QueuesNeedIt {
        queues: AffectedQueues,
        may_recover: bool,
    },
}

/// A queue count, with the names of only the first few.
#[derive(Default)]
pub(crate) struct AffectedQueues {
    count: usize,
    names: Vec<QueueName>,
}

impl StopSafety {
    /// `cluster` is a report of the impaired queues.
    pub(crate) fn of(pod: &str, cluster: Option<&ClusterQueues>, uses_khepri: bool) -> Self {
        let Some(cluster) = cluster.filter(|cluster| cluster.silent.is_empty()) else {
            return Self::Unknown;
        };
        let Some(dependents) = &cluster.dependents else { return Self::Unknown };

        let has_pod = |brokers: &[String]| brokers.iter().any(|broker| pod_of(broker) == pod);
        if !has_pod(&cluster.brokers) {
            return Self::Unknown;
        }
        if !has_pod(&cluster.running) {
            return Self::NotRunning;
        }

        // On Mnesia, most charts pause a minority. Two brokers can't afford that setting.
        let members = cluster.brokers.len();
        if members == 1 {
            return Self::OnlyBroker;
        }
        if (uses_khepri || members > 2) && 2 * (cluster.running.len() - 1) <= members {
            return Self::ClusterNeedsIt;
        }

        let depending = |is_classic| {
            let mut all = dependents.iter();
            all.find(|it| pod_of(&it.broker) == pod && it.is_classic == is_classic).map_or_else(
                AffectedQueues::default,
                |it| AffectedQueues { count: it.count, names: it.names.clone() },
            )
        };
        let mut queues = depending(false);
        let (small, short): (Vec<&Queue>, Vec<&Queue>) = cluster
            .queues
            .iter()
            .filter(|queue| queue.kind != QueueType::Classic && has_pod(&queue.online))
            .filter(|queue| !queue.has_majority_without(pod))
            .partition(|queue| queue.members.len() < 3);

        // The small ones are already among the dependents. Unlike the rest, they're missing a
        // member.
        let may_recover = small.len() >= queues.count;
        queues.count += short.len();
        queues.names.extend(short.into_iter().map(Queue::id));

        match queues.count {
            0 => Self::Safe(depending(true)),
            _ => Self::QueuesNeedIt { queues, may_recover },
        }
    }

    pub(crate) fn is_safe(&self) -> Option<bool> {
        match self {
            Self::Unknown => None,
            Self::NotRunning | Self::Safe(_) => Some(true),
            Self::OnlyBroker
            | Self::ClusterNeedsIt
            | Self::AnotherIsStopping(_)
            | Self::QueuesNeedIt { .. } => Some(false),
        }
    }

    /// What a stop would cost, or why it costs nothing. `None` if there's nothing to say.
    pub(crate) fn reason(&self) -> Option<String> {
        Some(match self {
            Self::Unknown | Self::Safe(AffectedQueues { count: 0, .. }) => return None,
            Self::NotRunning => "it isn't running".to_owned(),
            Self::Safe(queues @ AffectedQueues { count: 1, .. }) => {
                format!("the classic queue {queues} will be unavailable")
            }
            Self::Safe(queues) => format!("the classic queues {queues} will be unavailable"),
            Self::OnlyBroker => "it's the only broker".to_owned(),
            Self::AnotherIsStopping(other) => format!("{other} is already stopping"),
            Self::ClusterNeedsIt => "the cluster would lose its majority".to_owned(),
            Self::QueuesNeedIt { queues: queues @ AffectedQueues { count: 1, .. }, .. } => {
                format!("{queues} would lose its majority")
            }
            Self::QueuesNeedIt { queues, .. } => format!("{queues} would lose their majority"),
        })
    }
}

impl fmt::Display for StopSafety {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let answer = match self.is_safe() {
            Some(true) => "yes",
            Some(false) => "no",
            None => "unknown",
        };
        match (self, self.reason()) {
            (_, None) => formatter.write_str(answer),
            (Self::Safe(_), Some(reason)) => write!(formatter, "{answer}, but {reason}"),
            (_, Some(reason)) => write!(formatter, "{answer}: {reason}"),
        }
    }
}

impl fmt::Display for AffectedQueues {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> = self.names.iter().take(3).map(ToString::to_string).collect();
        formatter.write_str(&names.join(", "))?;
        match self.count.saturating_sub(names.len()) {
            0 => Ok(()),
            more => write!(formatter, " and {} more", format_number(more)),
        }
    }
}
