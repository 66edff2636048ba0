//! A queue or an exchange that differs from the file in a way that no import can change.

use serde::Deserialize;
use serde_json::{Map, Value};

use super::changes::Change;
use super::exported::pairs;
use crate::rabbitmq::queues::{QueueName, QueueType};
use crate::rabbitmq::recreation::{self, Request};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Conflict {
    pub(crate) change: Change,
    /// How to recreate it as the file has it, or why mqctl never does.
    pub(crate) request: Result<Request, &'static str>,
}

#[derive(Deserialize)]
struct QueueEntry {
    #[serde(flatten)]
    queue: QueueName,
    #[serde(rename = "type")]
    kind: Option<String>,
    durable: Option<bool>,
    auto_delete: Option<bool>,
    #[serde(default)]
    arguments: Value,
}

impl Conflict {
    pub(super) fn new(change: Change, desired: &Value, existing: &Value) -> Self {
        let request = match change.list {
            "queues" => request(desired, existing),
            _ => Err("mqctl doesn't recreate exchanges"),
        };
        Self { change, request }
    }
}

fn request(desired: &Value, existing: &Value) -> Result<Request, &'static str> {
    let read = |entry| QueueEntry::deserialize(entry).map_err(|_| "its entry is unusual");
    let (desired, existing) = (read(desired)?, read(existing)?);

    let kind = desired.kind();
    let old = existing.kind().unwrap_or(QueueType::Classic);
    match (old, kind.unwrap_or(old)) {
        (QueueType::Classic, QueueType::Classic | QueueType::Quorum)
        | (QueueType::Quorum, QueueType::Quorum) => {}
        (QueueType::Quorum, QueueType::Classic) => {
            return Err(
                "mqctl never turns a quorum queue into a classic one, which has no replicas",
            );
        }
        _ => return Err("mqctl only recreates classic and quorum queues"),
    }

    let arguments = desired.arguments();
    let QueueEntry { queue, durable, auto_delete, .. } = desired;
    let change = recreation::Change::Redeclare { kind, durable, auto_delete, arguments };
    Ok(Request { queue, change })
}

impl QueueEntry {
    fn arguments(&self) -> Map<String, Value> {
        let arguments = pairs(&self.arguments).unwrap_or_default();
        arguments.into_iter().map(|(key, value)| (key.to_owned(), value.clone())).collect()
    }

    fn kind(&self) -> Option<QueueType> {
        let arguments = self.arguments();
        let argument = arguments.get("x-queue-type").and_then(Value::as_str);
        Some(match argument.or(self.kind.as_deref())? {
            "classic" | "rabbit_classic_queue" => QueueType::Classic,
            "quorum" | "rabbit_quorum_queue" => QueueType::Quorum,
            _ => QueueType::Other,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn queue(arguments: &Value) -> Value {
        json!({"vhost": "/", "name": "q", "durable": true, "arguments": arguments})
    }

    #[test]
    fn a_type_that_the_file_omits_stays() {
        let existing = queue(&json!({"x-queue-type": "quorum"}));
        let request = request(&queue(&json!({"x-max-length": 5})), &existing).unwrap();
        assert_eq!(
            json!(request.change),
            json!({"type": null, "durable": true, "autoDelete": null, "arguments": {"x-max-length": 5}})
        );
    }

    #[test]
    fn only_classic_queues_change_their_type_and_only_to_quorum() {
        let kinds = ["classic", "quorum", "stream"];
        let mut allowed = Vec::new();
        for (old, new) in kinds.iter().flat_map(|old| kinds.map(|new| (*old, new))) {
            let [existing, desired] = [old, new].map(|kind| queue(&json!({"x-queue-type": kind})));
            allowed.extend(request(&desired, &existing).ok().map(|_| (old, new)));
        }
        assert_eq!(allowed, [("classic", "classic"), ("classic", "quorum"), ("quorum", "quorum")]);
    }
}
