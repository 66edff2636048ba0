//! Finds the entries of a definitions file that mqctl does not import into another cluster: temporary queues,
//! parameters that identify one cluster, and the user `guest` if everyone knows its password. An export of a running
//! broker contains all of them.

use std::collections::{BTreeMap, HashSet};

use serde_json::{Map, Value};

use super::content::{entries, version};
use super::{KINDS, counted_words};
use crate::tools::rabbitmq::{shovels, well_known_passwords};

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
    /// The profile's own user, or the user of a migration's shovels. Their passwords do not come from the file.
    Own,
}

/// The number of entries that are not imported, by reason and by the index of their kind in `KINDS`.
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
            (Reason::Configuration, "brokers take `cluster_tags` from `rabbitmq.conf` at each start"),
            (Reason::Guest, "the password of `guest` is well known"),
        ] {
            let counted = self.0.iter().filter(|((counted, _), _)| *counted == reason);
            let counted: Vec<String> = counted.map(|((_, kind), n)| counted_words(*n, KINDS[*kind].word)).collect();
            if !counted.is_empty() {
                lines.push(format!("left out: {}: {why}", counted.join(", ")));
            }
        }
        lines
    }
}

/// The virtual host and the name, which identify a queue or an exchange.
type Named<'a> = (&'a str, &'a str);

/// Decides which entries of one file are imported.
pub(super) struct ImportFilter<'a> {
    own_user: &'a str,
    keeps_auto_delete: bool,
    guest: bool,
    queues: HashSet<Named<'a>>,
    exchanges: HashSet<Named<'a>>,
}

impl<'a> ImportFilter<'a> {
    /// `keeps_auto_delete` must be set if mqctl moves the messages of durable queues after the import.
    pub(super) fn new(content: &'a Map<String, Value>, own_user: &'a str, keeps_auto_delete: bool) -> Self {
        let open =
            |user: &Value| user["name"] == GUEST && well_known_passwords::known(user, version(content)).is_some();
        let queues = entries(content, "queues").iter().filter(|queue| !is_temporary(queue, keeps_auto_delete));
        Self {
            own_user,
            keeps_auto_delete,
            guest: entries(content, "users").iter().any(open),
            queues: queues.map(|queue| named(queue, "name")).collect(),
            exchanges: entries(content, "exchanges").iter().map(|exchange| named(exchange, "name")).collect(),
        }
    }

    pub(super) fn reason(&self, kind: &str, entry: &Value) -> Option<Reason> {
        let text = |field: &str| entry[field].as_str().unwrap_or_default();
        let user = |name: &str| match name {
            shovels::USER => Some(Reason::Own),
            GUEST if self.guest => Some(Reason::Guest),
            _ => None,
        };
        match kind {
            "users" if text("name") == self.own_user => Some(Reason::Own),
            "users" => user(text("name")),
            "permissions" | "topic_permissions" => user(text("user")),
            "global_parameters" if text("name") == "cluster_tags" => Some(Reason::Configuration),
            "global_parameters" => identifies_a_cluster(text("name")).then_some(Reason::Identity),
            "parameters" => INTERNAL.contains(&text("component")).then_some(Reason::Identity),
            "queues" => is_temporary(entry, self.keeps_auto_delete).then_some(Reason::Client),
            "bindings" => self.dangles(entry).then_some(Reason::Client),
            _ => None,
        }
    }

    /// Returns whether the queue or the exchange at one end of the binding is not imported. RabbitMQ 4 refuses the
    /// whole file for such a binding.
    fn dangles(&self, binding: &Value) -> bool {
        let exchange = |field: &str| {
            let (vhost, name) = named(binding, field);
            is_built_in(name) || self.exchanges.contains(&(vhost, name))
        };
        let reaches = match binding["destination_type"].as_str() {
            Some("exchange") => exchange("destination"),
            _ => self.queues.contains(&named(binding, "destination")),
        };
        !reaches || !exchange("source")
    }
}

const GUEST: &str = "guest";

/// Components of runtime parameters in which a broker stores its own state.
/// Source: `rabbit_definitions:is_internal_runtime_parameter`.
const INTERNAL: [&str; 2] = ["exchange-delete-in-progress", "imported_definition_hash_value"];

/// Returns whether a global parameter identifies one cluster. `rabbitmqctl export_definitions` omits parameters that
/// begin with `internal`, but the management UI exports them. Federation uses the name of the cluster to recognize
/// messages that it has already seen.
fn identifies_a_cluster(parameter: &str) -> bool {
    parameter.starts_with("internal") || parameter == "cluster_name"
}

/// Returns whether every virtual host has this exchange.
pub(super) fn is_built_in(exchange: &str) -> bool {
    exchange.is_empty() || exchange.starts_with("amq.")
}

fn named<'a>(entry: &'a Value, field: &str) -> Named<'a> {
    (entry["vhost"].as_str().unwrap_or_default(), entry[field].as_str().unwrap_or_default())
}

/// Returns whether a queue is temporary. RabbitMQ 4.3 refuses queues that are neither durable nor exclusive.
fn is_temporary(queue: &Value, keeps_auto_delete: bool) -> bool {
    let is = |field: &str| queue[field] == true;
    let server_named = queue["name"].as_str().is_some_and(|name| name.starts_with("amq."));
    server_named || is("exclusive") || queue["durable"] == false || (is("auto_delete") && !keeps_auto_delete)
}

/// Removes the entries that are not imported, and counts them.
pub(super) fn leave_out(content: &mut Map<String, Value>, own_user: &str, keeps_auto_delete: bool) -> LeftOut {
    let mut left_out = LeftOut::default();
    let filter = ImportFilter::new(content, own_user, keeps_auto_delete);
    let decide = |kind: &super::Kind| -> Vec<Option<Reason>> {
        entries(content, kind.key).iter().map(|entry| filter.reason(kind.key, entry)).collect()
    };
    let decided = KINDS.each_ref().map(decide);
    for (n, (kind, reasons)) in KINDS.iter().zip(decided).enumerate() {
        for reason in reasons.iter().flatten().filter(|reason| **reason != Reason::Own) {
            *left_out.0.entry((*reason, n)).or_default() += 1;
        }
        if let Some(Value::Array(entries)) = content.get_mut(kind.key) {
            let mut reasons = reasons.into_iter();
            entries.retain(|_| reasons.next().flatten().is_none());
        }
    }
    left_out
}
