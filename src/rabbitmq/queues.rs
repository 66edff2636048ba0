//! The queues of a cluster: type, state, leader, members and messages.

use std::cmp::Reverse;
use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::broker::{self, Function};
use super::{pod_of, streams};
use crate::kube::target::Target;
use crate::system::process::{CommandOutput, CommandSpec};
use crate::text::{Command, Text, mqctl, printable};

/// Ten thousand quorum queues take a minute to report their counts.
pub(super) const COUNT_LIMIT: Duration = Duration::from_secs(120);

#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Deserialize,
    Serialize,
    Default,
    JsonSchema,
    strum::Display,
)]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "lowercase")]
pub enum QueueType {
    #[default]
    Classic,
    Quorum,
    Stream,
    /// A type provided by a plugin, such as MQTT.
    Other,
}

/// Whether clients can use a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum QueueState {
    Running,
    /// At least half of the members are down.
    Minority,
    /// A majority of the members are running, but haven't elected a leader.
    Leaderless,
    /// The classic queue's process isn't running.
    Down,
}

/// Identifies a queue by its virtual host and name.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema,
)]
pub struct QueueName {
    pub vhost: String,
    pub name: String,
}

impl QueueName {
    /// `VHOST NAME`, safe to print.
    pub(crate) fn title(&self) -> String {
        printable::one_line(&format!("{} {}", self.vhost, self.name))
    }

    /// Returns `mqctl queues VERB` for this queue.
    pub fn command(&self, verb: &str, profile: &str, flags: &[&str]) -> Command {
        let command = mqctl!["queues", verb, profile];
        let vhost = [format!("--vhost={}", self.vhost)];

        // Clients choose the name, so make sure it can't be mistaken for a flag.
        if self.name.starts_with('-') {
            return command.args(vhost).args(flags).args(["--", &self.name]);
        }
        command.args([&self.name]).args(vhost).args(flags)
    }
}

impl Display for QueueName {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        write!(formatter, "`{}`", printable::one_line(&self.name))?;
        if self.vhost != "/" {
            write!(formatter, " in virtual host `{}`", printable::one_line(&self.vhost))?;
        }
        Ok(())
    }
}

/// A queue and its members. Brokers are given by their full names, such as
/// `rabbit@q-0.q-headless.n.svc…`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Queue {
    pub vhost: String,
    /// Invalid UTF-8 bytes appear as private-use characters, which the broker converts back.
    pub name: String,
    #[serde(rename = "type")]
    pub kind: QueueType,
    /// The broker that currently hosts the leader. A leader that lost its majority may not have
    /// noticed yet.
    pub leader: Option<String>,
    /// The brokers that should have a member. A classic queue has one.
    pub members: Vec<String>,
    /// The brokers whose member is running and counts toward the majority.
    pub online: Vec<String>,
    /// The brokers whose member is new and can't vote until it catches up.
    pub joining: Vec<String>,
    /// The number of members that the queue was declared with, or the default.
    #[serde(default)]
    pub size: usize,
    #[serde(default, skip_serializing)]
    pub durable: bool,
    #[serde(default, skip_serializing, rename = "autoDelete")]
    pub auto_delete: bool,
    /// `None` unless counts were requested and the queue responded.
    #[serde(default, skip_serializing)]
    pub counts: Option<QueueCounts>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct QueueCounts {
    /// Messages that are ready for delivery. For a stream, all messages as of a few seconds ago.
    pub ready: u64,
    /// Messages that have been delivered but not yet acknowledged.
    pub unacked: u64,
    /// Messages in a quorum queue that are waiting for a retry, or for their dead-letter target.
    #[serde(default)]
    pub delayed: u64,
    pub consumers: usize,
}

impl QueueCounts {
    /// Every message that would be lost along with the queue.
    pub fn total(self) -> u64 {
        self.ready.saturating_add(self.unacked).saturating_add(self.delayed)
    }
}

impl Queue {
    /// `VHOST NAME`, safe to print.
    pub fn title(&self) -> String {
        self.id().title()
    }

    /// The virtual host and the name, which identify the queue.
    pub fn names(&self) -> [String; 2] {
        [self.vhost.clone(), self.name.clone()]
    }

    pub fn id(&self) -> QueueName {
        QueueName { vhost: self.vhost.clone(), name: self.name.clone() }
    }

    pub fn is_stream(&self) -> bool {
        self.kind == QueueType::Stream
    }

    /// `None` without counts, and for a stream, whose count is not current.
    pub fn messages(&self) -> Option<u64> {
        if self.is_stream() {
            return None;
        }
        self.counts.map(QueueCounts::total)
    }

    pub fn state(&self) -> QueueState {
        match self.kind {
            QueueType::Classic if self.online.is_empty() => QueueState::Down,
            _ if !self.is_majority(self.online.len()) => QueueState::Minority,
            _ if self.leader.is_none() => QueueState::Leaderless,
            _ => QueueState::Running,
        }
    }

    /// Returns whether the queue would keep its majority if the broker in this pod stopped.
    pub fn has_majority_without(&self, pod: &str) -> bool {
        self.is_majority(self.online.iter().filter(|broker| pod_of(broker) != pod).count())
    }

    pub fn is_majority(&self, members: usize) -> bool {
        members * 2 > self.voters()
    }

    /// Returns the number of members that count toward the majority, running or not.
    pub fn voters(&self) -> usize {
        self.members.len().saturating_sub(self.joining.len())
    }
}

impl Display for Queue {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let name = printable::one_line(&self.name);
        if self.vhost == "/" {
            f.write_str(&name)
        } else {
            write!(f, "{name} in {}", printable::one_line(&self.vhost))
        }
    }
}

/// What a recovery compares before and after.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueOverview {
    /// The queues that outlive their clients and survive a restart, as `VHOST NAME`.
    pub queues: Vec<String>,
    /// The subset with more than one member, which can survive losing a volume.
    pub replicated: Vec<String>,
    /// The queues that clients cannot use, as `VHOST NAME`.
    pub leaderless: Vec<String>,
    /// The number of ready messages in all queues that responded.
    pub messages: u64,
}

impl From<ClusterQueues> for QueueOverview {
    fn from(ClusterQueues { queues, .. }: ClusterQueues) -> Self {
        let persistent = queues.iter().filter(|queue| queue.durable && !queue.auto_delete);
        let replicated = persistent.clone().filter(|queue| queue.members.len() > 1);
        let leaderless = queues.iter().filter(|queue| queue.state() != QueueState::Running);
        let counts = queues.iter().filter_map(|queue| queue.counts);

        Self {
            queues: persistent.map(Queue::title).collect(),
            replicated: replicated.map(Queue::title).collect(),
            leaderless: leaderless.map(Queue::title).collect(),
            messages: counts.map(|counts| counts.ready + counts.delayed).sum(),
        }
    }
}

/// A virtual host that is down on a broker that is otherwise serving clients.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct StoppedVhost {
    pub vhost: String,
    pub broker: String,
}

/// A cluster's queues, as reported by one broker after querying the others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterQueues {
    /// The members of the cluster.
    pub brokers: Vec<String>,
    /// The brokers that responded and are serving clients.
    pub running: Vec<String>,
    /// The brokers that seem to be running but didn't respond. Their members don't count as online.
    pub silent: Vec<String>,
    /// The running brokers whose Raft system has stopped. No quorum queue can have a member on
    /// them.
    #[serde(default)]
    pub raft_stopped: Vec<String>,
    pub stopped_vhosts: Vec<StoppedVhost>,
    /// The classic queues, quorum queues and streams, without exclusive queues.
    pub queues: Vec<Queue>,
    /// Only set by [`list`] and [`list_with_counts`].
    #[serde(default, skip_serializing)]
    pub vhosts_with_exclusive_queues: Vec<String>,
    /// The responding broker's version. Only set by [`list`] and [`list_with_counts`].
    #[serde(default, skip_serializing)]
    pub version: String,
    /// Only in a report of the impaired queues. `None` if the broker could not tell.
    #[serde(default, skip_serializing)]
    pub dependents: Option<Vec<Dependents>>,
}

/// The queues that depend on a broker even when all their members are up: either its classic
/// queues, or the quorum queues and streams with fewer than three members.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Dependents {
    pub broker: String,
    pub is_classic: bool,
    pub count: usize,
    /// The first three.
    pub names: Vec<QueueName>,
}

impl ClusterQueues {
    /// Picks the healthiest of several brokers' reports. They respond at slightly different times,
    /// so this filters out queues that a client is in the middle of declaring.
    pub fn mildest<'a>(reports: impl Iterator<Item = &'a Self>) -> Option<&'a Self> {
        reports.max_by_key(|report| {
            (report.brokers.len(), report.running.len(), Reverse(report.queues.len()))
        })
    }

    /// The warning for a plan that gives streams new leaders.
    pub(crate) fn stream_warning(&self) -> Option<Text> {
        let can_elect = |queue: &Queue| queue.is_stream() && queue.members.len() > 1;
        if !self.queues.iter().any(can_elect) {
            return None;
        }
        streams::new_leader_warning(&self.version)
    }

    /// Returns the queues if the brokers in all these pods responded.
    ///
    /// # Errors
    /// Identifies the first broker that didn't.
    pub fn require_responses_from(self, pods: &[String]) -> Result<Self, String> {
        let running: Vec<String> = self.running.iter().map(|broker| pod_of(broker)).collect();
        let silent = self.silent.iter().map(|broker| pod_of(broker));
        let missing = pods.iter().filter(|pod| !running.contains(pod)).cloned();

        let unresponsive = silent.chain(missing).next();
        match unresponsive {
            Some(pod) => Err(format!("`{pod}` did not respond to the other brokers")),
            None => Ok(self),
        }
    }
}

/// Asks the broker in this pod for all queues in its cluster.
pub fn list(target: &Target, pod: &str) -> CommandSpec {
    Function::ListQueues.with::<ClusterQueues>(json!({"withCounts": false})).on(target, pod)
}

/// Also asks each queue for its counts.
pub fn list_with_counts(target: &Target, pod: &str) -> CommandSpec {
    Function::ListQueues
        .with::<ClusterQueues>(json!({"withCounts": true}))
        .within(COUNT_LIMIT)
        .on(target, pod)
}

/// Parses the response to [`list`] or [`list_with_counts`].
///
/// # Errors
/// The reason why the broker didn't report its queues.
pub fn read(reply: &CommandOutput) -> Result<ClusterQueues, String> {
    broker::read(reply)
}
