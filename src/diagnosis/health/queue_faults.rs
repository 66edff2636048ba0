//! Determines why queues or their members are down. The result feeds the health verdict, `doctor`
//! and the `recover` plan.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use crate::rabbitmq::pod_of;
use crate::rabbitmq::queues::{ClusterQueues, Queue, QueueState, QueueType};
use crate::text::plurals::{count, named};
use crate::text::printable::one_line;

/// Why a classic queue, or a member of a replicated queue, isn't running on its broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultCause {
    /// The broker is running, but the process crashed too often or failed to recover.
    ProcessStopped,
    VhostStopped,
    /// The broker is running without the processes that all its quorum queues share.
    RaftStopped,
    /// The broker is down but still belongs to the release.
    BrokerDown,
    /// The release has no pod for the broker, or the cluster has forgotten it.
    BrokerLost,
}

impl FaultCause {
    fn describe(self, pods: &str) -> String {
        match self {
            Self::ProcessStopped => format!("crashed or failed to recover on {pods}"),
            Self::VhostStopped => format!("the virtual host is stopped on {pods}"),
            Self::RaftStopped => format!("the Raft system is stopped on {pods}"),
            Self::BrokerDown => format!("broker down: {pods}"),
            Self::BrokerLost => format!("broker lost: {pods}"),
        }
    }
}

/// A queue that's missing a leader or a member.
#[derive(Debug)]
pub struct QueueFault<'a> {
    pub queue: &'a Queue,
    /// The brokers whose member is down.
    pub absent: Vec<(&'a str, FaultCause)>,
    /// The running brokers that need a new member for the queue to reach its target size.
    pub vacant: Vec<&'a str>,
}

impl QueueFault<'_> {
    pub fn runs(&self) -> bool {
        self.queue.state() == QueueState::Running
    }

    /// Returns whether the leader or a member is down.
    pub fn is_missing_member(&self) -> bool {
        !self.runs() || !self.absent.is_empty()
    }

    pub fn has(&self, cause: FaultCause) -> bool {
        self.absent.iter().any(|(_, known)| *known == cause)
    }

    /// Returns whether the queue is running but never got all its members, such as after a
    /// scale-up.
    pub fn is_too_small(&self) -> bool {
        self.runs() && !self.vacant.is_empty() && self.queue.members.len() < self.queue.size
    }

    /// Returns whether the queue is under-replicated and will stay that way without a repair.
    /// Members on a broker that just started don't count, since they take a moment to come up.
    pub fn is_under_replicated(&self, has_just_started: impl Fn(&str) -> bool) -> bool {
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

/// Returns all queue faults. `pods` are the pods that the release has or should have. Queues with a
/// member on an unresponsive broker are skipped, because their state is unknown.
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

/// `position` is used to spread new members evenly across the brokers.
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

/// Returns one line per state, listing the first few queues in it.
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

/// Describes these under-replicated queues, and which volumes hold the only copies of the one most
/// at risk.
pub fn describe_missing_copies(faults: &[&QueueFault<'_>]) -> String {
    let fewest = faults.iter().map(|fault| &fault.queue.online).min_by_key(|online| online.len());
    let pods: Vec<String> = fewest.into_iter().flatten().map(|broker| pod_of(broker)).collect();

    let volumes = if pods.len() == 1 { "volume" } else { "volumes" };
    let loss = format!("losing the {volumes} of {} would lose messages", pods.join(" and "));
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
