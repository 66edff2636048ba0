//! Finds out why queues or their members do not run. The verdict and `doctor` report the result,
//! and `recover` plans from it.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use crate::rabbitmq::pod_of;
use crate::rabbitmq::queues::{ClusterQueues, Queue, QueueState, QueueType};
use crate::system::units::{count, named};
use crate::text::printable::one_line;

/// Why a classic queue, or a member of another queue, does not run on its broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultCause {
    /// The broker runs, but the process has crashed too often or failed to recover.
    ProcessStopped,
    VhostStopped,
    /// The broker runs without the processes that all its quorum queues share.
    RaftStopped,
    /// The broker does not run now, but belongs to the release.
    BrokerDown,
    /// The release has no pod for the broker, or the cluster has forgotten it.
    BrokerLost,
}

impl FaultCause {
    fn describe(self, pods: &str) -> String {
        match self {
            Self::ProcessStopped => format!("crashed or failed to recover on {pods}"),
            Self::VhostStopped => format!("the virtual host is stopped on {pods}"),
            Self::RaftStopped => format!("the Raft system has stopped on {pods}"),
            Self::BrokerDown => format!("broker down: {pods}"),
            Self::BrokerLost => format!("broker lost: {pods}"),
        }
    }
}

/// A queue that lacks a leader or a member.
#[derive(Debug)]
pub struct QueueFault<'a> {
    pub queue: &'a Queue,
    /// The brokers whose member does not run.
    pub absent: Vec<(&'a str, FaultCause)>,
    /// The running brokers on which the queue needs a member to reach its size.
    pub vacant: Vec<&'a str>,
}

impl QueueFault<'_> {
    pub fn runs(&self) -> bool {
        self.queue.state() == QueueState::Running
    }

    /// Returns whether the leader or a member does not run.
    pub fn lacks_member(&self) -> bool {
        !self.runs() || !self.absent.is_empty()
    }

    pub fn has(&self, cause: FaultCause) -> bool {
        self.absent.iter().any(|(_, known)| *known == cause)
    }

    /// Returns whether the queue runs, but was never given all its members, as after brokers were
    /// added.
    pub fn is_too_small(&self) -> bool {
        self.runs() && !self.vacant.is_empty() && self.queue.members.len() < self.queue.size
    }

    /// Returns whether the queue runs with fewer copies of its messages than it should have, and
    /// stays so without a repair. The members on a broker that has just started come up a moment
    /// later.
    pub fn lacks_copies(&self, has_just_started: impl Fn(&str) -> bool) -> bool {
        if self.is_too_small() {
            return true;
        }
        self.runs()
            && self.absent.iter().any(|(broker, cause)| {
                *cause != FaultCause::BrokerDown && !has_just_started(&pod_of(broker))
            })
    }

    /// Returns whether the members on running brokers are enough for the queue to run.
    pub fn can_run(&self) -> bool {
        let gone = self
            .absent
            .iter()
            .filter(|(_, cause)| matches!(cause, FaultCause::BrokerDown | FaultCause::BrokerLost))
            .count();
        self.queue.is_majority(self.queue.voters().saturating_sub(gone))
    }
}

impl Display for QueueFault<'_> {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        let Queue { kind, members, online, size, .. } = self.queue;
        let mut parts = Vec::new();

        if *kind != QueueType::Classic {
            let online = format!("{} of {} members online", online.len(), members.len());
            parts.push(match self.queue.state() {
                QueueState::Leaderless => format!("{online}, but no leader"),
                QueueState::Running if self.absent.is_empty() => {
                    format!("{online}, declared with {size}")
                }
                _ => online,
            });
        }

        let mut pods: BTreeMap<FaultCause, Vec<String>> = BTreeMap::new();
        for (broker, cause) in &self.absent {
            pods.entry(*cause).or_default().push(pod_of(broker));
        }
        parts.extend(pods.iter().map(|(cause, pods)| cause.describe(&pods.join(", "))));

        formatter.write_str(&parts.join("; "))
    }
}

/// Returns the faults of the queues. `pods` are the pods that the release has or should have.
/// Queues with a member on a broker that did not answer are left out, because their state is
/// unknown.
pub fn find<'a>(cluster: &'a ClusterQueues, pods: &[String]) -> Vec<QueueFault<'a>> {
    let known = cluster
        .queues
        .iter()
        .filter(|queue| !queue.members.iter().any(|broker| cluster.silent.contains(broker)));

    known
        .enumerate()
        .map(|(position, queue)| examine(cluster, pods, queue, position))
        .filter(|fault| !fault.runs() || !fault.absent.is_empty() || !fault.vacant.is_empty())
        .collect()
}

/// `position` spreads the new members of many queues over the brokers.
fn examine<'a>(
    cluster: &'a ClusterQueues,
    pods: &[String],
    queue: &'a Queue,
    position: usize,
) -> QueueFault<'a> {
    let absent: Vec<(&str, FaultCause)> = queue
        .members
        .iter()
        .filter(|broker| !queue.online.contains(broker) && !queue.joining.contains(broker))
        .map(|broker| (broker.as_str(), cause(cluster, pods, queue, broker)))
        .collect();
    let lost = absent.iter().filter(|(_, cause)| *cause == FaultCause::BrokerLost).count();
    let needed = queue.size.saturating_sub(queue.members.len() - lost);

    let mut vacant: Vec<&str> = cluster
        .running
        .iter()
        .filter(|broker| !queue.members.contains(broker) && pods.contains(&pod_of(broker)))
        .map(String::as_str)
        .collect();
    let first = position.checked_rem(vacant.len()).unwrap_or(0);
    vacant.rotate_left(first);
    vacant.truncate(needed);

    QueueFault { queue, absent, vacant }
}

fn cause(cluster: &ClusterQueues, pods: &[String], queue: &Queue, broker: &String) -> FaultCause {
    if !cluster.running.contains(broker) {
        let is_expected = cluster.brokers.contains(broker) && pods.contains(&pod_of(broker));
        return if is_expected { FaultCause::BrokerDown } else { FaultCause::BrokerLost };
    }

    let lacks_vhost = cluster
        .stopped_vhosts
        .iter()
        .any(|stopped| stopped.vhost == queue.vhost && stopped.broker == *broker);
    match queue.kind {
        QueueType::Classic if lacks_vhost => FaultCause::VhostStopped,
        QueueType::Quorum if cluster.raft_stopped.contains(broker) => FaultCause::RaftStopped,
        _ => FaultCause::ProcessStopped,
    }
}

/// Returns one line for each state, with the first of its queues.
pub fn describe<'a>(faults: impl IntoIterator<Item = &'a QueueFault<'a>>) -> Vec<String> {
    let mut queues: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for fault in faults {
        queues.entry(fault.to_string()).or_default().push(format!("`{}`", fault.queue));
    }
    queues.iter().map(|(state, queues)| format!("{}: {state}", named(queues))).collect()
}

/// Returns the beginning of a sentence, such as `2 quorum queues and 1 stream have`.
pub fn queues_have(faults: &[&QueueFault<'_>]) -> String {
    let mut subjects = Vec::new();
    for (kind, noun) in [(QueueType::Quorum, "quorum queue"), (QueueType::Stream, "stream")] {
        let queues = faults.iter().filter(|fault| fault.queue.kind == kind).count();
        if queues > 0 {
            subjects.push(count(queues, noun));
        }
    }
    format!("{} {}", subjects.join(" and "), if faults.len() == 1 { "has" } else { "have" })
}

/// Says that these running queues lack members, and which volumes have the only copies of the most
/// endangered one.
pub fn describe_missing_copies(faults: &[&QueueFault<'_>]) -> String {
    let fewest = faults.iter().map(|fault| &fault.queue.online).min_by_key(|online| online.len());
    let pods: Vec<String> = fewest.into_iter().flatten().map(|broker| pod_of(broker)).collect();

    let volumes = if pods.len() == 1 { "volume" } else { "volumes" };
    let loss = format!("messages would be lost with the {volumes} of {}", pods.join(" and "));
    format!("{} too few running members: {loss}", queues_have(faults))
}

/// Returns one line for each virtual host that is stopped on a broker.
pub fn describe_vhosts(cluster: &ClusterQueues) -> impl Iterator<Item = String> {
    cluster.stopped_vhosts.iter().map(|stopped| {
        format!(
            "virtual host `{}` is stopped on {}",
            one_line(&stopped.vhost),
            pod_of(&stopped.broker)
        )
    })
}
