//! Finds all faults of a definitions file before a broker reads it. Entries that RabbitMQ would refuse and users that
//! everyone can log in as are errors. Entries that RabbitMQ imports, but that do not work afterwards, are warnings.

use std::collections::{BTreeSet, HashSet};

use serde_json::{Map, Value};

use super::known::{self, Support};
use super::left_out::{ImportFilter, Reason, is_built_in};
use super::{Document, KINDS, users};
use crate::chart::ChartRef;
use crate::profile::Profile;
use crate::profile::helm::chart_change;
use crate::tools::rabbitmq::versions::Series;
use crate::tools::yaml::walk;

/// One fault and the path of its value, such as `queues/3/arguments`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fault {
    pub(super) path: String,
    pub(super) text: String,
    pub(super) is_error: bool,
}

impl Fault {
    pub(super) fn error(path: &str, text: String) -> Self {
        Self { path: path.to_owned(), text, is_error: true }
    }

    pub(super) fn warning(path: &str, text: String) -> Self {
        Self { path: path.to_owned(), text, is_error: false }
    }
}

/// The check of one file against the profile's brokers, with the faults that it has found so far.
struct Checker<'a> {
    content: &'a Document,
    own_user: &'a str,
    filter: &'a ImportFilter<'a>,
    /// `None` if the image's tag contains no version.
    series: Option<Series>,
    /// The enabled plugins. For an external chart, all values of the profile as one text, because any of them may name
    /// a plugin.
    plugins: Vec<String>,
    /// Whether the profile lists all plugins, as it does for the built-in chart.
    lists_plugins: bool,
    found: Vec<Fault>,
    missing_plugins: BTreeSet<&'static str>,
}

/// Returns all faults, and the complete list for `plugins` if the profile lists plugins and lacks some.
pub(super) fn find(content: &Document, own_user: &str, profile: &Profile) -> (Vec<Fault>, Option<Vec<String>>) {
    let lists_plugins = profile.chart == ChartRef::Builtin;
    let plugins = if lists_plugins {
        profile.builtin_plugins().into_iter().map(str::to_owned).collect()
    } else {
        vec![Value::Object(profile.values.clone()).to_string()]
    };
    let filter = &ImportFilter::new(content, own_user, false);
    let series = Series::parse(&profile.image.tag);
    let mut checker = Checker {
        content,
        own_user,
        filter,
        series,
        plugins,
        lists_plugins,
        found: Vec::new(),
        missing_plugins: BTreeSet::new(),
    };
    checker.run();
    let lacks_plugins = lists_plugins && !checker.missing_plugins.is_empty();
    checker.plugins.extend(checker.missing_plugins.into_iter().map(str::to_owned));
    checker.plugins.retain(|plugin| !chart_change::BUILTIN_PLUGINS.contains(&plugin.as_str()));
    (checker.found, lacks_plugins.then_some(checker.plugins))
}

impl<'a> Checker<'a> {
    fn run(&mut self) {
        for (n, user) in self.imported("users") {
            let faults = users::faults(&user, self.content.version()).into_iter();
            self.found.extend(faults.map(|fault| Fault { path: format!("users/{n}/{}", fault.path), ..fault }));
        }
        self.virtual_hosts();
        for kind in ["permissions", "topic_permissions"] {
            self.permissions(kind);
        }
        self.parameters();
        self.policies();
        self.exchanges();
        self.queues();
        self.bindings();
        self.nulls();
    }

    /// Returns the series of the image, or a current series if the image's tag contains no version.
    fn series(&self) -> Series {
        self.series.unwrap_or(Series(4, 3))
    }

    fn names(&self, kind: &str) -> HashSet<String> {
        self.content.entries(kind).filter_map(|entry| Some(entry["name"].as_str()?.to_owned())).collect()
    }

    /// Returns the entries that are imported, with their indexes in the list.
    fn imported(&self, kind: &'static str) -> impl Iterator<Item = (usize, Value)> + use<'a> {
        let filter = self.filter;
        self.content.entries(kind).enumerate().filter(move |(_, entry)| filter.reason(kind, entry).is_none())
    }

    fn error(&mut self, path: String, text: String) {
        self.found.push(Fault { path, text, is_error: true });
    }

    fn warn(&mut self, path: String, text: String) {
        self.found.push(Fault { path, text, is_error: false });
    }

    /// Reports entries whose virtual host is not in the file. Every broker has the virtual host `/`, so the file may
    /// lack that one.
    fn virtual_hosts(&mut self) {
        let vhosts = self.names("vhosts");
        for kind in KINDS.iter().filter(|kind| kind.identity.contains(&"vhost")) {
            for (n, entry) in self.imported(kind.key) {
                let vhost = text_field(&entry, "vhost");
                if vhost != "/" && !vhosts.contains(vhost) {
                    let text = format!("virtual host `{vhost}` is not in the file: add it to `vhosts`");
                    self.error(format!("{}/{n}/vhost", kind.key), text);
                }
            }
        }
    }

    fn permissions(&mut self, kind: &'static str) {
        let users = self.names("users");
        for (n, permission) in self.imported(kind) {
            let user = text_field(&permission, "user");
            if user != self.own_user && !users.contains(user) {
                let text = format!("user `{user}` is not in the file: add it to `users`, or delete the permission");
                self.error(format!("{kind}/{n}/user"), text);
            }
        }
    }

    fn parameters(&mut self) {
        let queues = if self.content.count("parameters") > 0 { self.names("queues") } else { HashSet::new() };
        for (n, parameter) in self.imported("parameters") {
            let (component, name) = (text_field(&parameter, "component"), text_field(&parameter, "name"));
            let subject = format!("{component} `{name}`");
            self.require(&format!("parameters/{n}/component"), &subject, component, known::component(component));
            if component == "shovel" {
                self.shovel(n, name, &parameter, &queues);
            }
        }
    }

    /// Warns if the file lacks a queue that a shovel uses. A shovel to another broker uses queues of that broker, so
    /// only local addresses are checked.
    fn shovel(&mut self, n: usize, name: &str, shovel: &Value, queues: &HashSet<String>) {
        for (side, verb) in [("src", "reads from"), ("dest", "writes to")] {
            let uri = &shovel["value"][format!("{side}-uri")];
            let uri = uri.as_str().or_else(|| uri.get(0)?.as_str()).unwrap_or_default();
            let is_local =
                uri.split_once("://").is_some_and(|(_, rest)| rest.is_empty() || rest.starts_with(['/', '?']));
            let field = format!("{side}-queue");
            if let Some(queue) = shovel["value"][&field].as_str()
                && is_local
                && !queues.contains(queue)
            {
                let text = format!("shovel `{name}` {verb} the queue `{queue}`, which is not in the file");
                self.warn(format!("parameters/{n}/value/{field}"), text);
            }
        }
    }

    fn policies(&mut self) {
        const TARGETS: [&str; 6] = ["all", "queues", "exchanges", "classic_queues", "quorum_queues", "streams"];
        for (n, policy) in self.imported("policies") {
            let subject = format!("policy `{}`", text_field(&policy, "name"));
            let path = format!("policies/{n}/definition");
            let keys = policy["definition"].as_object().into_iter().flat_map(Map::keys);
            let mut removed = Vec::new();
            for key in keys {
                match known::policy_key(key, self.series()) {
                    Support::Removed(_) => removed.push(format!("`{key}`")),
                    support => self.require(&format!("{path}/{key}"), &subject, key, support),
                }
            }
            if !removed.is_empty() {
                let text = format!(
                    "{subject}: RabbitMQ 4.0 removed mirrored queues and refuses {}; delete these keys, and use quorum \
                     queues: `\"arguments\": {{\"x-queue-type\": \"quorum\"}}`",
                    removed.join(", ")
                );
                self.refused(path, text);
            }
            if let Some(target) = policy["apply-to"].as_str().filter(|target| !TARGETS.contains(target)) {
                let text = format!("{subject}: expected one of {}, found `{target}`", TARGETS.join(", "));
                self.error(format!("policies/{n}/apply-to"), text);
            }
        }
    }

    /// Adds an error if the image has a known version up to 4.3. For other images adds a warning, because RabbitMQ may
    /// accept the value.
    fn refused(&mut self, path: String, text: String) {
        let is_error = self.series.is_some_and(|series| series <= Series(4, 3));
        self.found.push(Fault { path, text, is_error });
    }

    fn exchanges(&mut self) {
        for (n, exchange) in self.imported("exchanges") {
            let (name, kind) = (text_field(&exchange, "name"), text_field(&exchange, "type"));
            if !is_built_in(name) {
                let support = known::exchange_type(kind, self.series());
                self.require(&format!("exchanges/{n}/type"), &format!("exchange `{name}`"), kind, support);
            }
        }
    }

    fn queues(&mut self) {
        for (n, queue) in self.imported("queues") {
            let arguments = &queue["arguments"];
            let (name, path) = (text_field(&queue, "name"), format!("queues/{n}/arguments"));
            let kind = arguments["x-queue-type"].as_str().unwrap_or("classic");
            if !["classic", "quorum", "stream"].contains(&kind) {
                let text = format!("queue `{name}`: expected the type classic, quorum or stream, found `{kind}`");
                self.refused(format!("{path}/x-queue-type"), text);
            }
            let refused = known::refused_arguments(kind).iter().filter(|key| !arguments[**key].is_null());
            for key in refused {
                let text = format!("queue `{name}`: RabbitMQ refuses `{key}` for a {kind} queue; delete it");
                self.refused(format!("{path}/{key}"), text);
            }
            if !arguments["x-ha-policy"].is_null() && self.series() >= Series(4, 0) {
                let text = format!("queue `{name}`: RabbitMQ 4.0 removed mirrored queues; use `x-queue-type: quorum`");
                self.warn(format!("{path}/x-ha-policy"), text);
            }
        }
        let mut transient = Vec::new();
        for (n, queue) in self.content.entries("queues").enumerate() {
            if queue["durable"] == false && queue["auto_delete"] != true && queue["exclusive"] != true {
                transient.push((n, text_field(&queue, "name").to_owned()));
            }
        }
        let text = "neither durable nor exclusive, which new versions of RabbitMQ refuse: mqctl leaves it out";
        self.warn_once("queues", &transient, text);
    }

    /// Warns about bindings to queues that are not in the file.
    fn bindings(&mut self) {
        if self.content.count("bindings") == 0 {
            return;
        }
        let queues = self.names("queues");
        let mut dangling = Vec::new();
        for (n, binding) in self.content.entries("bindings").enumerate() {
            let destination = text_field(&binding, "destination");
            let is_left_out = self.filter.reason("bindings", &binding) == Some(Reason::Client);
            if is_left_out && !queues.contains(destination) && !destination.starts_with("amq.") {
                dangling.push((n, destination.to_owned()));
            }
        }
        self.warn_once("bindings", &dangling, "not in the file, so mqctl leaves out the binding to it");
    }

    /// Reports `null` in the arguments of an entry or in the definition of a policy. RabbitMQ aborts the import with
    /// `null_not_allowed` and does not name the entry. Source: `rabbit_misc:to_amqp_table`.
    fn nulls(&mut self) {
        for kind in &KINDS {
            let field = if kind.key == "policies" { "definition" } else { "arguments" };
            for (n, entry) in self.imported(kind.key) {
                let values = entry.as_object().map(walk).unwrap_or_default();
                if let Some((path, _)) = values.iter().find(|(path, value)| path[0] == field && value.is_null()) {
                    let text =
                        format!("{}: RabbitMQ refuses `null`; write a value, or delete the key", kind.describe(&entry));
                    self.error(format!("{}/{n}/{}", kind.key, path.join("/")), text);
                }
            }
        }
    }

    /// Adds one warning for all of these entries, because an export of a busy broker has hundreds of them.
    fn warn_once(&mut self, kind: &str, named: &[(usize, String)], what: &str) {
        let Some((first, name)) = named.first() else { return };
        let more = if named.len() > 1 { format!(" (and {} more)", named.len() - 1) } else { String::new() };
        self.warn(format!("{kind}/{first}"), format!("`{name}` is {what}{more}"));
    }

    fn require(&mut self, path: &str, subject: &str, word: &str, support: Support) {
        let path = path.to_owned();
        match support {
            Support::Yes => {}
            Support::Plugin { stem, .. } if self.plugins.iter().any(|plugin| plugin.contains(stem)) => {}
            Support::Plugin { plugin, .. } => {
                self.missing_plugins.insert(plugin);
                let text = format!("{subject} needs the plugin `{plugin}`, which the profile does not enable");
                if self.lists_plugins { self.error(path, text) } else { self.warn(path, text) }
            }
            Support::Added(since) => {
                self.refused(path, format!("{subject}: RabbitMQ accepts `{word}` from {since} on; delete it"));
            }
            Support::Removed(since) => {
                self.refused(path, format!("{subject}: RabbitMQ {since} removed `{word}`; delete it"));
            }
            Support::Unknown => {
                let plain = self.lists_plugins && self.plugins.iter().all(|p| p.starts_with("rabbitmq_"));
                let text = format!("{subject}: RabbitMQ {} does not support `{word}`", self.series());
                if plain { self.refused(path, text) } else { self.warn(path, text) }
            }
        }
    }
}

fn text_field<'a>(entry: &'a Value, field: &str) -> &'a str {
    entry[field].as_str().unwrap_or_default()
}
