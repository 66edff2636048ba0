//! The calls that recreate queues with their messages and bindings. `mqctl_recreation.erl` has the
//! stages.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::broker::{Call, Function};
use super::queues::{COUNT_LIMIT, QueueName, QueueType};
use crate::system::process::StdinPart;

/// Since RabbitMQ 4, a quorum queue drops a message after 20 deliveries. A converted one gets this
/// limit instead, because RabbitMQ 3 takes a negative one for zero.
pub(crate) const LIFTED_DELIVERY_LIMIT: i64 = 1_000_000_000;

/// What the names of holding queues start with.
pub(crate) const HOLDING_PREFIX: &str = "mqctl.holding.";
/// What the names of the operator policies with that limit start with.
pub(crate) const LIMIT_POLICY_PREFIX: &str = "mqctl-delivery-limit-";

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Request {
    pub(crate) queue: QueueName,
    pub(crate) change: Change,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
pub(crate) enum Change {
    /// The same classic queue on another broker.
    Move { broker: String },
    /// What is `None` stays as it is.
    Redeclare {
        #[serde(rename = "type")]
        kind: Option<QueueType>,
        durable: Option<bool>,
        auto_delete: Option<bool>,
        arguments: Map<String, Value>,
    },
}

/// The command that began a recreation, and that finishes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Origin {
    Sync,
    ScaleDown,
}

/// The shape that the queues should end up in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Goal {
    New,
    Old,
    /// Whichever they have, as long as their messages are back in them.
    Whole,
}

/// Changes nothing.
pub(crate) fn inspect(requests: &[Request]) -> Call<Inspection> {
    with_requests(Function::InspectRecreation.without_input(), requests).within(COUNT_LIMIT)
}

/// Works on the unfinished recreation for about ten seconds, or begins one for these requests.
pub(crate) fn advance(origin: Origin, requests: &[Request], goal: Goal) -> Call<Progress> {
    let input = json!({"command": origin, "goal": goal, "deliveryLimit": LIFTED_DELIVERY_LIMIT});
    with_requests(Function::RecreateQueues.with(input), requests).within(Duration::from_secs(300))
}

fn with_requests<T>(call: Call<T>, requests: &[Request]) -> Call<T> {
    // There may be thousands.
    call.hiding("queues", StdinPart::hidden("queues", json!(requests).to_string()))
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Inspection {
    pub(crate) unfinished: Option<Unfinished>,
    /// Leaves out the queues that are gone, that need no change, or that are part of
    /// `unfinished`.
    pub(crate) queues: Vec<Candidate>,
    pub(crate) obstacles: Vec<Obstacle>,
    /// The connections to the queues' virtual hosts.
    pub(crate) connections: usize,
    /// The queues that depend on those connections.
    pub(crate) temporary: Vec<TemporaryQueue>,
}

/// A recreation that the brokers have a record of.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Unfinished {
    #[serde(rename = "command")]
    pub origin: Origin,
    pub queues: Vec<QueueName>,
    pub holding_queues: Vec<QueueName>,
    pub keeps_clients_out: bool,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Candidate {
    pub(crate) queue: QueueName,
    pub(crate) messages: Option<u64>,
    pub(crate) new_type: QueueType,
    /// The new queue has other priority levels than the old one.
    pub(crate) changes_priorities: bool,
    pub(crate) old_policy: Option<String>,
    pub(crate) new_policy: Option<String>,
    pub(crate) gets_delivery_limit: bool,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct TemporaryQueue {
    pub(crate) queue: QueueName,
    /// How many milliseconds the queue outlasts its clients.
    pub(crate) lifetime: u64,
    pub(crate) messages: Option<u64>,
}

/// Why a queue can't be recreated now.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Obstacle {
    pub(crate) cause: Cause,
    /// `None` if it applies to all of them.
    pub(crate) queue: Option<QueueName>,
    /// The name of a shovel, an exchange, a queue, a setting or a broker; a number of queues; or
    /// RabbitMQ's own reason.
    pub(crate) detail: Option<String>,
    /// The disk space that is missing.
    pub(crate) bytes: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Cause {
    OldVersion,
    AutoDelete,
    Silent,
    Shovel,
    Federation,
    DelayedExchange,
    DeadLetters,
    Expiring,
    Delayed,
    OldSetting,
    NewSetting,
    HoldingSetting,
    OperatorPolicy,
    QueueLimit,
    Alarm,
    Disk,
    Declaration,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "outcome", rename_all = "camelCase")]
pub(crate) enum Progress {
    Working,
    /// `detail` is a broker or a queue.
    Waiting {
        cause: Delay,
        detail: String,
    },
    /// The queues are as they were, and the clients are let in.
    Refused {
        obstacles: Vec<Obstacle>,
    },
    Done(Outcome),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Delay {
    Stopped,
    Alarm,
    Full,
    Withheld,
    Unconfirmed,
    #[serde(other)]
    Silent,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Outcome {
    /// 0 if there was nothing left to do.
    pub(crate) queues: usize,
    pub(crate) messages: u64,
    /// How many more messages the queues have than before.
    pub(crate) duplicates: u64,
    pub(crate) shortfalls: Vec<Shortfall>,
    pub(crate) closed_milliseconds: u64,
    /// Clients are let in, but some messages are still in holding queues.
    pub(crate) is_unfinished: bool,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Shortfall {
    pub(crate) queue: QueueName,
    pub(crate) missing: u64,
}
