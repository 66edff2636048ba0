//! Finds the queues that could lose messages when policies change. RabbitMQ applies a limit
//! immediately, even to messages that are already queued.
//!
//! Source: RabbitMQ documentation, Policies.

use std::collections::BTreeMap;

use serde_json::Value;

use super::document::text_field;
use super::entry::Queue;
use super::exported::{is_same, pairs};
use super::{Definitions, DefinitionsDocument, KINDS, Kind};
use crate::rabbitmq::definitions::Identity;
use crate::system::pattern::may_match;
use crate::text::plurals::named;

/// Policy keys that delete old or repeatedly redelivered messages, or an unused queue.
const AGE_LIMITS: [&str; 4] = ["delivery-limit", "expires", "max-age", "message-ttl"];

/// Policy keys that drop the oldest messages from a full queue, unless `overflow` rejects new ones
/// instead.
const LENGTH_LIMITS: [&str; 2] = ["max-length", "max-length-bytes"];

/// Policy keys that preserve messages RabbitMQ would otherwise drop.
const SAFEGUARDS: [&str; 5] =
    ["alternate-exchange", "dead-letter-exchange", "delivery-limit", "ha-mode", "overflow"];

/// The fields that determine which queues and exchanges a policy applies to.
const SCOPE: [&str; 3] = ["pattern", "apply-to", "priority"];

/// A policy or an operator policy.
pub(super) struct Policy {
    description: String,
    is_from_operator: bool,
    vhost: Value,
    /// Contains `pattern`, `apply-to`, `priority` and `definition`.
    fields: Value,
    priority: i64,
    matches: Box<dyn Fn(&str) -> bool>,
}

impl Policy {
    fn parse(kind: &Kind, entry: &Value) -> Option<Self> {
        let fields = match kind.key {
            "policies" => entry,
            "parameters" if entry["component"] == "operator_policy" => &entry["value"],
            _ => return None,
        };

        // Some versions export a parameter's value as a list of pairs.
        let fields: Value =
            pairs(fields)?.into_iter().map(|(key, value)| (key, value.clone())).collect();
        Some(Self {
            description: kind.describe(entry),
            is_from_operator: kind.key == "parameters",
            vhost: entry["vhost"].clone(),
            matches: Box::new(may_match(fields["pattern"].as_str()?)),
            priority: fields["priority"].as_i64().unwrap_or(0),
            fields,
        })
    }

    /// `key` is that of the entry's kind, such as `policies`.
    pub(super) fn from_entry(key: &str, entry: &Value) -> Option<Self> {
        Self::parse(KINDS.iter().find(|kind| kind.key == key)?, entry)
    }

    /// The matching policy with the highest priority.
    pub(super) fn applied_to<'a>(queue: &Value, policies: &'a [Self]) -> Option<&'a Self> {
        let matching = policies.iter().filter(|policy| policy.applies_to("queues", queue));
        matching.max_by_key(|policy| policy.priority)
    }

    pub(super) fn value(&self, key: &str) -> Option<&Value> {
        self.definition().get(key).copied()
    }

    fn definition(&self) -> BTreeMap<&str, &Value> {
        pairs(&self.fields["definition"]).unwrap_or_default()
    }

    fn all_in(document: &DefinitionsDocument) -> Vec<Self> {
        let mut policies = Vec::new();
        for kind in KINDS.iter().filter(|kind| matches!(kind.key, "policies" | "parameters")) {
            let entries = document.entries(kind.key);
            policies.extend(entries.filter_map(|entry| Self::parse(kind, &entry)));
        }
        policies
    }

    /// Returns the policies that will exist once the file is imported.
    fn after_import(file: &DefinitionsDocument, exported: &DefinitionsDocument) -> Vec<Self> {
        let imported = Self::all_in(file);
        let mut policies = Self::all_in(exported);
        policies.retain(|old| imported.iter().all(|new| new.description != old.description));
        policies.extend(imported);
        policies
    }

    /// `kind` is `queues` or `exchanges`. A queue of unknown type matches every type.
    pub(super) fn applies_to(&self, kind: &str, entry: &Value) -> bool {
        let queue_type = Queue::of(entry).kind();
        let fits_kind = match self.fields["apply-to"].as_str().unwrap_or("all") {
            "all" => true,
            target @ ("queues" | "exchanges") => target == kind,
            // `classic_queues`, `quorum_queues` or `streams`
            target => kind == "queues" && queue_type.is_none_or(|name| target.starts_with(name)),
        };
        fits_kind
            && self.vhost == entry["vhost"]
            && entry["name"].as_str().is_some_and(&self.matches)
    }

    /// A negative `delivery-limit` turns the limit off.
    fn limits(&self) -> BTreeMap<&str, &Value> {
        let mut keys = self.definition();
        let drops_oldest = keys.get("overflow").is_none_or(|overflow| **overflow == "drop-head");
        keys.retain(|key, value| {
            let deletes = AGE_LIMITS.contains(key) || (drops_oldest && LENGTH_LIMITS.contains(key));
            deletes && value.as_i64().is_none_or(|number| number >= 0)
        });
        keys
    }

    /// Returns the limits that are stricter than the previous policy's, such as `max-length 1000`.
    fn stricter_limits(&self, before: Option<&Self>) -> Vec<String> {
        let old_limits = before.map(Self::limits).unwrap_or_default();

        let mut stricter = Vec::new();
        for (key, new) in self.limits() {
            // Any change to a non-numeric limit, such as `7D`, counts as stricter.
            let is_stricter =
                old_limits.get(key).is_none_or(|&old| match (old.as_i64(), new.as_i64()) {
                    (Some(old), Some(new)) => new < old,
                    _ => old != new,
                });
            if is_stricter {
                stricter.push(format!("{key} {new}"));
            }
        }
        stricter
    }

    fn safeguards(&self) -> Vec<&'static str> {
        let keys = self.definition();
        SAFEGUARDS
            .into_iter()
            .filter(|key| keys.get(key).is_some_and(|value| **value != "drop-head"))
            .collect()
    }

    /// Compares the given fields, ignoring any that this policy omits.
    fn has_same(&self, other: &Self, fields: &[&str]) -> bool {
        self.description == other.description
            && fields.iter().all(|field| {
                self.fields[field].is_null() || is_same(&self.fields[field], &other.fields[field])
            })
    }

    fn is_unchanged_since(&self, before: &[Self]) -> bool {
        before.iter().any(|old| self.has_same(old, &SCOPE) && self.has_same(old, &["definition"]))
    }
}

/// Returns a warning if the entry is a policy or operator policy that is stricter than `existing`
/// and matches queues in `exported`.
pub(super) fn warning(
    kind: &Kind,
    entry: &Value,
    existing: Option<&Value>,
    exported: &DefinitionsDocument,
) -> Option<String> {
    let policy = Policy::parse(kind, entry)?;
    let before = existing
        .and_then(|old| Policy::parse(kind, old))
        .filter(|old| policy.has_same(old, &SCOPE));
    let limits = policy.stricter_limits(before.as_ref());
    if limits.is_empty() {
        return None;
    }

    let queues = exported.entries("queues").filter(|queue| policy.applies_to("queues", queue));
    let names: Vec<String> = queues.map(|queue| quoted_name(&queue)).collect();
    if names.is_empty() {
        return None;
    }

    Some(format!(
        "{} sets {}, so RabbitMQ may delete messages already in {}",
        policy.description,
        limits.join(", "),
        named(&names)
    ))
}

/// Warns about each policy that the import changes or overrides in a way that puts messages at
/// risk.
pub(super) fn displaced_by_import(
    file: &DefinitionsDocument,
    exported: &DefinitionsDocument,
) -> Vec<String> {
    let before = Policy::all_in(exported);
    let after = Policy::after_import(file, exported);
    let losses = displaced(&before, &after, exported, &[]);
    losses.into_iter().map(|(policy, loss)| format!("{policy} will be replaced: {loss}")).collect()
}

impl Definitions {
    /// Returns the policies in `surplus` whose removal would put messages at risk, each with the
    /// reason.
    pub(crate) fn needed_policies(
        &self,
        exported: &DefinitionsDocument,
        surplus: &[Identity],
    ) -> Vec<(String, String)> {
        let before = Policy::after_import(&self.document, exported);
        let mut after = Policy::after_import(&self.document, exported);
        after.retain(|policy| surplus.iter().all(|entry| entry.description != policy.description));
        displaced(&before, &after, exported, surplus)
    }

    /// Warns about every policy that sets limits. Used when the brokers' queues are unknown.
    pub(crate) fn limit_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for policy in Policy::all_in(&self.document) {
            let limits = policy.stricter_limits(None);
            if !limits.is_empty() {
                warnings.push(format!(
                    "{} sets {}, so RabbitMQ may delete messages on the existing volumes",
                    policy.description,
                    limits.join(", ")
                ));
            }
        }
        warnings
    }
}

/// Only the highest-priority matching policy applies, so a queue or exchange can lose a safeguard
/// or pick up the limits of an unchanged policy. Returns each old policy and what is lost, ignoring
/// `deleted` entries.
fn displaced(
    before: &[Policy],
    after: &[Policy],
    exported: &DefinitionsDocument,
    deleted: &[Identity],
) -> Vec<(String, String)> {
    if before.len() == after.len() && after.iter().all(|new| new.is_unchanged_since(before)) {
        return Vec::new();
    }

    let mut affected: BTreeMap<(&str, String), Vec<String>> = BTreeMap::new();
    for kind in KINDS.iter().filter(|kind| matches!(kind.key, "queues" | "exchanges")) {
        for entry in exported.entries(kind.key) {
            for is_from_operator in [false, true] {
                let Some(old) = effective(before, is_from_operator, kind, &entry) else { continue };
                let new = effective(after, is_from_operator, kind, &entry);

                let kept = new.map_or_else(Vec::new, Policy::safeguards);
                let lost = old.safeguards().into_iter().filter(|key| !kept.contains(key));
                let mut changes: Vec<String> = lost.map(|key| format!("no {key}")).collect();
                // `warning` reports the limits of new and changed policies.
                if let Some(uncovered) = new.filter(|new| new.is_unchanged_since(before)) {
                    changes.extend(uncovered.stricter_limits(Some(old)));
                }

                if !changes.is_empty() && !deleted.contains(&kind.identify(&entry)) {
                    affected
                        .entry((&old.description, changes.join(", ")))
                        .or_default()
                        .push(quoted_name(&entry));
                }
            }
        }
    }

    let mut losses = Vec::new();
    for ((policy, changes), names) in affected {
        let loss = format!("with {changes}, RabbitMQ may drop messages from {}", named(&names));
        losses.push((policy.to_owned(), loss));
    }
    losses
}

/// Returns the policy or operator policy in effect for a queue or exchange.
fn effective<'a>(
    policies: &'a [Policy],
    is_from_operator: bool,
    kind: &Kind,
    entry: &Value,
) -> Option<&'a Policy> {
    policies
        .iter()
        .filter(|policy| policy.is_from_operator == is_from_operator)
        .filter(|policy| policy.applies_to(kind.key, entry))
        .max_by_key(|policy| (policy.priority, &policy.description))
}

fn quoted_name(entry: &Value) -> String {
    format!("`{}`", text_field(entry, "name"))
}
