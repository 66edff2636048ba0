//! The queues, messages and clients of a cluster, before and after its messages are migrated.

use std::collections::HashSet;

use serde::Deserialize;
use serde_json::json;

use super::broker::{self, Function};
use super::queues::{COUNT_LIMIT, Queue, QueueCounts};
use super::shovels::{PREFIX, Shovel, USER};
use crate::kube::target::Target;
use crate::system::process::{CommandOutput, CommandSpec};
use crate::text::plurals::{count, named};
use crate::text::printable;

/// A client connection to any broker, over any protocol. Migration shovels don't count as clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct ClientConnection {
    host: String,
    port: Option<u16>,
    user: String,
}

/// All queues and clients of a cluster, as one broker reports them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ClusterInventory {
    pub version: String,
    /// The durable queues, with their counts. Names that start with `amq.` are left out, because
    /// brokers reject them from shovels and imports.
    pub queues: Vec<Queue>,
    /// Messages in queues that won't survive a restart or outlive their client.
    pub transient_messages: u64,
    /// `None` if a broker did not report its clients.
    pub clients: Option<Vec<ClientConnection>>,
    pub plugins: Vec<String>,
    /// Whether the migration shovels' user exists.
    pub has_migration_user: bool,
    /// Only the shovels that belong to a migration.
    pub shovels: Vec<Shovel>,
    /// The number of other shovels, plus federation upstreams.
    pub other_links: u64,
}

/// Asks one broker for the inventory of its cluster.
pub fn query(target: &Target, pod: &str) -> CommandSpec {
    Function::ReadInventory
        .with::<ClusterInventory>(json!({"user": USER, "prefix": PREFIX}))
        .within(COUNT_LIMIT)
        .on(target, pod)
}

/// `None` if the broker didn't respond.
pub fn read(reply: &CommandOutput) -> Option<ClusterInventory> {
    broker::read(reply).ok()
}

impl ClientConnection {
    /// Formats the connection for display, such as `10.1.2.3:4711 (user shop)`.
    pub fn shown(&self) -> String {
        let port = self.port.map_or_else(String::new, |port| format!(":{port}"));
        printable::one_line(&format!("{}{port} (user {})", self.host, self.user))
    }
}

impl ClusterInventory {
    /// Returns the queues that a shovel can empty.
    pub fn transferable_queues(&self) -> impl Iterator<Item = &Queue> {
        self.queues.iter().filter(|queue| !queue.is_stream())
    }

    /// Returns the stream names. A shovel can't empty a stream, because reading doesn't remove
    /// messages.
    pub fn streams(&self) -> Vec<String> {
        self.queues.iter().filter(|queue| queue.is_stream()).map(Queue::title).collect()
    }

    /// The messages that a shovel can't move, if any, such as "100 messages in the stream `audit`".
    /// A stream that wasn't counted may have some.
    pub fn immovable(&self) -> Option<String> {
        let mut parts = Vec::new();
        for stream in self.queues.iter().filter(|queue| queue.is_stream()) {
            let messages = match stream.counts.map(QueueCounts::total) {
                Some(0) => continue,
                Some(messages) => count(messages, "message"),
                None => "an unknown number of messages".to_owned(),
            };
            parts.push(format!("{messages} in the stream {}", stream.id()));
        }
        if self.transient_messages > 0 {
            let messages = count(self.transient_messages, "message");
            parts.push(format!("{messages} in transient or exclusive queues"));
        }
        (!parts.is_empty()).then(|| named(&parts))
    }

    /// Returns the queues whose leader didn't report a message count.
    pub fn unresponsive_queues(&self) -> Vec<String> {
        self.transferable_queues()
            .filter(|queue| queue.counts.is_none())
            .map(Queue::title)
            .collect()
    }

    /// Returns the queues that contain messages, or may contain some.
    pub fn non_empty_queues(&self) -> Vec<String> {
        self.transferable_queues()
            .filter(|queue| queue.messages() != Some(0))
            .map(Queue::title)
            .collect()
    }

    /// Returns the number of messages in all queues that a shovel can empty.
    pub fn messages(&self) -> u64 {
        self.transferable_queues().filter_map(Queue::messages).sum()
    }

    /// Returns the number of ready messages. Unacknowledged messages are not included, because some
    /// of them may already be in the other cluster.
    pub fn ready(&self) -> u64 {
        self.transferable_queues().filter_map(|queue| queue.counts).map(|counts| counts.ready).sum()
    }

    /// Returns whether all queues are empty and no client is connected. If either is unknown, the
    /// cluster counts as in use.
    pub fn is_unused(&self) -> bool {
        self.non_empty_queues().is_empty() && !self.has_clients()
    }

    /// A broker that did not report its clients may have some.
    pub fn has_clients(&self) -> bool {
        self.clients.as_ref().is_none_or(|clients| !clients.is_empty())
    }

    pub fn missing_from(&self, other: &Self) -> Vec<String> {
        let existing: HashSet<[String; 2]> = other.queues.iter().map(Queue::names).collect();
        let missing = self.queues.iter().filter(|queue| !existing.contains(&queue.names()));
        missing.map(Queue::title).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::kube::kubectl::tests::reply;

    fn inventory(queues: &Value, clients: &Value) -> ClusterInventory {
        let text = json!({"version": "4.0.5", "queues": queues, "clients": clients});
        read(&reply(0, &format!("deprecated\nmqctl {text}\nok\n"), "")).unwrap()
    }

    /// Returns a queue in the virtual host `/`. `counts` is `[ready, unacknowledged]`.
    fn queue(name: &str, kind: &str, counts: &Value) -> Value {
        let counts = counts[0]
            .is_u64()
            .then(|| json!({"ready": counts[0], "unacked": counts[1], "consumers": 0}));
        json!({
            "vhost": "/", "name": name, "type": kind,
            "members": [], "online": [], "joining": [], "counts": counts,
        })
    }

    #[test]
    fn counts_messages_and_unresponsive_queues() {
        let queues = json!([
            queue("a", "quorum", &json!([3, 2])),
            queue("b", "classic", &json!([null, null])),
            queue("log", "stream", &json!([0, 0])),
        ]);
        let inventory = inventory(&queues, &json!([]));
        assert_eq!((inventory.messages(), inventory.ready()), (5, 3));
        assert_eq!(
            (inventory.non_empty_queues(), inventory.unresponsive_queues()),
            (vec!["/ a".to_owned(), "/ b".to_owned()], vec!["/ b".to_owned()])
        );
        assert_eq!(inventory.streams(), ["/ log"]);
        assert!(!inventory.is_unused());
    }

    #[test]
    fn unused_requires_an_answer_from_each_broker() {
        let queues = json!([queue("a", "quorum", &json!([0, 0]))]);
        assert!(inventory(&queues, &json!([])).is_unused());
        assert!(
            !inventory(&queues, &Value::Null).is_unused(),
            "a broker didn't report its clients"
        );

        let client = json!({"host": "10.1.2.3", "port": 4711, "user": "shop"});
        let connected = inventory(&queues, &json!([client]));
        assert!(!connected.is_unused());
        assert_eq!(connected.clients.unwrap()[0].shown(), "10.1.2.3:4711 (user shop)");
        assert_eq!(read(&reply(69, "", "Error")), None);
    }

    #[test]
    fn compares_queues_by_virtual_host_and_name() {
        let here = inventory(
            &json!([queue("a", "quorum", &json!([0, 0])), queue("b", "quorum", &json!([0, 0]))]),
            &json!([]),
        );
        let existing = inventory(&json!([queue("b", "quorum", &json!([0, 0]))]), &json!([]));
        assert_eq!(here.missing_from(&existing), ["/ a"]);

        let elsewhere = Queue { vhost: "shop".to_owned(), ..existing.queues[0].clone() };
        assert_eq!(
            existing.missing_from(&ClusterInventory { queues: vec![elsewhere], ..here }),
            ["/ b"]
        );
    }
}
