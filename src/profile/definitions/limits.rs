//! Finds the existing queues that can lose messages to a new or changed policy. RabbitMQ applies a limit at once, also to
//! the messages that a queue already has. Pure.

use serde_json::Value;

use super::diff::pairs;
use super::{Document, Kind};
use crate::tools::pattern::may_match;
use crate::tools::units::named;

/// Keys of a policy that delete old messages or an unused queue. Source: RabbitMQ documentation, Policies.
const AGE_LIMITS: [&str; 3] = ["expires", "max-age", "message-ttl"];

/// Keys of a policy that delete the oldest messages of a long queue, unless `overflow` rejects new messages instead.
const LENGTH_LIMITS: [&str; 2] = ["max-length", "max-length-bytes"];

/// Returns a warning if the entry is a policy or an operator policy with limits, and matches queues of `exported`.
pub(super) fn warning(kind: &Kind, entry: &Value, exported: &Document) -> Option<String> {
    let policy = match kind.key {
        "policies" => entry,
        "parameters" if entry["component"] == "operator_policy" => &entry["value"],
        _ => return None,
    };
    let limits = limits(&policy["definition"]);
    if limits.is_empty() || policy["apply-to"] == "exchanges" {
        return None;
    }
    let matches = may_match(policy["pattern"].as_str()?);
    let queues = exported.entries("queues").filter(|queue| queue["vhost"] == entry["vhost"]);
    let names: Vec<String> = queues
        .filter_map(|queue| queue["name"].as_str().filter(|name| matches(name)).map(|name| format!("`{name}`")))
        .collect();
    (!names.is_empty()).then(|| {
        let (policy, limits) = (kind.describe(entry), limits.join(", "));
        format!("{policy} sets {limits}, so RabbitMQ may delete messages that are in {} now", named(&names))
    })
}

/// Returns texts such as `max-length 1000`.
fn limits(definition: &Value) -> Vec<String> {
    let keys = pairs(definition).unwrap_or_default();
    let drops_oldest = keys.get("overflow").is_none_or(|overflow| **overflow == "drop-head");
    let deletes = |key: &str| AGE_LIMITS.contains(&key) || (drops_oldest && LENGTH_LIMITS.contains(&key));
    keys.iter().filter(|(key, _)| deletes(key)).map(|(key, value)| format!("{key} {value}")).collect()
}
