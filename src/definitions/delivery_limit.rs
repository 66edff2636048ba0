//! Keeps queues from dropping requeued messages once they're quorum queues on RabbitMQ 4, where the
//! delivery limit defaults to 20.
//!
//! Only a large limit in a policy is safe. RabbitMQ 3 takes a negative one for zero, and a queue
//! argument locks out the clients that declare the queue without it.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::document::{entries, text_field, vhost_and_name};
use super::entry::Queue;
use super::limits::Policy;
use crate::rabbitmq::recreation;

pub(crate) const KEY: &str = "delivery-limit";
pub(crate) const VERY_LARGE: i64 = recreation::LIFTED_DELIVERY_LIMIT;

/// The policy for the queues that no other policy matches.
pub(crate) const FALLBACK: &str = "mqctl-delivery-limit";

/// Gives these converted queues a very large limit, unless their policy sets one. Returns the
/// existing policies that got it.
pub(super) fn lift(definitions: &mut Map<String, Value>, queues: &[Value]) -> Vec<String> {
    let mut policies = entries(definitions, "policies").to_vec();
    let streams: Vec<&Value> =
        entries(definitions, "queues").iter().filter(|queue| is_of_type(queue, "stream")).collect();

    let mut changed = Vec::new();
    let mut added = Vec::new();
    for entry in &mut policies {
        let Some(policy) = Policy::from_entry("policies", entry) else { continue };
        let covers = |queue: &Value| policy.applies_to("queues", queue);
        if policy.value(KEY).is_some() || !queues.iter().any(covers) {
            continue;
        }

        // Other queue types ignore a whole policy that has this key, so they need a copy without it.
        let has_streams = streams.iter().copied().any(covers);
        let has_effect = entry["definition"] != json!({"queue-leader-locator": "balanced"});
        if has_effect && entry["apply-to"] != "quorum_queues" {
            added.push(copy_for("classic_queues", entry));
            added.extend(has_streams.then(|| copy_for("streams", entry)));
        }

        if let Some(definition) = entry["definition"].as_object_mut() {
            definition.insert(KEY.to_owned(), VERY_LARGE.into());
            changed.push(vhost_and_name(entry));
        }
    }

    let vhosts: BTreeSet<&str> = queues.iter().map(|queue| text_field(queue, "vhost")).collect();
    added.extend(vhosts.into_iter().map(fallback));
    added.retain(|new| policies.iter().all(|old| vhost_and_name(old) != vhost_and_name(new)));
    policies.extend(added);
    definitions.insert("policies".to_owned(), policies.into());
    changed
}

fn copy_for(queue_type: &str, policy: &Value) -> Value {
    let mut copy = policy.clone();
    copy["name"] =
        format!("{}-{}", text_field(policy, "name"), queue_type.replace('_', "-")).into();
    copy["apply-to"] = queue_type.into();
    copy
}

/// Its priority is below that of any policy that people write.
fn fallback(vhost: &str) -> Value {
    json!({
        "vhost": vhost,
        "name": FALLBACK,
        "pattern": ".*",
        "apply-to": "quorum_queues",
        "priority": -1_000_000,
        "definition": {KEY: VERY_LARGE},
    })
}

/// The quorum queues without a dead-letter exchange, each with its limit if one is set.
pub(crate) fn of_unprotected_queues(
    definitions: &Map<String, Value>,
) -> Vec<(String, Option<i64>)> {
    let [policies, operator_policies] = ["policies", "parameters"].map(|kind| {
        let entries = entries(definitions, kind).iter();
        entries.filter_map(|entry| Policy::from_entry(kind, entry)).collect::<Vec<_>>()
    });

    let mut limits = Vec::new();
    for queue in entries(definitions, "queues").iter().filter(|it| is_of_type(it, "quorum")) {
        let applied = [&policies, &operator_policies].map(|all| Policy::applied_to(queue, all));
        let values = |key: &str| -> Vec<&Value> {
            let from_policies = applied.iter().flatten().filter_map(|policy| policy.value(key));
            from_policies.chain(Queue::of(queue).arguments.get(format!("x-{key}"))).collect()
        };

        if values("dead-letter-exchange").is_empty() {
            let limit =
                |value: &Value| value.as_i64().map(|it| if it < 0 { VERY_LARGE } else { it });
            limits.push((vhost_and_name(queue), values(KEY).into_iter().filter_map(limit).min()));
        }
    }
    limits
}

fn is_of_type(queue: &Value, kind: &str) -> bool {
    Queue::of(queue).kind() == Some(kind)
}
