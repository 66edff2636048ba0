//! Finds definitions that exist on the brokers but not in a file. Entries that belong to the
//! profile, mqctl, RabbitMQ or connected clients never count.

use std::collections::{BTreeMap, HashSet};

use serde_json::Value;

use super::diff::has_same_properties;
use super::document::text_field;
use super::entry::Queue;
use super::exported::{pairs, tags};
use super::left_out::{ImportFilter, ImportPurpose, Reason, is_built_in, qualified_name};
use super::{Definitions, DefinitionsDocument, KINDS, Kind};
use crate::profile::Profile;
use crate::rabbitmq::definitions::Identity;
use crate::rabbitmq::recreation::{HOLDING_PREFIX, LIMIT_POLICY_PREFIX};
use crate::rabbitmq::shovels;

/// The name prefixes that plugins use for per-connection queues and exchanges.
const PLUGIN_PREFIXES: [&str; 4] =
    ["mqtt-subscription-", "mqtt-will-", "stomp-subscription-", "federation: "];

impl Definitions {
    /// Returns the exported entries that aren't in these definitions, sorted by `KINDS` order and
    /// then by name.
    pub(crate) fn surplus(
        &self,
        exported: &DefinitionsDocument,
        profile: &Profile,
    ) -> Vec<Identity> {
        let protected = Protected::new(exported, profile);

        let mut surplus = Vec::new();
        for kind in &KINDS {
            let desired = self.document.index(kind);
            let mut of_kind = Vec::new();
            for entry in exported.entries(kind.key) {
                let name = kind.describe(&entry);
                let is_listed = self.left_out_names.contains(&name)
                    || desired
                        .find(&name)
                        .iter()
                        .any(|other| kind.key != "bindings" || has_same_properties(other, &entry));
                if !is_listed && !protected.contains(kind.key, &entry) {
                    of_kind.push(kind.identify(&entry));
                }
            }

            of_kind.sort_by(|left, right| left.description.cmp(&right.description));
            surplus.extend(of_kind);
        }
        surplus
    }
}

impl Kind {
    /// Arguments are part of the identity only for bindings.
    pub(super) fn identify(&self, entry: &Value) -> Identity {
        let arguments = match self.key {
            "bindings" => pairs(&entry["arguments"]).unwrap_or_default(),
            _ => BTreeMap::new(),
        };
        Identity {
            kind: self.key,
            names: self.identity.iter().map(|field| text_field(entry, field).to_owned()).collect(),
            arguments: arguments
                .into_iter()
                .map(|(key, value)| (key.to_owned(), value.clone()))
                .collect(),
            description: self.describe(entry),
        }
    }
}

impl Identity {
    pub(crate) fn is_in_vhost(&self, vhost: &str) -> bool {
        KINDS.iter().any(|kind| kind.key == self.kind && kind.identity[0] == "vhost")
            && self.names[0] == vhost
    }
}

impl DefinitionsDocument {
    /// Returns the virtual hosts that RabbitMQ refuses to delete. Source: RabbitMQ documentation,
    /// Virtual Hosts, "Deletion Protection".
    pub(crate) fn protected_vhosts(&self) -> Vec<String> {
        self.entries("vhosts")
            .filter(|vhost| vhost["metadata"]["protected_from_deletion"] == true)
            .filter_map(|vhost| Some(vhost["name"].as_str()?.to_owned()))
            .collect()
    }

    /// Describes the entries that still exist.
    pub(crate) fn remaining(&self, entries: &[Identity]) -> Vec<String> {
        let mut remaining = Vec::new();
        for kind in &KINDS {
            let index = self.index(kind);
            for entry in entries {
                let candidates = index.find(&entry.description);
                if candidates.iter().any(|other| kind.identify(other) == *entry) {
                    remaining.push(entry.description.clone());
                }
            }
        }
        remaining
    }
}

/// The exported entries that the file doesn't own.
struct Protected<'a> {
    filter: ImportFilter<'a>,
    users: HashSet<String>,
    vhosts: HashSet<&'a str>,
    /// Queues and exchanges that belong to a connection, as do their bindings.
    queues: HashSet<String>,
    exchanges: HashSet<String>,
}

impl<'a> Protected<'a> {
    fn new(exported: &DefinitionsDocument, profile: &'a Profile) -> Self {
        let own_user = &profile.credentials.username;

        // Users that were removed from `users` are left for `upgrade` to delete.
        let mut users: HashSet<String> = exported
            .entries("users")
            .filter(|user| tags(user).iter().any(|tag| tag.starts_with("mqctl:")))
            .filter_map(|user| Some(user["name"].as_str()?.to_owned()))
            .collect();
        users.insert(own_user.clone());

        let mut vhosts = HashSet::from(["/"]);
        for user in &profile.users {
            users.insert(user.name.clone());
            vhosts.extend(user.permissions.iter().map(|permission| permission.vhost.as_str()));
        }

        let [queues, exchanges] = ["queues", "exchanges"].map(|kind| {
            exported
                .entries(kind)
                .filter(belongs_to_connection)
                .map(|entry| qualified_name(&entry, "name"))
                .collect()
        });
        let filter = ImportFilter::new(exported, own_user, ImportPurpose::File);
        Self { filter, users, vhosts, queues, exchanges }
    }

    fn contains(&self, kind: &str, entry: &Value) -> bool {
        let name = text_field(entry, "name");
        let is_protected = match kind {
            "vhosts" => self.vhosts.contains(name),
            "users" => self.users.contains(name),
            "permissions" | "topic_permissions" => self.users.contains(text_field(entry, "user")),
            "global_parameters" => name == "imported_definition_hash_value",
            "parameters" => {
                [shovels::PREFIX, LIMIT_POLICY_PREFIX].iter().any(|it| name.starts_with(it))
            }
            "queues" if name.starts_with(HOLDING_PREFIX) => true,
            "exchanges" | "queues" => is_built_in(name) || belongs_to_connection(entry),
            "bindings" => self.contains_binding(entry),
            _ => false,
        };
        is_protected
            || self.filter.reason(kind, entry).is_some_and(|reason| reason != Reason::Guest)
    }

    fn contains_binding(&self, binding: &Value) -> bool {
        let destinations =
            if binding["destination_type"] == "queue" { &self.queues } else { &self.exchanges };
        text_field(binding, "source").is_empty()
            || self.exchanges.contains(&qualified_name(binding, "source"))
            || destinations.contains(&qualified_name(binding, "destination"))
    }
}

/// Returns whether a queue or exchange exists only for one client, or only while it's in use.
fn belongs_to_connection(entry: &Value) -> bool {
    let Queue { name, arguments, is_durable, is_auto_delete, .. } = Queue::of(entry);
    is_auto_delete
        || !is_durable
        || pairs(arguments).is_some_and(|arguments| arguments.contains_key("x-expires"))
        || PLUGIN_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}
