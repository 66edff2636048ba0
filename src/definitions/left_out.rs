//! Finds the entries of a definitions file that mqctl does not import into another cluster:
//! temporary queues, parameters that identify one cluster, and the user `guest` if everyone knows
//! its password. An export of a running broker contains all of them.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use serde_json::Value;

use super::diff::pairs;
use super::document::text_field;
use super::{DefinitionsDocument, KINDS};
use crate::rabbitmq::{shovels, well_known_passwords};

const GUEST: &str = "guest";

/// Why definitions are imported. A migration needs more of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImportPurpose {
    File,
    /// Keeps durable auto-delete queues, because their messages move too.
    Migration,
    /// Also keeps `guest` with a well-known password, because applications may log in with it.
    MigrationWithGuest,
}

impl ImportPurpose {
    pub(super) fn is_migration(self) -> bool {
        self != Self::File
    }
}

/// Components of runtime parameters in which a broker stores its own state.
/// Source: `rabbit_definitions:is_internal_runtime_parameter`.
const INTERNAL: [&str; 2] = ["exchange-delete-in-progress", "imported_definition_hash_value"];

/// Why an entry is not imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    /// A temporary queue, or a binding whose queue or exchange is not imported.
    Client,
    /// A parameter that identifies one cluster, so that two clusters must not have the same value.
    Identity,
    /// A parameter that brokers replace with the value from their configuration at each start.
    Configuration,
    /// The user `guest` with a password that everyone knows, and the permissions of this user.
    Guest,
    /// A permission that takes away the full access of the profile's user to the default virtual
    /// host.
    Restriction,
    /// The profile's own user, or the user of a migration's shovels. Their passwords do not come
    /// from the file.
    Own,
}

/// The number of entries that are not imported, by reason and by the index of their kind in
/// `KINDS`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeftOut(BTreeMap<(Reason, usize), usize>);

impl LeftOut {
    /// Returns a text such as `4 left out`, or `None` if no entry was counted.
    pub(crate) fn summary(&self) -> Option<String> {
        let all: usize = self.0.values().sum();
        (all > 0).then(|| format!("{all} left out"))
    }

    /// Returns one line for each reason.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (reason, why) in [
            (Reason::Client, "clients create them when they connect"),
            (Reason::Identity, "it identifies the cluster that was exported"),
            (
                Reason::Configuration,
                "brokers take `cluster_tags` from `rabbitmq.conf` at each start",
            ),
            (Reason::Guest, "the password of `guest` is well known"),
            (
                Reason::Restriction,
                "the user of the profile keeps its full access to the virtual host `/`",
            ),
        ] {
            let counted: Vec<String> = self
                .0
                .iter()
                .filter(|((other, _), _)| *other == reason)
                .map(|((_, kind), number)| KINDS[*kind].count(*number))
                .collect();
            if !counted.is_empty() {
                lines.push(format!("left out: {}: {why}", counted.join(", ")));
            }
        }
        lines
    }
}

/// Decides which entries of one file are imported.
pub(super) struct ImportFilter<'a> {
    own_user: &'a str,
    keeps_auto_delete: bool,
    /// Whether the file has the user `guest` with a well-known password.
    has_open_guest: bool,
    /// The queues and exchanges that bindings can refer to. Both are empty if the file has no
    /// bindings.
    queues: HashSet<String>,
    exchanges: HashSet<String>,
}

impl<'a> ImportFilter<'a> {
    pub(super) fn new(
        content: &DefinitionsDocument,
        own_user: &'a str,
        purpose: ImportPurpose,
    ) -> Self {
        let keeps_auto_delete = purpose.is_migration();
        let has_open_guest = purpose != ImportPurpose::MigrationWithGuest
            && content.entries("users").any(|user| {
                user["name"] == GUEST
                    && well_known_passwords::known(&user, content.version()).is_some()
            });

        let mut queues = HashSet::new();
        let mut exchanges = HashSet::new();
        if content.count("bindings") > 0 {
            let durable =
                content.entries("queues").filter(|queue| !is_temporary(queue, keeps_auto_delete));
            queues.extend(durable.map(|queue| qualified_name(&queue, "name")));
            exchanges.extend(
                content.entries("exchanges").map(|exchange| qualified_name(&exchange, "name")),
            );
        }

        Self { own_user, keeps_auto_delete, has_open_guest, queues, exchanges }
    }

    /// `None` if the entry is imported.
    pub(super) fn reason(&self, kind: &str, entry: &Value) -> Option<Reason> {
        let name = text_field(entry, "name");
        match kind {
            "users" if name == self.own_user => Some(Reason::Own),
            "users" => self.reason_for_user(name),
            "permissions" | "topic_permissions" => {
                let user = text_field(entry, "user");
                if user == self.own_user && entry["vhost"] == "/" && restricts(entry) {
                    return Some(Reason::Restriction);
                }
                self.reason_for_user(user)
            }
            "global_parameters" if name == "cluster_tags" => Some(Reason::Configuration),
            "global_parameters" if identifies_a_cluster(name) => Some(Reason::Identity),
            "parameters" if INTERNAL.contains(&text_field(entry, "component")) => {
                Some(Reason::Identity)
            }
            "queues" if is_temporary(entry, self.keeps_auto_delete) => Some(Reason::Client),
            "bindings" if self.dangles(entry) => Some(Reason::Client),
            _ => None,
        }
    }

    /// Why both this user and its permissions are left out.
    fn reason_for_user(&self, name: &str) -> Option<Reason> {
        match name {
            shovels::USER => Some(Reason::Own),
            GUEST if self.has_open_guest => Some(Reason::Guest),
            _ => None,
        }
    }

    /// Returns whether the queue or the exchange at one end of the binding is not imported.
    /// RabbitMQ 4 refuses the whole file for such a binding.
    fn dangles(&self, binding: &Value) -> bool {
        let has_destination = if binding["destination_type"] == "exchange" {
            self.has_exchange(binding, "destination")
        } else {
            self.queues.contains(&qualified_name(binding, "destination"))
        };
        !has_destination || !self.has_exchange(binding, "source")
    }

    fn has_exchange(&self, binding: &Value, end: &str) -> bool {
        is_built_in(text_field(binding, end))
            || self.exchanges.contains(&qualified_name(binding, end))
    }
}

/// Returns whether a global parameter identifies one cluster. `rabbitmqctl export_definitions`
/// omits parameters that begin with `internal`, but the management UI exports them. Federation uses
/// the name of the cluster to recognize messages that it has already seen.
fn identifies_a_cluster(parameter: &str) -> bool {
    parameter.starts_with("internal") || parameter == "cluster_name"
}

/// Returns whether every virtual host has this exchange.
pub(super) fn is_built_in(exchange: &str) -> bool {
    exchange.is_empty() || exchange.starts_with("amq.")
}

/// Returns the virtual host and the name in this field, which identify a queue or an exchange.
pub(super) fn qualified_name(entry: &Value, field: &str) -> String {
    format!("{}\0{}", text_field(entry, "vhost"), text_field(entry, field))
}

/// Returns whether a permission or a topic permission allows less than everything.
pub(super) fn restricts(permission: &Value) -> bool {
    let patterns = ["configure", "write", "read"].map(|field| permission[field].as_str());
    patterns.into_iter().flatten().any(|pattern| !matches!(pattern, ".*" | "^.*" | "^.*$"))
}

/// Returns whether a queue is temporary. RabbitMQ 4.3 refuses queues that are neither durable nor
/// exclusive.
fn is_temporary(queue: &Value, keeps_auto_delete: bool) -> bool {
    let is_server_named = text_field(queue, "name").starts_with("amq.");
    is_server_named
        || queue["exclusive"] == true
        || queue["durable"] == false
        || (queue["auto_delete"] == true && !keeps_auto_delete)
}

/// Removes the entries that are not imported. Returns their numbers and their names.
pub(super) fn leave_out(
    content: &mut DefinitionsDocument,
    own_user: &str,
    purpose: ImportPurpose,
) -> (LeftOut, BTreeSet<String>) {
    let filter = ImportFilter::new(content, own_user, purpose);

    let mut left_out = LeftOut::default();
    let mut names = BTreeSet::new();
    for (index, kind) in KINDS.iter().enumerate() {
        content.retain(kind.key, &mut |entry| {
            let Some(reason) = filter.reason(kind.key, entry) else { return true };

            // RabbitMQ 4 always exports `cluster_tags`, also if the list is empty.
            let has_no_tags = reason == Reason::Configuration
                && pairs(&entry["value"]).is_some_and(|tags| tags.is_empty());
            if reason != Reason::Own && !has_no_tags {
                *left_out.0.entry((reason, index)).or_default() += 1;
            }
            names.insert(kind.describe(entry));
            false
        });
    }
    (left_out, names)
}
