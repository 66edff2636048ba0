//! Checks that the Prometheus operator's monitors will still find the brokers.

use anyhow::Result;
use serde::Deserialize;

use super::services::{Service, ServiceChange, target};
use super::{Brokers, Comparison, Port, deciding_labels};
use crate::kube::objects::Metadata;
use crate::kube::objects::selector::Selector;
use crate::operations::deploy::omission::Omission;

/// A `PodMonitor` or a `ServiceMonitor`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Monitor {
    metadata: Metadata,
    spec: Spec,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    selector: Selector,
    namespace_selector: Namespaces,
    #[serde(alias = "podMetricsEndpoints")]
    endpoints: Vec<Endpoint>,
    job_label: String,
    target_labels: Vec<String>,
    pod_target_labels: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Namespaces {
    any: bool,
    match_names: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Endpoint {
    /// The name of a container port or a Service port, depending on the kind of monitor.
    port: Option<String>,
    port_number: Option<u16>,
    target_port: Option<Port>,
}

pub(super) fn omissions(
    comparison: &Comparison<'_>,
    services: &[ServiceChange],
) -> Result<Vec<Omission>> {
    let mut omissions = Vec::new();
    for kind in ["PodMonitor", "ServiceMonitor"] {
        for Monitor { metadata, spec } in comparison.kept::<Monitor>(kind)? {
            let changes = match kind {
                _ if !spec.watches(comparison.namespace) => continue,
                "PodMonitor" => spec.pod_changes(comparison),
                _ => spec.service_changes(comparison, services),
            };
            for change in changes {
                omissions.push(Omission::breaking(format!("`{kind}/{}` {change}", metadata.name)));
            }
        }
    }
    Ok(omissions)
}

impl Spec {
    fn watches(&self, own_namespace: &str) -> bool {
        let Namespaces { any, match_names } = &self.namespace_selector;
        *any || match_names.is_empty() || match_names.iter().any(|name| name == own_namespace)
    }

    fn pod_changes(&self, comparison: &Comparison<'_>) -> Vec<String> {
        if !comparison.old.match_any(&self.selector) {
            return Vec::new();
        }

        let mut changes = Vec::from_iter(comparison.changed_selection(&self.selector));
        for Endpoint { port, port_number, target_port } in &self.endpoints {
            let port = port.clone().map(Port::Name).or(port_number.map(Port::Number));
            let port = port.as_ref().or(target_port.as_ref());
            changes.extend(port.and_then(|port| comparison.lost_port(port)));
        }

        let copied = self.pod_target_labels.iter().chain([&self.job_label]);
        changes.extend(copied.filter_map(|key| lost_pod_label(comparison, key)));
        changes
    }

    fn service_changes(&self, comparison: &Comparison<'_>, all: &[ServiceChange]) -> Vec<String> {
        let selects = |service: &Metadata| self.selector.matches(service);

        let mut changes = Vec::new();
        for endpoint in &self.endpoints {
            let scrapes = |service: &Service, brokers: &Brokers<'_>| {
                selects(&service.metadata) && endpoint.is_served_by(service, brokers)
            };
            let old: Vec<_> =
                all.iter().filter(|it| scrapes(&it.before, &comparison.old)).collect();
            let new = all.iter().filter(|it| scrapes(&it.after, &comparison.new)).count();

            let Some(service) = old.first() else { continue };
            let (before, after) = (&service.before.metadata, &service.after.metadata);
            if new == 0 {
                let cause = deciding_labels(selects, before, after)
                    .unwrap_or_else(|| "a port that is renamed or removed".to_owned());
                changes.push(format!(
                    "will no longer scrape `Service/{}`, because it depends on {cause}",
                    before.name
                ));
            } else if new > old.len() {
                changes.push("will match another Service, and scrape each broker twice".to_owned());
            }

            let copied = self.target_labels.iter().chain([&self.job_label]);
            changes.extend(copied.filter_map(|key| lost_label(before, after, key)));
            let copied = self.pod_target_labels.iter();
            changes.extend(copied.filter_map(|key| lost_pod_label(comparison, key)));
        }
        changes
    }
}

impl Endpoint {
    fn is_served_by(&self, service: &Service, brokers: &Brokers<'_>) -> bool {
        let mut ports = service.spec.ports.iter();
        match (&self.port, &self.target_port) {
            (Some(name), _) => {
                ports.any(|port| port.name == *name && brokers.resolve(&target(port)).is_some())
            }
            (None, Some(port)) => brokers.declared(port).is_some(),
            (None, None) => true,
        }
    }
}

fn lost_pod_label(comparison: &Comparison<'_>, key: &str) -> Option<String> {
    lost_label(comparison.old.pods.first()?, comparison.new.pods.first()?, key)
}

fn lost_label(old: &Metadata, new: &Metadata, key: &str) -> Option<String> {
    (old.label(key)? != new.label(key).unwrap_or_default())
        .then(|| format!("copies the label `{key}` into its metrics, and that label changes"))
}
