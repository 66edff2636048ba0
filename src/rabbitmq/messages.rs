//! The calls that read, delete and move a queue's messages.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::{Map, Value, json};

use super::broker::{Call, Function};
use super::queues::{QueueName, QueueType};
use crate::system::timestamp::Timestamp;

/// Finds the queues with these names in all virtual hosts.
pub(crate) fn find_queues(names: &[&str]) -> Call<QueueSearch> {
    Function::FindQueues.with(json!({"names": names}))
}

/// Reads the first `limit` messages, and leaves them in the queue. The sizes apply to each message.
pub(crate) fn peek(
    queue: &QueueName,
    limit: u64,
    body_bytes: u64,
    header_bytes: u64,
) -> Call<Vec<Message>> {
    let input = json!({"queue": queue, "limit": limit, "bodyBytes": body_bytes, "headerBytes": header_bytes});
    Function::PeekMessages.with(input).within(Duration::from_secs(120))
}

pub(crate) fn purge(queue: &QueueName) -> Call<PurgeResult> {
    Function::PurgeQueue.with(json!({"queue": queue})).within(Duration::from_secs(300))
}

/// Asks where the first `limit` dead letters in the queue came from.
pub(crate) fn origins(queue: &QueueName, limit: u64) -> Call<Origins> {
    Function::ListOrigins.with(json!({"queue": queue, "limit": limit}))
}

#[derive(Debug)]
pub(crate) enum Destination {
    Queue(String),
    /// Each dead letter returns to its origin, which must be one of these queues.
    Origins(Vec<String>),
}

/// Moves up to `limit` messages, and returns after a few seconds even if more are left.
/// `memory_baseline` comes from the result of the previous call.
pub(crate) fn move_some(
    queue: &QueueName,
    to: &Destination,
    limit: u64,
    memory_baseline: Option<u64>,
) -> Call<MoveResult> {
    let mut input = json!({"queue": queue, "to": null, "limit": limit});
    match to {
        Destination::Queue(name) => input["to"] = json!(name),
        Destination::Origins(names) => input["origins"] = json!(names),
    }
    if let Some(bytes) = memory_baseline {
        input["memoryBaseline"] = bytes.into();
    }

    // Longer than all the waits in one call combined.
    Function::MoveMessages.with(input).within(Duration::from_secs(180))
}

#[derive(Debug, Deserialize)]
pub(crate) struct QueueSearch {
    /// The queues with one of the requested names.
    pub(crate) queues: Vec<QueueFacts>,
    /// Their virtual hosts and names. Lists every queue if a requested name wasn't found.
    pub(crate) names: Vec<(String, String)>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct QueueFacts {
    #[serde(flatten)]
    pub(crate) id: QueueName,
    #[serde(rename = "type")]
    pub(crate) kind: QueueType,
    pub(crate) leader: Option<String>,
    /// RabbitMQ deletes the queue automatically, because it's exclusive, auto-delete, transient or
    /// set to expire.
    pub(crate) is_temporary: bool,
    pub(crate) max_length: Option<u64>,
    pub(crate) max_bytes: Option<u64>,
    /// Milliseconds.
    pub(crate) message_ttl: Option<u64>,
    pub(crate) has_dead_letter_exchange: bool,
    /// `None` if the queue didn't respond.
    pub(crate) depth: Option<Depth>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
pub(crate) struct Depth {
    pub(crate) ready: u64,
    pub(crate) unacked: u64,
    /// Waiting for a retry, or for their dead-letter target.
    #[serde(default)]
    pub(crate) delayed: u64,
    pub(crate) consumers: u64,
    /// The messages that count against `max-length`.
    pub(crate) length: u64,
    pub(crate) bytes: u64,
}

#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Message {
    pub(crate) exchange: Option<String>,
    pub(crate) routing_key: String,
    pub(crate) properties: Map<String, Value>,
    pub(crate) headers: Map<String, Value>,
    pub(crate) death: Option<Death>,
    /// The size of the full body, in bytes.
    pub(crate) size: u64,
    body_base64: String,
}

impl Message {
    /// Returns as much of the body as was read.
    pub(crate) fn body(&self) -> Vec<u8> {
        STANDARD.decode(&self.body_base64).unwrap_or_default()
    }
}

/// Where and why a message was last dead-lettered.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct Death {
    pub(crate) queue: String,
    pub(crate) reason: String,
    /// When the message was dead-lettered.
    #[serde(serialize_with = "as_timestamp")]
    #[schemars(with = "Timestamp")]
    pub(crate) time: i64,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn as_timestamp<S: Serializer>(seconds: &i64, serializer: S) -> Result<S::Ok, S::Error> {
    Timestamp(*seconds).serialize(serializer)
}

#[derive(Debug, Deserialize)]
pub(crate) struct Origins {
    /// The queues whose dead letters are routed to the queue.
    pub(crate) possible: Vec<String>,
    /// What each of its next messages claims. `None` for a message that isn't a dead letter.
    pub(crate) next: Vec<Option<ClaimedOrigin>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClaimedOrigin {
    pub(crate) queue: String,
    pub(crate) is_trusted: bool,
}

#[derive(Debug, Deserialize)]
pub(crate) struct PurgeResult {
    pub(crate) purged: u64,
    pub(crate) left: Option<Depth>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MoveResult {
    pub(crate) moved: u64,
    pub(crate) obstacle: Option<Obstacle>,
    pub(crate) left: Option<Depth>,
    /// The broker's memory use in bytes, which the next call should stay close to.
    pub(crate) memory_baseline: Option<u64>,
}

/// Why the next message can't be moved, and which queue is involved.
#[derive(Debug, Deserialize)]
pub(crate) struct Obstacle {
    pub(crate) cause: Cause,
    pub(crate) queue: String,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Cause {
    Alarm,
    Silent,
    Withheld,
    NoOrigin,
    Forged,
    Transient,
    Missing,
    Unsupported,
    Full,
    Unconfirmed,
}
