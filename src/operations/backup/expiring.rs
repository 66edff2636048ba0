//! Queues with `expires`, whose countdown can keep running while their broker is stopped or the
//! backup sits on the shelf. RabbitMQ then deletes them, with their messages, as it starts.

use super::manifest::Manifest;
use crate::rabbitmq::backup::BrokerCopy;
use crate::rabbitmq::queues::QueueType;
use crate::text::plurals::named;

/// Whether a restore has to make this broker's classic queues forget their countdowns. They're
/// saved in the record of a clean shutdown, which `unpack.sh` deletes.
pub(super) fn must_reset_countdowns(manifest: &Manifest, copy: &BrokerCopy) -> bool {
    manifest.queues.iter().any(|queue| {
        queue.kind == QueueType::Classic
            && queue.members.contains(&copy.node)
            && queue.expires_while_down(&copy.version)
    })
}

/// A quorum queue's countdown is in its log, where mqctl can't reset it.
pub(super) fn until_restore(manifest: &Manifest) -> Option<String> {
    let expiring = manifest.queues.iter().filter(|queue| {
        queue.kind == QueueType::Quorum && queue.expires.is_some() && queue.messages > 0
    });
    let names: Vec<String> = expiring.map(|queue| queue.id.to_string()).collect();

    (!names.is_empty()).then(|| {
        format!(
            "these quorum queues and their messages will be deleted if `expires` runs out between \
             the backup and the restore: {}",
            named(&names)
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn resets_countdowns_only_where_they_keep_running() {
        let must_reset = |version: &str, kind: &str, broker: &str, expires: Value| {
            let queue = json!({
                "vhost": "/", "name": "session", "type": kind, "members": [broker],
                "messages": 0, "transient": 0, "unacked": 0, "consumers": 0, "countedAt": 0,
                "isTemporary": false, "hasRetention": false, "expires": expires,
            });
            let queues = vec![serde_json::from_value(queue).unwrap()];
            let copy = json!({"node": "rabbit@a", "version": version});
            let manifest = Manifest { queues, ..Manifest::default() };
            must_reset_countdowns(&manifest, &serde_json::from_value(copy).unwrap())
        };

        assert!(must_reset("4.3.7", "classic", "rabbit@a", json!(5)));
        assert!(!must_reset("4.3.6", "classic", "rabbit@a", json!(5)));
        assert!(!must_reset("4.3.7", "quorum", "rabbit@a", json!(5)));
        assert!(!must_reset("4.3.7", "classic", "rabbit@b", json!(5)));
        assert!(!must_reset("4.3.7", "classic", "rabbit@a", Value::Null));
    }
}
