//! Reads type, state, leader and members of every queue. `rabbitmqctl list_queues` is not enough for that: it shows a
//! quorum queue without a majority as running, and leaves out queues whose process does not answer.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};

use super::{one_line, pod_of, with_all_queues};
use crate::terminal::printable;
use crate::tools::kubectl;
use crate::tools::process::{CommandOutput, CommandSpec};
use crate::tools::target::Target;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum QueueType {
    Classic,
    Quorum,
    Stream,
}

/// Whether clients can use a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum QueueState {
    Running,
    /// Half of the members or more do not run.
    Minority,
    /// A majority of the members runs, but has elected no leader.
    Leaderless,
    /// The process of a classic queue does not run.
    Down,
}

/// A queue and its members. Brokers are given by their full names, such as `rabbit@q-0.q-headless.n.svc…`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct QueueMembers {
    pub vhost: String,
    /// The name, or its base64 if it is not UTF-8.
    pub name: String,
    #[serde(rename = "type")]
    pub kind: QueueType,
    /// The broker on which the leader runs now. A leader that has lost its majority may not have noticed that yet.
    pub leader: Option<String>,
    /// The brokers that should have a member. A classic queue has one.
    pub members: Vec<String>,
    /// The brokers whose member runs and counts for the majority.
    pub online: Vec<String>,
    /// The brokers whose member is new, and has no vote until it has copied the messages.
    pub joining: Vec<String>,
    /// The number of members that the queue was declared with, or the default.
    #[serde(default)]
    pub size: usize,
}

impl QueueMembers {
    pub fn state(&self) -> QueueState {
        match self.kind {
            QueueType::Classic if self.online.is_empty() => QueueState::Down,
            _ if !self.is_majority(self.online.len()) => QueueState::Minority,
            _ if self.leader.is_none() => QueueState::Leaderless,
            _ => QueueState::Running,
        }
    }

    /// Returns whether a majority of the members still runs if the broker in this pod stops.
    pub fn has_majority_without(&self, pod: &str) -> bool {
        self.is_majority(self.online.iter().filter(|broker| pod_of(broker) != pod).count())
    }

    pub fn is_majority(&self, members: usize) -> bool {
        members * 2 > self.voters()
    }

    /// Returns the number of members that count for the majority, even if they do not run.
    pub fn voters(&self) -> usize {
        self.members.len().saturating_sub(self.joining.len())
    }
}

impl Display for QueueMembers {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let name = printable::one_line(&self.name);
        if self.vhost == "/" { f.write_str(&name) } else { write!(f, "{name} in {}", printable::one_line(&self.vhost)) }
    }
}

/// A virtual host that does not run on a broker that serves clients.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct StoppedVhost {
    pub vhost: String,
    pub broker: String,
}

/// The queues of a cluster, as one broker reports them after it has asked all others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterQueues {
    /// The members of the cluster.
    pub brokers: Vec<String>,
    /// The brokers that serve clients and have answered.
    pub running: Vec<String>,
    /// The brokers that seem to run, but did not answer. Their members are not counted as online.
    pub silent: Vec<String>,
    /// The running brokers whose Raft system has stopped. No quorum queue can have a member on them.
    #[serde(default)]
    pub raft_stopped: Vec<String>,
    pub stopped_vhosts: Vec<StoppedVhost>,
    /// The classic queues, quorum queues and streams, without exclusive queues.
    pub queues: Vec<QueueMembers>,
}

impl ClusterQueues {
    /// Returns the queues if the brokers in all these pods have answered.
    ///
    /// # Errors
    /// The first broker that has not.
    pub fn require_answers_of(self, pods: &[String]) -> Result<Self, String> {
        let has_answered = |pod: &String| self.running.iter().any(|broker| pod_of(broker) == *pod);
        let silent = self.silent.first().map(|broker| pod_of(broker));
        match silent.or_else(|| pods.iter().find(|pod| !has_answered(pod)).cloned()) {
            Some(pod) => Err(format!("`{pod}` did not answer the other brokers")),
            None => Ok(self),
        }
    }
}

/// Returns the script after the expressions that list the queues, in one line and without comments.
pub(super) fn with_records(script: &str) -> String {
    with_all_queues(&[include_str!("queue_records.erl"), script].concat())
}

/// Returns an expression whose value is `ClusterQueues`. `which` is `all` or `impaired`.
pub(super) fn expression(which: &str) -> String {
    let script = concat!(include_str!("declared_size.erl"), include_str!("queue_states.erl"));
    format!("(fun(Which) -> {} end)({which})", with_records(script))
}

/// Returns the optional field `impaired` of the status. It has only the queues that lack a leader or a member.
pub fn status_field() -> String {
    format!("impaired => case R of true -> T(fun() -> {} end); _ -> null end, ", expression("impaired"))
}

/// Asks the broker in this pod for all queues of its cluster.
pub fn question(target: &Target, pod: &str) -> CommandSpec {
    let code = format!(r#"io:format("mqctl ~s~n", [rabbit_json:encode({})])."#, expression("all"));
    kubectl::eval_erlang(target, pod, vec![one_line(&code)])
}

/// Returns the queues in the answer to `question`.
///
/// # Errors
/// The reason why the broker did not report them.
pub fn read(reply: &CommandOutput) -> Result<ClusterQueues, String> {
    super::read_json(reply)
}
