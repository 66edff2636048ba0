//! Finds the entries that shouldn't be imported into another cluster: temporary queues, parameters
//! that identify a cluster, and the `guest` user if its password is well known. An export from a
//! running broker contains all of these.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use serde_json::Value;

use super::document::text_field;
use super::entry::Queue;
use super::exported::pairs;
use super::{DefinitionsDocument, KINDS};
use crate::rabbitmq::users::GUEST;
use crate::rabbitmq::{shovels, well_known_passwords};

/// What the import is for. A migration skips fewer entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImportPurpose {
    File,
    /// Keeps durable auto-delete queues, because their messages move too.
    Migration,
    /// Also keeps `guest` with a well-known password, because applications may log in with it.
    MigrationWithGuest,
    /// Only the shovels and federation upstreams, which a migration leaves for last.
    Links,
}

impl ImportPurpose {
    pub(super) fn is_migration(self) -> bool {
        self != Self::File
    }
}

/// The runtime parameter components where a broker stores its own state. Source:
/// `rabbit_definitions:is_internal_runtime_parameter`.
const INTERNAL: [&str; 2] = ["exchange-delete-in-progress", "imported_definition_hash_value"];

/// The runtime parameter components that move messages as soon as they're imported.
const LINKS: [&str; 3] = ["shovel", "federation-upstream", "federation-upstream-set"];

/// Why an entry is not imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    /// A temporary queue, or a binding whose queue or exchange is not imported.
    Client,
    /// A parameter that identifies a cluster, and so must not be shared with another.
    Identity,
    /// A parameter that brokers overwrite from their configuration at startup.
    Configuration,
    /// The `guest` user with a well-known password, and its permissions.
    Guest,
    /// A permission that would restrict the profile's user on the default virtual host.
    Restriction,
    /// The profile's own user or the migration's shovel user. Their passwords don't come from the
    /// file.
    Own,
    /// It belongs to another stage of the migration.
    OtherStage,
}

/// Counts of skipped entries, keyed by reason and by index into `KINDS`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeftOut(BTreeMap<(Reason, usize), usize>);

impl LeftOut {
    /// Returns a string such as `4 skipped`, or `None` if nothing was skipped.
    pub(crate) fn summary(&self) -> Option<String> {
        let all: usize = self.0.values().sum();
        (all > 0).then(|| format!("{all} skipped"))
    }

    /// Returns one warning for each reason.
    pub(crate) fn lines(&self) -> Vec<String> {
        self.describe("skipping")
    }

    /// Like `lines`, but worded as notes under a plan step.
    pub(crate) fn notes(&self) -> Vec<String> {
        self.describe("Will skip")
    }

    fn describe(&self, verb: &str) -> Vec<String> {
        let mut lines = Vec::new();
        for (reason, why) in [
            (Reason::Client, "created by clients when they connect"),
            (Reason::Identity, "specific to the exported cluster"),
            (Reason::Configuration, "brokers read `cluster_tags` from `rabbitmq.conf` at startup"),
            (Reason::Guest, "`guest` has a well-known password"),
            (Reason::Restriction, "the profile's user keeps full access to virtual host `/`"),
        ] {
            let counted: Vec<String> = self
                .0
                .iter()
                .filter(|((other, _), _)| *other == reason)
                .map(|((_, kind), number)| KINDS[*kind].count(*number))
                .collect();
            if !counted.is_empty() {
                lines.push(format!("{verb} {} ({why})", counted.join(", ")));
            }
        }
        lines
    }
}

/// Decides which of a file's entries to import.
pub(super) struct ImportFilter<'a> {
    own_user: &'a str,
    purpose: ImportPurpose,
    /// Whether the file defines `guest` with a well-known password.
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

        Self { own_user, purpose, has_open_guest, queues, exchanges }
    }

    /// `None` if the entry is imported.
    pub(super) fn reason(&self, kind: &str, entry: &Value) -> Option<Reason> {
        let is_link = kind == "parameters" && LINKS.contains(&text_field(entry, "component"));
        if self.purpose.is_migration() && is_link != (self.purpose == ImportPurpose::Links) {
            return Some(Reason::OtherStage);
        }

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
            "queues" if is_temporary(entry, self.purpose.is_migration()) => Some(Reason::Client),
            "bindings" if self.dangles(entry) => Some(Reason::Client),
            _ => None,
        }
    }

    /// Returns the reason to skip both this user and its permissions.
    fn reason_for_user(&self, name: &str) -> Option<Reason> {
        match name {
            shovels::USER => Some(Reason::Own),
            GUEST if self.has_open_guest => Some(Reason::Guest),
            _ => None,
        }
    }

    /// Returns whether either end of the binding isn't imported. One such binding makes RabbitMQ 4
    /// reject the whole file.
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

/// `rabbitmqctl export_definitions` omits parameters that start with `internal`, but the management
/// UI exports them. Federation uses the cluster name to recognize messages it has already seen.
fn identifies_a_cluster(parameter: &str) -> bool {
    parameter.starts_with("internal") || parameter == "cluster_name"
}

/// Returns whether every virtual host has this exchange.
pub(super) fn is_built_in(exchange: &str) -> bool {
    exchange.is_empty() || exchange.starts_with("amq.")
}

/// Joins the virtual host and the name in `field` into a unique key for a queue or exchange.
pub(super) fn qualified_name(entry: &Value, field: &str) -> String {
    format!("{}\0{}", text_field(entry, "vhost"), text_field(entry, field))
}

/// Returns whether a permission or topic permission grants less than full access.
pub(super) fn restricts(permission: &Value) -> bool {
    let patterns = ["configure", "write", "read"].map(|field| permission[field].as_str());
    patterns.into_iter().flatten().any(|pattern| !matches!(pattern, ".*" | "^.*" | "^.*$"))
}

/// Non-durable queues count as temporary, because RabbitMQ 4.3 rejects them unless they're
/// exclusive.
fn is_temporary(entry: &Value, keeps_auto_delete: bool) -> bool {
    let queue = Queue::of(entry);
    let is_server_named = queue.name.starts_with("amq.");
    is_server_named
        || queue.is_exclusive
        || !queue.is_durable
        || (queue.is_auto_delete && !keeps_auto_delete)
}

/// Removes the entries that shouldn't be imported, and returns their counts and names.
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

            // RabbitMQ 4 always exports `cluster_tags`, even if the list is empty.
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
