//! Sets the queue types in the definitions that a migration imports.
//!
//! Source: `rabbit_quorum_queue:capabilities`, and `augment_declare_args` and `assert_equivalence`
//! in `rabbit_amqqueue`.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::delivery_limit;
use super::document::{entries, vhost_and_name};
use super::entry::{Queue, default_queue_type};
use crate::chart::set;

/// Lets a client declare an existing quorum queue with `x-queue-type: classic`.
pub const RELAXED_CHECKS: &str =
    "quorum_queue.property_equivalence.relaxed_checks_on_redeclaration = true";

/// Keys that only classic queues support, either in policies or as `x-` arguments.
const CLASSIC_KEYS: [&str; 4] =
    ["max-priority", "queue-master-locator", "queue-mode", "queue-version"];

const NO_DLX: &str = "quorum queues don't support `reject-publish-dlx`";

/// Which type to give imported queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueTypes {
    /// Queues without an explicit type get the new brokers' default.
    AsExported,
    /// Classic queues stay classic, and clients can still declare them, even if the new brokers
    /// have a different default.
    KeepClassic,
    /// Durable classic queues become quorum queues.
    Quorum {
        /// The new brokers limit redeliveries by default, which classic queues never did.
        has_delivery_limit: bool,
    },
}

/// What changing the queue types does.
#[derive(Default)]
pub(crate) struct Conversion {
    /// One for each difference that clients may notice.
    pub(crate) warnings: Vec<String>,
    /// The virtual host and name of each policy that got a very large delivery limit.
    pub(crate) lifted_policies: Vec<String>,
}

/// Maps each change in behavior to the queues and policies it affects.
type Differences = BTreeMap<String, Vec<String>>;

impl QueueTypes {
    pub(crate) fn apply(self, definitions: &mut Map<String, Value>) -> Conversion {
        match self {
            Self::AsExported => {}
            Self::KeepClassic => keep_classic(definitions),
            Self::Quorum { has_delivery_limit } => return convert(definitions, has_delivery_limit),
        }
        Conversion::default()
    }

    pub(crate) fn converts(self) -> bool {
        matches!(self, Self::Quorum { .. })
    }
}

/// Returns the virtual host and name of each queue that `QueueTypes::Quorum` converts.
pub(crate) fn convertible_queues(definitions: &Map<String, Value>) -> Vec<String> {
    entries(definitions, "queues")
        .iter()
        .filter(|queue| is_convertible(queue))
        .map(vhost_and_name)
        .collect()
}

/// Returns the virtual host and name of each policy that mirrors classic queues.
pub(crate) fn mirroring_policies(definitions: &Map<String, Value>) -> Vec<String> {
    entries(definitions, "policies")
        .iter()
        .filter(|policy| !policy["definition"]["ha-mode"].is_null())
        .map(vhost_and_name)
        .collect()
}

fn keep_classic(definitions: &mut Map<String, Value>) {
    for vhost in entries_mut(definitions, "vhosts") {
        if vhost["metadata"]["default_queue_type"].is_null() {
            set(vhost, &["metadata", "default_queue_type"], "classic".into());
        }
    }
    for queue in entries_mut(definitions, "queues").iter_mut().filter(|queue| is_classic(queue)) {
        set(queue, &["arguments", "x-queue-type"], "classic".into());
    }
}

fn convert(definitions: &mut Map<String, Value>, has_delivery_limit: bool) -> Conversion {
    // A client that doesn't specify a type gets the virtual host's default, which must match the
    // existing queue.
    for vhost in entries_mut(definitions, "vhosts") {
        if default_queue_type(vhost) != Some("stream") {
            set(vhost, &["metadata", "default_queue_type"], "quorum".into());
        }
    }

    let mut differences = Differences::new();
    let mut converted = Vec::new();
    for queue in entries_mut(definitions, "queues") {
        let (name, is_converted) = (vhost_and_name(queue), is_convertible(queue));
        for difference in convert_queue(queue) {
            differences.entry(difference).or_default().push(name.clone());
        }
        converted.extend(is_converted.then(|| queue.clone()));
    }
    for kind in ["policies", "parameters"] {
        for entry in entries_mut(definitions, kind) {
            let name = vhost_and_name(entry);
            for difference in convert_policy(entry) {
                differences.entry(difference).or_default().push(name.clone());
            }
        }
    }

    // Drop operator policies that contained nothing but classic queue keys.
    if let Some(Value::Array(parameters)) = definitions.get_mut("parameters") {
        parameters
            .retain(|entry| !entry["value"]["definition"].as_object().is_some_and(Map::is_empty));
    }

    let describe =
        |(difference, names): (String, Vec<String>)| format!("{difference}: {}", names.join(", "));
    let warnings = differences.into_iter().map(describe).collect();
    if !has_delivery_limit {
        return Conversion { warnings, ..Conversion::default() };
    }
    Conversion { warnings, lifted_policies: delivery_limit::lift(definitions, &converted) }
}

fn convert_queue(queue: &mut Value) -> Vec<String> {
    let mut differences = Vec::new();
    if !is_convertible(queue) {
        if is_classic(queue) && Queue::of(queue).is_auto_delete {
            differences.push("auto-delete queues will stay classic".to_owned());
        }
        return differences;
    }

    set(queue, &["type"], "quorum".into());
    set(queue, &["arguments", "x-queue-type"], "quorum".into());

    let Value::Object(arguments) = &mut queue["arguments"] else { return differences };
    for key in CLASSIC_KEYS {
        if arguments.remove(&format!("x-{key}")).is_some() {
            differences.push(format!(
                "quorum queues don't support `x-{key}`, so these queues will lose it"
            ));
        }
    }
    if replace_overflow(arguments.get_mut("x-overflow")) {
        differences
            .push(format!("{NO_DLX}, so clients must declare these queues with `reject-publish`"));
    }
    differences
}

/// Makes a policy or operator policy apply to quorum queues, which ignore the whole policy if it
/// contains a single unsupported key.
fn convert_policy(entry: &mut Value) -> Vec<String> {
    let mut differences = Vec::new();
    let is_operator_policy = entry["component"] == "operator_policy";
    let policy = if is_operator_policy { &mut entry["value"] } else { entry };

    match policy["apply-to"].as_str() {
        Some("classic_queues") => {
            policy["apply-to"] = "queues".into();
            differences
                .push("these classic queue policies will apply to all matching queues".to_owned());
        }
        Some("quorum_queues") => differences.push(
            "these quorum queue policies will also apply to matching converted queues".to_owned(),
        ),
        _ => {}
    }

    let Some(Value::Object(definition)) = policy.get_mut("definition") else { return differences };
    let removed: Vec<String> =
        definition.keys().filter(|key| is_classic_key(key)).cloned().collect();
    if !removed.is_empty() {
        definition.retain(|key, _| !is_classic_key(key));
        let keys = removed.join("`, `");
        differences.push(format!(
            "these policies will lose `{keys}` and apply to all matching quorum queues"
        ));
    }

    // A policy can't be empty. Deleting it would let a lower-priority policy take over, and that
    // one might drop messages.
    if definition.is_empty() && !is_operator_policy {
        definition.insert("queue-leader-locator".to_owned(), "balanced".into());
    }
    if replace_overflow(definition.get_mut("overflow")) {
        differences.push(format!("{NO_DLX}, so these policies will use `reject-publish`"));
    }
    differences
}

/// Replaces `reject-publish-dlx`, which would make a full quorum queue drop confirmed messages.
/// Returns whether it was set.
fn replace_overflow(strategy: Option<&mut Value>) -> bool {
    let Some(strategy) = strategy.filter(|strategy| **strategy == "reject-publish-dlx") else {
        return false;
    };
    *strategy = "reject-publish".into();
    true
}

fn is_classic_key(key: &str) -> bool {
    key.starts_with("ha-") || CLASSIC_KEYS.contains(&key)
}

fn is_classic(queue: &Value) -> bool {
    matches!(Queue::of(queue).kind(), None | Some("classic" | "rabbit_classic_queue"))
}

fn is_convertible(entry: &Value) -> bool {
    let queue = Queue::of(entry);
    is_classic(entry) && queue.is_durable && !queue.is_auto_delete
}

fn entries_mut<'a>(definitions: &'a mut Map<String, Value>, kind: &str) -> &'a mut [Value] {
    definitions.get_mut(kind).and_then(Value::as_array_mut).map_or(&mut [], Vec::as_mut_slice)
}
