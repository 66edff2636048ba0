//! Finds the definitions that the brokers have and a file lacks. Entries that belong to the profile, to mqctl, to
//! RabbitMQ or to connected clients never count. Pure.

use std::collections::HashSet;

use serde_json::Value;

use super::diff::has_same_properties;
use super::left_out::{ImportFilter, Reason, is_built_in, named};
use super::{Definitions, Document, KINDS, Kind, diff};
use crate::profile::Profile;
use crate::tools::rabbitmq::definitions::Identity;
use crate::tools::rabbitmq::shovels;

/// The beginnings of the names that plugins give to the queues and exchanges of their connections.
const PLUGIN_PREFIXES: [&str; 4] = ["mqtt-subscription-", "mqtt-will-", "stomp-subscription-", "federation: "];

impl Definitions {
    /// Returns the entries of the export that these definitions lack, in the order of `KINDS` and of their names.
    pub(crate) fn surplus(&self, exported: &Document, profile: &Profile) -> Vec<Identity> {
        let protected = Protected::new(exported, profile);
        let mut found = Vec::new();
        for kind in &KINDS {
            let (desired, first) = (self.document.index(kind), found.len());
            for entry in exported.entries(kind.key) {
                let name = kind.describe(&entry);
                let is_same = |other: &Value| kind.key != "bindings" || has_same_properties(other, &entry);
                let is_listed = self.left_out_names.contains(&name) || desired.find(&name).iter().any(is_same);
                if !is_listed && !protected.contains(kind.key, &entry) {
                    found.push(kind.identify(&entry));
                }
            }
            found[first..].sort_by(|one: &Identity, other| one.description.cmp(&other.description));
        }
        found
    }
}

impl Kind {
    pub(super) fn identify(&self, entry: &Value) -> Identity {
        let names = self.identity.iter().map(|field| entry[*field].as_str().unwrap_or_default().to_owned()).collect();
        let arguments = diff::pairs(&entry["arguments"]).filter(|_| self.key == "bindings").unwrap_or_default();
        let arguments = arguments.into_iter().map(|(key, value)| (key.to_owned(), value.clone())).collect();
        Identity { kind: self.key, names, arguments, description: self.describe(entry) }
    }
}

impl Identity {
    pub(crate) fn is_in_vhost(&self, vhost: &str) -> bool {
        KINDS.iter().any(|kind| kind.key == self.kind && kind.identity[0] == "vhost") && self.names[0] == vhost
    }
}

impl Document {
    /// Returns the virtual hosts that RabbitMQ refuses to delete. Source: RabbitMQ documentation, Virtual Hosts,
    /// "Deletion Protection".
    pub(crate) fn protected_vhosts(&self) -> Vec<String> {
        let protected = self.entries("vhosts").filter(|vhost| vhost["metadata"]["protected_from_deletion"] == true);
        protected.filter_map(|vhost| Some(vhost["name"].as_str()?.to_owned())).collect()
    }

    /// Returns the descriptions of those entries that still exist.
    pub(crate) fn remaining(&self, entries: &[Identity]) -> Vec<String> {
        let mut remaining = Vec::new();
        for kind in &KINDS {
            let index = self.index(kind);
            let exists =
                |entry: &&Identity| index.find(&entry.description).iter().any(|other| kind.identify(other) == **entry);
            remaining.extend(entries.iter().filter(exists).map(|entry| entry.description.clone()));
        }
        remaining
    }
}

/// The entries of an export that have another owner than the file.
struct Protected<'a> {
    filter: ImportFilter<'a>,
    users: HashSet<String>,
    vhosts: HashSet<&'a str>,
    /// The queues and the exchanges of connections, whose bindings belong to these connections too.
    queues: HashSet<String>,
    exchanges: HashSet<String>,
}

impl<'a> Protected<'a> {
    fn new(exported: &Document, profile: &'a Profile) -> Self {
        let own_user = &profile.credentials.username;
        // `upgrade` deletes the users that were once in `users`.
        let is_managed = |user: &Value| diff::tags(user).iter().any(|tag| tag.starts_with("mqctl:"));
        let managed = exported.entries("users").filter(is_managed);
        let mut users: HashSet<String> = managed.filter_map(|user| Some(user["name"].as_str()?.to_owned())).collect();
        users.extend(profile.users.iter().map(|user| user.name.clone()).chain([own_user.clone()]));
        let permissions = profile.users.iter().flat_map(|user| &user.permissions);
        let vhosts = permissions.map(|permission| permission.vhost.as_str()).chain(["/"]).collect();
        let [queues, exchanges] = ["queues", "exchanges"].map(|kind| {
            exported.entries(kind).filter(belongs_to_connection).map(|entry| named(&entry, "name")).collect()
        });
        Self { filter: ImportFilter::new(exported, own_user, false), users, vhosts, queues, exchanges }
    }

    fn contains(&self, kind: &str, entry: &Value) -> bool {
        let text = |field: &str| entry[field].as_str().unwrap_or_default();
        let is_protected = match kind {
            "vhosts" => self.vhosts.contains(text("name")),
            "users" => self.users.contains(text("name")),
            "permissions" | "topic_permissions" => self.users.contains(text("user")),
            "global_parameters" => text("name") == "imported_definition_hash_value",
            "parameters" => text("name").starts_with(shovels::PREFIX),
            "exchanges" | "queues" => is_built_in(text("name")) || belongs_to_connection(entry),
            "bindings" => {
                let destinations = if text("destination_type") == "queue" { &self.queues } else { &self.exchanges };
                text("source").is_empty()
                    || self.exchanges.contains(&named(entry, "source"))
                    || destinations.contains(&named(entry, "destination"))
            }
            _ => false,
        };
        is_protected || self.filter.reason(kind, entry).is_some_and(|reason| reason != Reason::Guest)
    }
}

/// Returns whether a queue or an exchange exists only for a client, or only as long as a client uses it.
fn belongs_to_connection(entry: &Value) -> bool {
    let name = entry["name"].as_str().unwrap_or_default();
    entry["auto_delete"] == true
        || entry["durable"] == false
        || diff::pairs(&entry["arguments"]).is_some_and(|arguments| arguments.contains_key("x-expires"))
        || PLUGIN_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}
