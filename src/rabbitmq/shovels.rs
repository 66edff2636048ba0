//! Shovels that move messages from one cluster to the matching queues in another. They run on the
//! receiving cluster. Every call is safe to retry.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use super::broker::{Call, Function};
use super::queues::Queue;
use crate::system::process::StdinPart;
use crate::system::secret::SecretKind;

/// The user that the shovels log in to the other cluster as. It exists only as long as they do.
pub const USER: &str = "mqctl-migrate";

/// A migration shovel's name is this prefix plus the queue name. RabbitMQ names each shovel's
/// connections after it.
pub const PREFIX: &str = "mqctl-migrate-";

/// The plugin that the receiving cluster must run.
pub const PLUGIN: &str = "rabbitmq_shovel";

/// A migration shovel. Its name is unique only within its virtual host.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize)]
pub struct Shovel {
    vhost: String,
    name: String,
}

impl Shovel {
    pub fn for_queue(queue: &Queue) -> Self {
        Self { vhost: queue.vhost.clone(), name: format!("{PREFIX}{}", queue.name) }
    }
}

/// Runs on the old cluster. The user gets read-only access to these queues' virtual hosts.
pub fn create_user(queues: &[&Queue]) -> Call {
    let vhosts: BTreeSet<&String> = queues.iter().map(|queue| &queue.vhost).collect();
    Function::CreateMigrationUser
        .with(json!({"user": USER, "vhosts": vhosts}))
        .hiding("password", StdinPart::JsonSecret(SecretKind::Password))
}

pub fn delete_user() -> Call {
    Function::DeleteMigrationUser.with(json!({"user": USER}))
}

/// Runs on the new cluster. `host` is the old cluster's address, including the port.
pub fn create_shovels(host: &str, queues: &[&Queue]) -> Call {
    let names: Vec<[String; 2]> = queues.iter().map(|queue| queue.names()).collect();
    Function::CreateShovels
        .with(json!({"user": USER, "prefix": PREFIX, "host": host, "queues": names}))
        .hiding("password", StdinPart::JsonSecret(SecretKind::Password))
        .within(Duration::from_secs(120))
}

pub fn delete_shovels_of(queues: &[&Queue]) -> Call {
    let names: Vec<[String; 2]> = queues.iter().map(|queue| queue.names()).collect();
    Function::DeleteShovels.with(json!({"prefix": PREFIX, "queues": names}))
}

pub fn delete_shovels() -> Call {
    Function::DeleteShovels.with(json!({"prefix": PREFIX}))
}
