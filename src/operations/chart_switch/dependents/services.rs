//! Compares each Service with what it will be after the switch.

use std::collections::BTreeMap;

use anyhow::Result;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Comparison, Port, named, read_kind};
use crate::kube::objects::selector::Selector;
use crate::kube::objects::{self, Metadata, ServicePort};
use crate::operations::deploy::omission::Omission;
use crate::rabbitmq::protocols::CLUSTERING_PORTS;

const KIND: &str = "Service";

/// The fields that decide where clients find a Service and who gets through, with their defaults.
fn address_fields() -> [(&'static str, Value); 11] {
    [
        ("type", json!("ClusterIP")),
        ("clusterIP", json!("")),
        ("externalIPs", json!([])),
        ("externalTrafficPolicy", json!("Cluster")),
        ("internalTrafficPolicy", json!("Cluster")),
        ("ipFamilyPolicy", json!("SingleStack")),
        ("allocateLoadBalancerNodePorts", json!(true)),
        ("loadBalancerClass", json!("")),
        ("loadBalancerIP", json!("")),
        ("loadBalancerSourceRanges", json!([])),
        ("sessionAffinity", json!("None")),
    ]
}

/// Unlike [`objects::Service`], this tells an omitted field from one that has its default value.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Service {
    pub(super) metadata: Metadata,
    pub(super) spec: Spec,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Spec {
    pub(super) ports: Vec<ServicePort>,
    selector: BTreeMap<String, String>,
    #[serde(flatten)]
    fields: BTreeMap<String, Value>,
}

impl Service {
    fn is_headless(&self) -> bool {
        self.spec.fields.get("clusterIP").is_some_and(|address| address == "None")
    }

    fn selector(&self) -> Selector {
        Selector::of(&self.spec.selector)
    }

    fn port(&self, number: u16) -> Option<&ServicePort> {
        self.spec.ports.iter().find(|port| port.port == number)
    }

    /// Helm removes what only the old chart set, and leaves alone what neither chart sets.
    fn upgraded(&self, deployed: &Self, mut next: Self) -> Self {
        let (live, old, new) = (&self.metadata, &deployed.metadata, &mut next.metadata);
        keep_unmanaged(&live.labels, &old.labels, &mut new.labels);
        keep_unmanaged(&live.annotations, &old.annotations, &mut new.annotations);
        keep_unmanaged(&self.spec.selector, &deployed.spec.selector, &mut next.spec.selector);
        keep_unmanaged(&self.spec.fields, &deployed.spec.fields, &mut next.spec.fields);

        for port in &self.spec.ports {
            let old = deployed.port(port.port);
            let was_pinned = old.is_some_and(|old| old.node_port.is_some());
            match next.spec.ports.iter_mut().find(|new| new.port == port.port) {
                Some(new) if !was_pinned => new.node_port = new.node_port.or(port.node_port),
                None if old.is_none() => next.spec.ports.push(port.clone()),
                _ => {}
            }
        }
        next
    }
}

fn keep_unmanaged<T: Clone>(
    live: &BTreeMap<String, T>,
    deployed: &BTreeMap<String, T>,
    next: &mut BTreeMap<String, T>,
) {
    for (key, value) in live.iter().filter(|(key, _)| !deployed.contains_key(*key)) {
        next.entry(key.clone()).or_insert_with(|| value.clone());
    }
}

pub(super) fn target(port: &ServicePort) -> Port {
    Port::deserialize(&port.target_port).unwrap_or(Port::Number(port.port))
}

pub(super) struct ServiceChange {
    pub(super) before: Service,
    pub(super) after: Service,
}

/// Returns the Services that lead to the brokers, before or after the switch.
pub(super) fn predict(comparison: &Comparison<'_>) -> Result<Vec<ServiceChange>> {
    let Comparison { old, new, live, deployed, next, .. } = comparison;

    // The chart's own Services can be compared even if the live ones couldn't be listed.
    let unseen = deployed.iter().filter(|it| named(live, KIND, objects::name(it)).is_none());

    let mut changes = Vec::new();
    for before in read_kind::<Service>(live.iter().chain(unseen), KIND)? {
        let in_chart = |chart: &[Value]| {
            named(chart, KIND, &before.metadata.name).map(objects::read::<Service>).transpose()
        };
        let after = match in_chart(next)? {
            Some(next) => before.upgraded(&in_chart(deployed)?.unwrap_or_default(), next),
            None => before.clone(),
        };

        // An empty selector matches nothing here.
        let selects_brokers = old.match_any(&before.selector()) || new.match_any(&after.selector());
        if selects_brokers && !after.spec.selector.is_empty() {
            changes.push(ServiceChange { before, after });
        }
    }
    Ok(changes)
}

pub(super) fn omissions(comparison: &Comparison<'_>, services: &[ServiceChange]) -> Vec<Omission> {
    let mut omissions = Vec::new();
    for ServiceChange { before, after } in services {
        let mut report = |change: String, is_breaking| {
            let text = format!("`{KIND}/{}` {change}", before.metadata.name);
            omissions.push(if is_breaking {
                Omission::breaking(text)
            } else {
                Omission::harmless(text)
            });
        };

        let follows_brokers = comparison.old.match_any(&before.selector())
            && comparison.new.match_any(&after.selector());
        if !follows_brokers && let Some(change) = comparison.changed_selection(&after.selector()) {
            report(change, true);
        }

        for change in changed_fields(before, after) {
            report(change, true);
        }

        // Clients of a headless Service connect straight to a pod, whatever ports it lists.
        for change in before.spec.ports.iter().filter_map(|it| changed_port(comparison, it, after))
        {
            report(change, !before.is_headless());
        }
    }
    omissions
}

fn changed_fields(before: &Service, after: &Service) -> Vec<String> {
    let mut changes = Vec::new();
    for (field, default) in address_fields() {
        let applies = !before.is_headless() || field == "clusterIP";
        let [old, new] = [before, after].map(|it| it.spec.fields.get(field));
        if !applies || old.unwrap_or(&default) == new.unwrap_or(&default) {
            continue;
        }

        let old = old.unwrap_or(&default);
        changes.push(match new {
            Some(new) => format!("changes `{field}` from {old} to {new}"),
            None => format!("no longer sets `{field}` to {old}"),
        });
    }

    // An annotation's value may be a secret.
    for (key, old) in &before.metadata.annotations {
        match after.metadata.annotation(key) {
            Some(new) if new == old => {}
            Some(_) => changes.push(format!("gets a different value for the annotation `{key}`")),
            None => changes.push(format!("loses the annotation `{key}`")),
        }
    }
    changes
}

fn changed_port(comparison: &Comparison<'_>, old: &ServicePort, after: &Service) -> Option<String> {
    // Nobody can rely on a port that leads nowhere.
    let old_target = comparison.old.resolve(&target(old))?;
    if CLUSTERING_PORTS.contains(&old_target) {
        return None;
    }

    let number = old.port;
    let Some(new) = after.port(number) else { return Some(format!("loses port {number}")) };
    let Some(new_target) = comparison.new.resolve(&target(new)) else {
        let name = new.target();
        return Some(format!("uses the container port `{name}`, which the new pods don't have"));
    };

    if new_target != old_target {
        return Some(format!("forwards port {number} to {new_target} instead of {old_target}"));
    }
    if new.name != old.name {
        return Some(format!("renames port {number} from `{}` to `{}`", old.name, new.name));
    }

    let node_port = old.node_port?;
    (new.node_port != old.node_port).then(|| format!("no longer asks for node port {node_port}"))
}
