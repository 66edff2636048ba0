//! Shovels that move the messages of one cluster to the queues of the same names in another
//! cluster. They run on the cluster that receives the messages. Each call can be repeated.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use super::broker::{Call, Function};
use super::queues::Queue;
use crate::system::process::StdinPart;
use crate::system::secret::SecretKind;

/// The user with which the shovels log in to the other cluster. It exists only as long as the
/// shovels.
pub const USER: &str = "mqctl-migrate";

/// The prefix in the names of a migration's shovels; the name of the queue follows. RabbitMQ names
/// their connections after them.
pub const PREFIX: &str = "mqctl-migrate-";

/// The plugin that the receiving cluster must run.
pub const PLUGIN: &str = "rabbitmq_shovel";

/// A shovel of a migration. Its name is unique only in its virtual host.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Shovel {
    vhost: String,
    name: String,
}

impl Shovel {
    pub fn for_queue(queue: &Queue) -> Self {
        Self { vhost: queue.vhost.clone(), name: format!("{PREFIX}{}", queue.name) }
    }
}

/// For the old cluster. The user may only read the queues in the virtual hosts of these queues.
pub fn create_user(queues: &[&Queue]) -> Call {
    let vhosts: BTreeSet<&String> = queues.iter().map(|queue| &queue.vhost).collect();
    Function::CreateMigrationUser
        .with(json!({"user": USER, "vhosts": vhosts}))
        .hiding("password", StdinPart::JsonSecret(SecretKind::Password))
}

pub fn delete_user() -> Call {
    Function::DeleteMigrationUser.with(json!({"user": USER}))
}

/// For the new cluster. `host` is the address of the old one, with its port.
pub fn create_shovels(host: &str, queues: &[&Queue]) -> Call {
    let names: Vec<[String; 2]> = queues.iter().map(|queue| queue.names()).collect();
    Function::CreateShovels
        .with(json!({"user": USER, "prefix": PREFIX, "host": host, "queues": names}))
        .hiding("password", StdinPart::JsonSecret(SecretKind::Password))
        .within(Duration::from_secs(120))
}

pub fn delete_shovels() -> Call {
    Function::DeleteShovels.with(json!({"prefix": PREFIX}))
}
