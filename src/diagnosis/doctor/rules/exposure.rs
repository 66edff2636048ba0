//! The rule for load balancers that let anyone talk to the brokers without TLS.

use std::collections::BTreeMap;

use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::kube::objects::Service;
use crate::live::client_path::Access;
use crate::profile::exposure::ExposedPort;
use crate::text::mqctl;
use crate::text::printable::one_line;

/// Symptom: none, until a stranger reads a password or guesses one.
/// Cause: a load balancer without source ranges forwards an unencrypted port.
/// Source: RabbitMQ documentation, Deployment Guidelines, "Firewall Configuration" and "TLS".
pub(super) fn plaintext(snapshot: &Snapshot) -> Vec<Finding> {
    // The release's own Services are known even to a user who may not list the others.
    let own = snapshot.cluster.open_services.iter().chain(&snapshot.cluster.external);
    let services: BTreeMap<&str, &Service> = own
        .chain(&snapshot.client_path.services)
        .map(|it| (it.metadata.name.as_str(), it))
        .collect();

    let open = services.into_values().filter(|it| it.admits_every_network() && !is_internal(it));
    open.filter_map(|service| finding(snapshot, service)).collect()
}

/// Every cloud has its own annotation for that, such as `networking.gke.io/load-balancer-type:
/// Internal` or `service.beta.kubernetes.io/azure-load-balancer-internal: "true"`.
fn is_internal(service: &Service) -> bool {
    let mut annotations =
        service.metadata.annotations.iter().filter(|it| it.0.contains("balancer"));
    annotations.any(|(key, value)| {
        value.eq_ignore_ascii_case("internal") || (key.contains("internal") && value != "false")
    })
}

fn finding(snapshot: &Snapshot, service: &Service) -> Option<Finding> {
    let broker = snapshot.brokers.iter().find(|it| service.selects(&it.pod.object.metadata))?;
    let (pod, container) = (&broker.pod.object.metadata, &broker.container);
    let access = Access { path: &snapshot.client_path, pod, container };

    let targets: Vec<u16> =
        service.spec.ports.iter().filter_map(|it| access.target_of(it)).collect();
    let mut ports = Vec::from(ExposedPort::ALL);
    ports.retain(|port| {
        targets.contains(&port.number())
            && !port.is_encrypted()
            && access.admitted(port.number()).is_none()
    });
    if ports.is_empty() {
        return None;
    }

    let name = one_line(&service.metadata.name);
    let ports: Vec<&str> = ports.iter().map(|port| port.name()).collect();
    let title =
        format!("Service {name} opens {} to every network, unencrypted", ports.join(" and "));
    let addresses = service.load_balancer_addresses();
    let finding = Finding::warning(ErrorCode::OpenPlaintext, title)
        .about(&name)
        .evidence_lines(addresses.iter().map(|it| format!("its address is {}", one_line(it))))
        .fix(restrict(snapshot, service))
        .risk("clients on other networks will be cut off");
    Some(finding)
}

fn restrict(snapshot: &Snapshot, service: &Service) -> Fix {
    let profile = &snapshot.profile;
    if service.metadata.name != snapshot.names.external_service || profile.discovered.is_some() {
        return Fix::manual("set `loadBalancerSourceRanges` wherever this Service is defined");
    }

    let expose = mqctl!["expose", profile.name];
    let fix = if profile.expose.is_some() {
        Fix::edit_profile("expose: {sourceRanges: [NETWORK]}").then(Fix::operation(expose))
    } else {
        Fix::operation(expose.args(["--source-range", "NETWORK"]))
    };
    fix.placeholder("NETWORK", "your clients' network, such as 10.0.0.0/8")
}
