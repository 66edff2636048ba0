//! Differences between the external Service and the profile. Pure.

use std::time::Duration;

use serde_json::{Value, json};

use super::{Difference, DriftInput, DriftKind, Remedy};
use crate::cluster::ClusterState;
use crate::cluster::external_service::{EXPOSURE_DIGEST, describe_port};
use crate::profile::Release;
use crate::profile::exposure::{ExposedPort, Exposure, ServiceType, SourceRange};
use crate::tools::digest;
use crate::tools::kubectl::objects::{self, Service};
use crate::tools::target::Target;

/// The default time limit for an external address. A load balancer gets one within seconds, and on some clouds within a
/// minute.
pub const LIMIT: Duration = Duration::from_secs(120);

/// The input of the planner.
pub struct ExposeInput<'a> {
    pub release: &'a Release,
    pub state: &'a ClusterState,
    pub exposure: &'a Exposure,
    /// The time limit for the external address.
    pub timeout: Duration,
}

/// Returns how mqctl's external Service differs from the profile. The list is empty if the Service is missing. `None`
/// means no difference: the Service matches, the profile wants none, or the Service has another owner.
pub(crate) fn differences_to_profile(release: &Release, state: &ClusterState) -> Option<Vec<String>> {
    let exposure = release.profile.expose.as_ref()?;
    let input = ExposeInput { release, state, exposure, timeout: LIMIT };
    let Some(live) = &state.external else { return Some(Vec::new()) };
    let found = differences(live, &input, &manifest(&input));
    Some(found).filter(|found| live.is_managed_by_mqctl() && !found.is_empty())
}

/// Reports each Service that requests an address and does not have it: that of mqctl, and those of the chart.
pub(super) fn addresses(input: &DriftInput<'_>) -> Vec<Difference> {
    let services = input.state.external.iter().chain(&input.state.open_services);
    services.filter_map(|service| missing_address(service, &input.release.target)).collect()
}

/// Kubernetes accepts any `loadBalancerIP`. The load balancer may ignore it, for example if the address is taken.
pub(crate) fn missing_address(service: &Service, target: &Target) -> Option<Difference> {
    let (name, requested) = (&service.metadata.name, service.unassigned_ip()?);
    let assigned = service.load_balancer_addresses();
    let found = (!assigned.is_empty()).then(|| assigned.join(" and "));

    let message = match &found {
        Some(found) => format!("Service {name} has the address {found} instead of {requested}"),
        None => format!("Service {name} does not have the address {requested} yet"),
    };
    let remedy =
        Remedy::Command(target.kubectl(&["describe", "service", name]) + "   # shows the load balancer's events");
    let difference = Difference::new(DriftKind::Address, format!("Service/{name}"), message, remedy);
    Some(Difference { desired: Some(requested.to_owned()), found, ..difference })
}

pub(crate) fn ranges(ranges: &[SourceRange]) -> Vec<String> {
    ranges.iter().map(ToString::to_string).collect()
}

pub(crate) fn is_exposed(port: &str, exposure: &Exposure) -> bool {
    exposure.ports.iter().any(|exposed| exposed.name() == port)
}

/// Returns the manifest of the external Service. It refers to the brokers' ports by number, so that a listener can be
/// exposed even if the chart gives its port no name.
pub(crate) fn manifest(input: &ExposeInput<'_>) -> Value {
    let exposure = input.exposure;
    let port = |port: &ExposedPort| json!({"name": port.name(), "port": port.number(), "protocol": "TCP", "targetPort": port.number()});
    let mut spec = json!({
        "type": exposure.kind.name(), "selector": input.release.profile.pod_labels(),
        "ports": exposure.ports.iter().map(port).collect::<Vec<_>>(), "publishNotReadyAddresses": false,
    });
    if exposure.kind == ServiceType::LoadBalancer {
        spec["loadBalancerSourceRanges"] = json!(ranges(&exposure.source_ranges));
    }
    if let Some(ip) = exposure.ip {
        spec["loadBalancerIP"] = json!(ip);
    }
    // Clients outside the cluster get the same IP families as those inside.
    let policy = input.release.profile.values.get("service").and_then(|service| service["ipFamilyPolicy"].as_str());
    if let Some(policy) = policy.filter(|policy| !policy.is_empty()) {
        spec["ipFamilyPolicy"] = json!(policy);
    }
    let labels = input.release.target.own_labels();
    let mut annotations = json!(exposure.annotations);
    annotations[EXPOSURE_DIGEST] =
        json!(digest::sha256_prefix([spec.to_string().as_bytes(), annotations.to_string().as_bytes()], 16));
    json!({
        "apiVersion": "v1", "kind": "Service", "spec": spec,
        "metadata": {"name": input.release.names.external_service, "namespace": input.release.target.namespace, "labels": labels, "annotations": annotations},
    })
}

/// Returns how an existing Service differs from the requested one, in words. The list is empty if it matches.
pub(crate) fn differences(live: &Service, input: &ExposeInput<'_>, manifest: &Value) -> Vec<String> {
    let exposure = input.exposure;
    let list = |words: &[String]| if words.is_empty() { "none".to_owned() } else { words.join(" and ") };
    let ports: Vec<String> = exposure.ports.iter().map(|port| port.name().to_owned()).collect();
    let live_ports: Vec<String> = live.spec.ports.iter().map(describe_port).collect();
    let same_ports = ports.len() == live_ports.len() && ports.iter().all(|port| live_ports.contains(port));
    let ranges = ranges(&exposure.source_ranges);
    let mut found = Vec::new();
    if live.service_type() != exposure.kind.name() {
        found.push(format!("type {} instead of {}", exposure.kind.name(), live.service_type()));
    }
    if !same_ports {
        found.push(format!("ports {} instead of {}", list(&ports), list(&live_ports)));
    }
    if live.spec.load_balancer_source_ranges != ranges {
        found.push(format!(
            "source ranges {} instead of {}",
            list(&ranges),
            list(&live.spec.load_balancer_source_ranges)
        ));
    }
    if let Some(ip) = exposure.ip.map(|ip| ip.to_string()).filter(|ip| live.spec.load_balancer_ip.as_ref() != Some(ip))
    {
        found.push(format!("IP {ip} instead of {}", live.spec.load_balancer_ip.as_deref().unwrap_or("any")));
    }
    if json!(live.spec.selector) != manifest["spec"]["selector"] {
        found.push("selector for the brokers instead of another".to_owned());
    }
    if live.spec.publish_not_ready_addresses {
        found.push("endpoints of ready brokers instead of all brokers".to_owned());
    }
    let digest = objects::annotation(manifest, EXPOSURE_DIGEST);
    if found.is_empty() && live.metadata.annotation(EXPOSURE_DIGEST) != digest {
        found.push("other IP or annotations".to_owned());
    }
    found
}
