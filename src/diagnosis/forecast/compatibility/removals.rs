//! Predicts what will break when a change removes a plugin, a listener or TLS. It compares rendered
//! objects, so it works the same way for every chart.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::kube::objects::{Service, ServicePort, rabbitmq_cluster};
use crate::live::applications::Applications;
use crate::live::rendered::RenderedRelease;
use crate::rabbitmq::protocols::PROTOCOLS;
use crate::rabbitmq::service_level::{Intended, Restriction};
use crate::rabbitmq::traffic::{BrokerFeatures, FeatureUse, Part, TrafficQuery};
use crate::rabbitmq::versions::Series;
use crate::text::numbers::format_number;
use crate::text::printable::one_line;

/// What [`Removals::breakage`] needs from the brokers.
pub(crate) const QUERY: TrafficQuery<'_> =
    TrafficQuery { parts: &[Part::Connections, Part::Features], ..super::QUERY };

/// How many objects, and how many applications, a plan lists for each removal.
const LISTED: usize = 8;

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
        let has_brokers = |it: &RenderedRelease| {
            it.broker().is_some() || it.of_kind(rabbitmq_cluster::KIND).next().is_some()
        };
        if !has_brokers(deployed) || !has_brokers(next) {
            return None;
        }

        let next_plugins = next.plugins();
        let mut plugins = &deployed.plugins() - &next_plugins;
        if Series::parse(tag) >= Some(Series(4, 0)) {
            // The protocol is built in, and the plugin does nothing.
            plugins.remove("rabbitmq_amqp1_0");
        }

        let mut ports = BTreeMap::new();
        let remaining = service_ports(next);
        for (port, target) in service_ports(deployed) {
            if !remaining.contains_key(&port) {
                ports.insert(target, format!("Service port {port}"));
            }
        }

        // This includes the listeners of disabled plugins, which is harmless: they have no clients.
        for protocol in PROTOCOLS.into_iter().filter(|it| !it.is_for_operators()) {
            let Some((old, new)) = deployed.ports(protocol).zip(next.ports(protocol)) else {
                continue;
            };
            let kind = if protocol.uses_tls() { "TLS" } else { "non-TLS" };
            for port in old.into_iter().filter(|port| !new.contains(port)) {
                ports.insert(port, format!("the {kind} listener on port {port}"));
            }
        }

        let removes = !plugins.is_empty() || !ports.is_empty();
        removes.then_some(Self { plugins, next_plugins, ports })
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

/// The broker's port behind each Service port. The operator creates its own Services.
fn service_ports(revision: &RenderedRelease) -> BTreeMap<u16, u16> {
    let services = Service::among(revision.of_kind("Service"));

    // A headless Service only provides addresses, so its ports make no difference.
    let ports = services.iter().filter(|it| !it.is_headless()).flat_map(|it| &it.spec.ports);
    let route = |port: &ServicePort| {
        Some((port.port, revision.broker()?.resolve_port(&port.target()).parse().ok()?))
    };
    ports.filter_map(route).collect()
}
