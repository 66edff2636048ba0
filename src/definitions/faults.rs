//! Finds the problems in a definitions file before it reaches a broker.

use std::collections::{BTreeSet, HashMap, HashSet};

use serde_json::{Map, Value, json};

use super::document::text_field;
use super::entry::{Queue, default_queue_type};
use super::exported::pairs;
use super::fault::Fault;
use super::keys::{self, Repetitions};
use super::known::{self, Support};
use super::left_out::{ImportFilter, ImportPurpose, Reason, is_built_in};
use super::{DefinitionsDocument, KINDS, users};
use crate::chart::ChartRef;
use crate::profile::Profile;
use crate::profile::default_queue_type::DefaultQueueType;
use crate::profile::helm::chart_change::BUILTIN_PLUGINS;
use crate::rabbitmq::plugins;
use crate::rabbitmq::versions::{Series, Version};
use crate::system::secret::placeholder::variables_in;
use crate::system::yaml::walk;

/// Locating a fault parses its entry again.
const MAX_PER_ENTRY: usize = 20;

/// Checks one file against the profile's brokers, collecting faults as it goes.
struct Checker<'a> {
    content: &'a DefinitionsDocument,
    own_user: &'a str,
    filter: &'a ImportFilter<'a>,
    /// `None` if the image tag doesn't include a version.
    version: Option<Version>,
    /// The likely type of a queue for which the file specifies none.
    likely_queue_type: &'static str,
    /// The plugins that the profile enables.
    plugins: Vec<String>,
    /// Whether the profile lists all plugins, as it does for the built-in chart.
    lists_plugins: bool,
    faults: Vec<Fault>,
    missing_plugins: BTreeSet<&'static str>,
}

/// Returns all faults, plus a corrected `plugins` list if the profile's list is incomplete.
pub(super) fn find(
    content: &DefinitionsDocument,
    own_user: &str,
    profile: &Profile,
) -> (Vec<Fault>, Option<Vec<String>>) {
    let lists_plugins = profile.chart == ChartRef::Builtin;
    let plugins = profile.requested_plugins();

    let filter = ImportFilter::new(content, own_user, ImportPurpose::File);
    let mut checker = Checker {
        content,
        own_user,
        filter: &filter,
        version: known::release(&profile.image.tag),
        likely_queue_type: profile.default_queue_type().map_or("classic", DefaultQueueType::as_str),
        plugins,
        lists_plugins,
        faults: Vec::new(),
        missing_plugins: BTreeSet::new(),
    };
    checker.run();

    let Checker { faults, mut plugins, missing_plugins, .. } = checker;
    if !lists_plugins || missing_plugins.is_empty() {
        return (faults, None);
    }
    plugins.extend(missing_plugins.into_iter().map(str::to_owned));
    plugins.retain(|plugin| !BUILTIN_PLUGINS.contains(&plugin.as_str()));
    (faults, Some(plugins))
}

impl<'a> Checker<'a> {
    fn run(&mut self) {
        self.faults.extend(keys::in_header(self.content));
        self.check_entries();
        self.check_virtual_hosts();
        self.check_permissions("permissions");
        self.check_permissions("topic_permissions");
        self.check_parameters();
        self.check_policies();
        self.check_exchanges();
        self.check_queues();
        self.check_transient_queues();
        self.check_bindings();
        self.check_nulls();
        self.check_variables();
    }

    fn version(&self) -> Version {
        self.version.unwrap_or(Version(known::NEWEST, u64::MAX))
    }

    fn names(&self, kind: &str) -> HashSet<String> {
        self.content
            .entries(kind)
            .filter_map(|entry| Some(entry["name"].as_str()?.to_owned()))
            .collect()
    }

    /// Returns the entries that are imported, with their indexes in the list.
    fn imported(&self, kind: &'static str) -> impl Iterator<Item = (usize, Value)> + use<'a> {
        let filter = self.filter;
        self.content
            .entries(kind)
            .enumerate()
            .filter(move |(_, entry)| filter.reason(kind, entry).is_none())
    }

    fn error(&mut self, path: String, text: String) {
        self.faults.push(Fault::error(path, text));
    }

    fn warn(&mut self, path: String, text: String) {
        self.faults.push(Fault::warning(path, text));
    }

    /// Reports an error if mqctl's tables cover the image's version. Otherwise it's only a warning,
    /// because RabbitMQ might accept the value.
    fn refused(&mut self, path: String, text: String) {
        let is_error = self.version.is_some_and(|version| version.0 <= known::NEWEST);
        if is_error { self.error(path, text) } else { self.warn(path, text) }
    }

    /// Reports a reference to a user or a virtual host that the brokers may have.
    fn missing(&mut self, path: String, text: String, key: &'static str, name: &str) {
        let kind = KINDS.iter().find(|kind| kind.key == key);
        let unless = kind.map(|kind| (key, kind.describe(&json!({"name": name}))));
        self.faults.push(Fault { unless, ..Fault::error(path, text) });
    }

    /// The checks that look at one entry at a time.
    fn check_entries(&mut self) {
        let content = self.content;
        let is_export = content.version().is_some();
        let default_types = self.default_queue_types();

        for kind in &KINDS {
            let mut repetitions = Repetitions::new();
            for (index, entry) in self.imported(kind.key) {
                let mut faults =
                    keys::in_entry(kind, content.entry_text(kind.key, index).unwrap_or_default());
                faults.extend(repetitions.add(kind, &entry));
                match kind.key {
                    "users" => faults.extend(users::faults(&entry, content.version())),
                    "vhosts" if !is_export => faults.extend(keys::in_vhost(&entry)),
                    "exchanges" if !is_export => faults.extend(keys::in_exchange(&entry)),
                    "queues" => {
                        let default_type = default_types.get(text_field(&entry, "vhost"));
                        let default_type =
                            default_type.map_or(self.likely_queue_type, String::as_str);
                        faults.extend(keys::in_queue(&entry, default_type, is_export));
                    }
                    _ => {}
                }

                faults.sort_by_key(|fault| fault.weight);
                faults.truncate(MAX_PER_ENTRY);
                self.faults.extend(faults.into_iter().map(|it| it.in_entry(kind, index, &entry)));
            }
        }
    }

    /// Reports entries whose virtual host is not in the file. `/` is exempt, because every broker
    /// has it.
    fn check_virtual_hosts(&mut self) {
        let vhosts = self.names("vhosts");
        for kind in KINDS.iter().filter(|kind| kind.identity.contains(&"vhost")) {
            for (index, entry) in self.imported(kind.key) {
                let vhost = text_field(&entry, "vhost");
                if vhost != "/" && !vhosts.contains(vhost) {
                    let text =
                        format!("virtual host `{vhost}` is not in the file; add it to `vhosts`");
                    self.missing(format!("{}/{index}/vhost", kind.key), text, "vhosts", vhost);
                }
            }
        }
    }

    fn check_permissions(&mut self, kind: &'static str) {
        let users = self.names("users");
        for (index, permission) in self.imported(kind) {
            let user = text_field(&permission, "user");
            if user != self.own_user && !users.contains(user) {
                let text = format!(
                    "user `{user}` is not in the file; add it to `users`, or remove the \
                     permission"
                );
                self.missing(format!("{kind}/{index}/user"), text, "users", user);
            }
        }
    }

    fn check_parameters(&mut self) {
        // Avoid parsing every queue when there's nothing to check.
        if self.content.count("parameters") == 0 {
            return;
        }

        let queues = self.names("queues");
        for (index, parameter) in self.imported("parameters") {
            let component = text_field(&parameter, "component");
            let name = text_field(&parameter, "name");

            let path = format!("parameters/{index}/component");
            let subject = format!("{component} `{name}`");
            self.require(path, &subject, component, known::component(component));
            if component == "shovel" {
                self.check_shovel(index, name, &parameter, &queues);
            } else if component == "operator_policy" {
                let path = format!("parameters/{index}/value");
                let subject = format!("operator policy `{name}`");
                self.check_policy(&path, &subject, &parameter["value"], known::operator_policy_key);
            }
        }
    }

    /// Warns if a shovel uses a queue that's not in the file. Only local URIs are checked, since a
    /// remote broker has its own queues.
    fn check_shovel(&mut self, index: usize, name: &str, shovel: &Value, queues: &HashSet<String>) {
        for (side, action) in [("src", "reads from"), ("dest", "writes to")] {
            let uri = &shovel["value"][format!("{side}-uri")];
            let uri = uri.as_str().or_else(|| uri.get(0)?.as_str()).unwrap_or_default();
            let is_local = uri
                .split_once("://")
                .is_some_and(|(_, rest)| rest.is_empty() || rest.starts_with(['/', '?']));

            let field = format!("{side}-queue");
            if let Some(queue) = shovel["value"][&field].as_str()
                && is_local
                && !queues.contains(queue)
            {
                let text = format!(
                    "shovel `{name}` {action} the queue `{queue}`, which is not in the file"
                );
                self.warn(format!("parameters/{index}/value/{field}"), text);
            }
        }
    }

    fn check_policies(&mut self) {
        for (index, policy) in self.imported("policies") {
            let subject = format!("policy `{}`", text_field(&policy, "name"));
            self.check_policy(&format!("policies/{index}"), &subject, &policy, known::policy_key);
        }
    }

    fn check_policy(
        &mut self,
        path: &str,
        subject: &str,
        policy: &Value,
        support_for: fn(&str, Version) -> Support,
    ) {
        let mut removed = Vec::new();
        for key in pairs(&policy["definition"]).unwrap_or_default().into_keys() {
            match support_for(key, self.version()) {
                Support::Removed(_) => removed.push(format!("`{key}`")),
                support => self.require(format!("{path}/definition/{key}"), subject, key, support),
            }
        }
        if !removed.is_empty() {
            let text = format!(
                "{subject}: RabbitMQ 4.0 removed mirrored queues and rejects {}; remove the \
                 mirroring keys and use quorum queues: `\"arguments\": \
                 {{\"x-queue-type\": \"quorum\"}}`",
                removed.join(", ")
            );
            self.refused(format!("{path}/definition"), text);
        }

        let Some(target) = policy["apply-to"].as_str() else { return };
        let path = format!("{path}/apply-to");
        match known::policy_target(target, self.version()) {
            Support::Unknown => {
                let text = format!(
                    "{subject}: expected one of all, queues, exchanges, classic_queues, \
                     quorum_queues, streams, found `{target}`"
                );
                self.error(path, text);
            }
            support => self.require(path, subject, target, support),
        }
    }

    fn check_exchanges(&mut self) {
        for (index, exchange) in self.imported("exchanges") {
            let name = text_field(&exchange, "name");
            if is_built_in(name) {
                continue;
            }

            let kind = text_field(&exchange, "type");
            let path = format!("exchanges/{index}/type");
            let support = known::exchange_type(kind, self.version());
            self.require(path, &format!("exchange `{name}`"), kind, support);
        }
    }

    fn check_queues(&mut self) {
        let default_types = self.default_queue_types();

        for (index, entry) in self.imported("queues") {
            let queue = Queue::of(&entry);
            let name = queue.name;
            let path = format!("queues/{index}/arguments");

            if let Some(kind) = queue.declared_type {
                self.check_queue_type(format!("{path}/x-queue-type"), name, kind);
            }

            let default_type = default_types.get(text_field(&entry, "vhost"));
            self.check_arguments(&path, &queue, default_type.map(String::as_str));

            if queue.has_argument("x-ha-policy") && self.version().0 >= Series(4, 0) {
                let text = format!(
                    "queue `{name}`: RabbitMQ 4.0 removed mirrored queues; use \
                     `x-queue-type: quorum`"
                );
                self.warn(format!("{path}/x-ha-policy"), text);
            }
        }
    }

    /// Returns the default queue type of each virtual host that has one in the file.
    fn default_queue_types(&self) -> HashMap<String, String> {
        let mut types = HashMap::new();
        for vhost in self.content.entries("vhosts") {
            if let Some(kind @ ("classic" | "quorum" | "stream")) = default_queue_type(&vhost) {
                types.insert(text_field(&vhost, "name").to_owned(), kind.to_owned());
            }
        }
        types
    }

    fn check_queue_type(&mut self, path: String, name: &str, kind: &str) {
        match known::queue_type(kind, self.version()) {
            Support::Unknown => {
                let text = format!(
                    "queue `{name}`: expected type classic, quorum or stream, found `{kind}`"
                );
                self.refused(path, text);
            }
            support => self.require(path, &format!("queue `{name}`"), kind, support),
        }
    }

    /// Reports the arguments that the queue's type doesn't support. Where the outcome depends on
    /// the brokers, that's only a warning.
    fn check_arguments(&mut self, path: &str, queue: &Queue<'_>, default_type: Option<&str>) {
        let Queue { name, arguments, .. } = queue;

        // An import applies default queue types from 3.11 on.
        let default_type =
            if self.version().0 < Series(3, 11) { Some("classic") } else { default_type };
        let known_type = queue.declared_type.or(default_type);
        let kind = known_type.unwrap_or(self.likely_queue_type);

        for key in arguments.as_object().into_iter().flat_map(Map::keys) {
            if !known::refuses_argument(kind, key, self.version()) {
                continue;
            }

            let path = format!("{path}/{key}");
            let problem = format!("queue `{name}`: {kind} queues don't support `{key}`");
            if known_type.is_none() {
                let advice = "the import will fail if that's the default type; set `x-queue-type`";
                self.warn(path, format!("{problem}, so {advice}"));
            } else if self.version().0 > Series(3, 10) && known::once_ignored_argument(kind, key) {
                let advice = "the import will fail unless the queue already exists";
                self.warn(path, format!("{problem}, so {advice}"));
            } else {
                self.refused(path, format!("{problem}; remove it"));
            }
        }
    }

    fn check_transient_queues(&mut self) {
        let mut transient = Vec::new();
        for (index, entry) in self.content.entries("queues").enumerate() {
            let queue = Queue::of(&entry);
            if !queue.is_durable && !queue.is_auto_delete && !queue.is_exclusive {
                transient.push((index, queue.name.to_owned()));
            }
        }

        let problem = "neither durable nor exclusive, which recent RabbitMQ versions reject, so mqctl \
             will skip it";
        self.warn_once("queues", &transient, problem);
    }

    /// Warns about bindings to queues that are not in the file.
    fn check_bindings(&mut self) {
        if self.content.count("bindings") == 0 {
            return;
        }

        let queues = self.names("queues");
        let mut dangling = Vec::new();
        for (index, binding) in self.content.entries("bindings").enumerate() {
            let destination = text_field(&binding, "destination");
            let is_left_out = self.filter.reason("bindings", &binding) == Some(Reason::Client);
            if is_left_out && !queues.contains(destination) && !destination.starts_with("amq.") {
                dangling.push((index, destination.to_owned()));
            }
        }

        let problem = "not in the file, so mqctl will skip the binding to it";
        self.warn_once("bindings", &dangling, problem);
    }

    /// Reports `null` in an entry's arguments or a policy's definition. RabbitMQ aborts the import
    /// with `null_not_allowed` without saying which entry caused it. Source:
    /// `rabbit_misc:to_amqp_table`.
    fn check_nulls(&mut self) {
        for kind in &KINDS {
            let field = if kind.key == "policies" { "definition" } else { "arguments" };
            for (index, entry) in self.imported(kind.key) {
                let values = entry.as_object().map(walk).unwrap_or_default();
                if let Some((path, _)) =
                    values.iter().find(|(path, value)| path[0] == field && value.is_null())
                {
                    let text = format!(
                        "{}: RabbitMQ rejects `null`; set a value or remove the key",
                        kind.describe(&entry)
                    );
                    self.error(format!("{}/{index}/{}", kind.key, path.join("/")), text);
                }
            }
        }
    }

    /// Warns once for each variable, without quoting it, since it may be part of a URI's password.
    /// Users have their own checks.
    fn check_variables(&mut self) {
        const TEXT: &str = "contains a variable, which mqctl doesn't expand; use the real value";

        let mut seen = HashSet::new();
        for kind in KINDS.iter().filter(|kind| kind.key != "users") {
            for (index, entry) in self.imported(kind.key) {
                for (path, value) in entry.as_object().map(walk).unwrap_or_default() {
                    let variables = variables_in(value.as_str().unwrap_or_default());
                    if variables.iter().any(|variable| seen.insert(variable.text.to_owned())) {
                        let path = format!("{}/{index}/{}", kind.key, path.join("/"));
                        self.warn(path, TEXT.to_owned());
                    }
                }
            }
        }
    }

    /// Adds a single warning for all of these entries, because an export from a busy broker
    /// contains hundreds.
    fn warn_once(&mut self, kind: &str, entries: &[(usize, String)], problem: &str) {
        let Some(((index, name), others)) = entries.split_first() else { return };

        let mut text = format!("`{name}` is {problem}");
        if !others.is_empty() {
            text.push_str(&format!(" (and {} more)", others.len()));
        }
        self.warn(format!("{kind}/{index}"), text);
    }

    /// Reports `word` (a policy key, exchange type or component) unless the brokers accept it.
    fn require(&mut self, path: String, subject: &str, word: &str, support: Support) {
        match support {
            Support::Yes => {}
            Support::Plugin { provider, plugin } => {
                if self.plugins.iter().any(|enabled| plugins::starts(enabled, provider)) {
                    return;
                }
                self.missing_plugins.insert(plugin);
                let text = format!(
                    "{subject} requires the plugin `{plugin}`, which the profile does not enable"
                );
                if self.lists_plugins { self.error(path, text) } else { self.warn(path, text) }
            }
            Support::Added(since) => {
                let text = format!("{subject}: `{word}` requires RabbitMQ {since} or later");
                self.refused(path, text);
            }
            Support::Removed(since) => {
                let text = format!("{subject}: RabbitMQ {since} removed `{word}`; delete it");
                self.refused(path, text);
            }
            Support::NotForOperators => {
                let text = format!("{subject}: only regular policies can set `{word}`");
                self.refused(path, text);
            }
            Support::Unknown => {
                // Plugins are named after their type: `rabbitmq_lvc_exchange` provides `x-lvc`.
                let stem = word.trim_start_matches("x-").replace('-', "_");
                if !self.plugins.iter().any(|enabled| enabled.contains(&stem)) {
                    let text = format!(
                        "{subject}: the import will fail unless a plugin provides the type \
                         `{word}`"
                    );
                    self.warn(path, text);
                }
            }
        }
    }
}
