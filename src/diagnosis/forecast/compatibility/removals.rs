//! Predicts what will break when a change removes a plugin, a listener or TLS. It compares rendered
//! objects, so it works the same way for every chart.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::Value;

use crate::kube::objects::container::Container;
use crate::kube::objects::{Service, ServicePort, rabbitmq_cluster};
use crate::live::applications::Applications;
use crate::live::rendered::RenderedRelease;
use crate::rabbitmq::service_level::{Intended, Restriction};
use crate::rabbitmq::traffic::{BrokerFeatures, FeatureUse, Part, TrafficQuery};
use crate::rabbitmq::versions::Series;
use crate::system::conf;
use crate::system::secret::Secret;
use crate::text::numbers::format_number;
use crate::text::printable::one_line;

/// What [`Removals::breakage`] needs from the brokers.
pub(crate) const QUERY: TrafficQuery<'_> =
    TrafficQuery { parts: &[Part::Connections, Part::Features], ..super::QUERY };

/// How many objects, and how many applications, a plan lists for each removal.
const LISTED: usize = 8;

/// The settings for each protocol's plain and TLS listeners, and their usual ports.
const LISTENERS: [(&str, u16, &str, u16); 6] = [
    ("listeners.tcp", 5672, "listeners.ssl", 5671),
    ("mqtt.listeners.tcp", 1883, "mqtt.listeners.ssl", 8883),
    ("stomp.listeners.tcp", 61613, "stomp.listeners.ssl", 61614),
    ("stream.listeners.tcp", 5552, "stream.listeners.ssl", 5551),
    ("web_mqtt.tcp", 15675, "web_mqtt.ssl", 15676),
    ("web_stomp.tcp", 15674, "web_stomp.ssl", 15673),
];

/// What the deployed revision offers clients and the next one doesn't.
pub(crate) struct Removals {
    plugins: BTreeSet<String>,
    next_plugins: BTreeSet<String>,
    /// How to describe the removal, by the broker's port.
    ports: BTreeMap<u16, String>,
}

impl Removals {
    /// `tag` is the next revision's image tag. Returns `None` if nothing is removed.
    pub(crate) fn between(
        deployed: &RenderedRelease,
        next: &RenderedRelease,
        tag: &str,
    ) -> Option<Self> {
        let (old, new) = (Offer::of(deployed)?, Offer::of(next)?);

        let mut plugins = &old.plugins - &new.plugins;
        if Series::parse(tag) >= Some(Series(4, 0)) {
            // The protocol is built in, and the plugin does nothing.
            plugins.remove("rabbitmq_amqp1_0");
        }

        let mut ports = BTreeMap::new();
        for (port, target) in &old.service_ports {
            if !new.service_ports.contains_key(port) {
                ports.insert(*target, format!("Service port {port}"));
            }
        }
        if let Some((old, new)) = old.listeners.zip(new.listeners) {
            for (port, has_tls) in &old - &new {
                let kind = if has_tls { "TLS" } else { "non-TLS" };
                ports.insert(port, format!("the {kind} listener on port {port}"));
            }
        }

        let removes = !plugins.is_empty() || !ports.is_empty();
        removes.then_some(Self { plugins, next_plugins: new.plugins, ports })
    }

    /// Tells the rollout to expect these removals. The plan asks for the release name if they're in
    /// use.
    pub(crate) fn intended(&self) -> Intended {
        let ended_logins = self.plugins.iter().filter_map(|plugin| {
            match plugin.strip_prefix("rabbitmq_auth_")?.split_once('_')? {
                ("backend", _) => Some(Restriction::Backends),
                _ => Some(Restriction::Mechanisms),
            }
        });

        Intended {
            ports: self.ports.keys().copied().collect(),
            plugins: self.plugins.clone(),
            planned: ended_logins.collect(),
            ..Intended::default()
        }
    }

    /// The plan's lines for each removal that something depends on.
    pub(crate) fn breakage(&self, applications: &Applications) -> Vec<String> {
        let mut affected: BTreeMap<String, Vec<&FeatureUse>> = BTreeMap::new();
        for broker in &applications.traffic.features {
            let stopped = self.stopped_plugins(broker);
            for usage in &broker.uses {
                // A plugin takes its listeners with it, so it's the better explanation.
                let plugin = usage.plugins.iter().find(|plugin| stopped.contains(*plugin));
                let plugin = plugin.map(|plugin| format!("plugin `{}`", one_line(plugin)));
                if let Some(cause) = plugin.or_else(|| self.ports.get(&usage.port?).cloned()) {
                    affected.entry(cause).or_default().push(usage);
                }
            }
        }

        let mut lines = Vec::new();
        for (cause, uses) in affected {
            let objects = uses.iter().flat_map(|usage| &usage.objects);
            let clients = applications.group(uses.iter().flat_map(|usage| &usage.clients));

            lines.push(format!("Removing {cause} will break:"));
            lines.extend(list(objects.map(|(kind, name)| format!("{kind} {name}"))));
            lines.extend(list(clients.keys().map(|(name, user)| format!("{name}, user `{user}`"))));
        }
        lines
    }

    /// A plugin keeps running as long as an enabled one depends on it.
    fn stopped_plugins<'a>(&'a self, broker: &'a BrokerFeatures) -> BTreeSet<&'a String> {
        let remaining = broker.enabled.iter().filter(|plugin| !self.plugins.contains(*plugin));
        let running = broker.with_dependencies(remaining.chain(&self.next_plugins));
        &broker.with_dependencies(&self.plugins) - &running
    }
}

impl fmt::Display for Removals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plugins = self.plugins.iter().map(|plugin| format!("plugin `{plugin}`"));
        let all: Vec<String> = plugins.chain(self.ports.values().cloned()).collect();
        f.write_str(&all.join(", "))
    }
}

fn list(items: impl Iterator<Item = String>) -> Vec<String> {
    let items: BTreeSet<String> = items.collect();
    let mut lines: Vec<_> =
        items.iter().take(LISTED).map(|item| format!("  {}", one_line(item))).collect();
    if items.len() > LISTED {
        lines.push(format!("  and {} more", format_number(items.len() - LISTED)));
    }
    lines
}

/// What one revision offers clients.
struct Offer {
    plugins: BTreeSet<String>,
    /// Each port, and whether it uses TLS. `None` if the objects don't tell.
    listeners: Option<BTreeSet<(u16, bool)>>,
    /// The broker's port behind each Service port.
    service_ports: BTreeMap<u16, u16>,
}

impl Offer {
    /// Returns `None` if the objects don't include any brokers.
    fn of(revision: &RenderedRelease) -> Option<Self> {
        let plugins = revision.plugins();
        if let Some(cluster) = revision.of_kind(rabbitmq_cluster::KIND).next() {
            return Some(Self::of_operator(&cluster["spec"], plugins));
        }

        let files = revision.files(".conf");
        let has_all_listeners = !files.is_empty()
            && !revision
                .files("advanced.config")
                .iter()
                .any(|it| it.reveal().contains("_listeners"));
        let listeners =
            if has_all_listeners { listeners(files.iter().map(Secret::reveal)) } else { None };

        Some(Self {
            plugins,
            listeners,
            service_ports: service_ports(revision, revision.broker()?),
        })
    }

    /// The operator writes the listener settings and the Services itself.
    fn of_operator(spec: &Value, plugins: BTreeSet<String>) -> Self {
        let mut lines = Vec::new();
        for (plain, _, tls, tls_port) in LISTENERS {
            if spec["tls"]["secretName"].is_string() {
                let name = if tls.contains("listeners") { "default" } else { "port" };
                lines.push(format!("{tls}.{name} = {tls_port}"));
            }
            if spec["tls"]["disableNonTLSListeners"] == true {
                lines.push(format!("{plain} = none"));
            }
        }

        let rabbitmq = &spec["rabbitmq"];
        let files = lines.iter().map(String::as_str).chain(rabbitmq["additionalConfig"].as_str());
        Self { plugins, listeners: listeners(files), service_ports: BTreeMap::new() }
    }
}

/// Includes the listeners of disabled plugins, which is harmless because they have no clients.
/// Returns `None` if a port isn't a literal number.
fn listeners<'a>(files: impl Iterator<Item = &'a str>) -> Option<BTreeSet<(u16, bool)>> {
    let files: Vec<&str> = files.collect();

    let mut listeners = BTreeSet::new();
    for (plain, default_port, tls, _) in LISTENERS {
        for (prefix, default, has_tls) in [(plain, Some(default_port), false), (tls, None, true)] {
            let ports = conf::listener_ports(&files, prefix, default)?;
            listeners.extend(ports.into_iter().map(|port| (port, has_tls)));
        }
    }
    Some(listeners)
}

fn service_ports(revision: &RenderedRelease, broker: &Container) -> BTreeMap<u16, u16> {
    let services = Service::among(revision.of_kind("Service"));

    // A headless Service only provides addresses, so its ports make no difference.
    let ports = services.iter().filter(|it| !it.is_headless()).flat_map(|it| &it.spec.ports);
    let route =
        |port: &ServicePort| Some((port.port, broker.resolve_port(&port.target()).parse().ok()?));
    ports.filter_map(route).collect()
}
