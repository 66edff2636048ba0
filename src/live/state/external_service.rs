//! The live state of the Service for external clients.

use std::fmt;

use schemars::JsonSchema;
use serde::Serialize;

use super::ClusterState;
use crate::kube::objects::{Service, ServicePort};
use crate::kube::target::RELEASE;
use crate::profile::exposure::{ExposedPort, host_port};
use crate::text::printable::one_line;

/// The annotation that holds a digest of what mqctl last applied. Fields added by other programs
/// don't affect it.
pub const EXPOSURE_DIGEST: &str = "mqctl/exposed";

/// The addresses and ports for clients outside the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExternalAddress {
    /// The Service type.
    kind: String,
    addresses: Vec<String>,
    /// Each port's name and number.
    ports: Vec<(String, u16)>,
}

/// How clients outside the cluster reach a Service. The lists are empty until it has an address.
#[derive(Default, Serialize, JsonSchema)]
pub(crate) struct ServiceSummary {
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) addresses: Vec<String>,
    pub(crate) ports: Vec<NamedPort>,
    /// A connection string for each port, without a password.
    pub(crate) connections: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct NamedPort {
    name: String,
    port: u16,
}

impl ExternalAddress {
    /// Returns `None` until the Service has an address. A node port is open on every node, but
    /// mqctl lists the brokers' nodes because it can get their addresses from the pods, without
    /// permission to read nodes.
    pub fn from_service(service: &Service, nodes: &[String]) -> Option<Self> {
        let kind = service.service_type().to_owned();
        let is_node_port = kind == "NodePort";
        let addresses =
            if is_node_port { nodes.to_vec() } else { service.load_balancer_addresses() };

        let mut ports = Vec::new();
        for port in &service.spec.ports {
            let number =
                if is_node_port { port.node_port.filter(|&number| number > 0)? } else { port.port };
            ports.push((port.name.clone(), number));
        }

        if addresses.is_empty() || ports.is_empty() {
            return None;
        }
        Some(Self { kind, addresses, ports })
    }

    fn address(&self) -> &str {
        self.addresses.first().map_or("", String::as_str)
    }

    /// One connection string for each port, with the first address and without a password.
    pub fn urls(&self, user: &str) -> Vec<String> {
        let mut urls = Vec::new();
        for (name, number) in &self.ports {
            if let Ok(port) = name.parse::<ExposedPort>() {
                urls.push(port.url(user, self.address(), *number));
            }
        }
        urls
    }

    /// The address and port for a connection test, and whether that port speaks AMQP. Prefers the
    /// plain AMQP port.
    pub fn test_address(&self) -> (&str, u16, bool) {
        let amqp = self.ports.iter().find(|(name, _)| name == ExposedPort::AMQP.name());
        let number = amqp.or(self.ports.first()).map_or(0, |(_, number)| *number);
        (self.address(), number, amqp.is_some())
    }

    pub(crate) fn summary(&self, user: &str) -> ServiceSummary {
        let ports = self.ports.iter().cloned().map(|(name, port)| NamedPort { name, port });
        ServiceSummary {
            kind: self.kind.clone(),
            addresses: self.addresses.clone(),
            ports: ports.collect(),
            connections: self.urls(user),
        }
    }
}

/// For example, `LoadBalancer 192.168.1.39:5672`. Ports are labeled if there are several.
impl fmt::Display for ExternalAddress {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut ports = Vec::new();
        for (name, number) in &self.ports {
            let address = host_port(self.address(), *number);
            ports.push(if self.ports.len() == 1 { address } else { format!("{name} {address}") });
        }

        write!(formatter, "{} {}", self.kind, ports.join(", "))?;
        if self.addresses.len() > 1 {
            write!(formatter, " and {} more", self.addresses.len() - 1)?;
        }
        Ok(())
    }
}

impl ClusterState {
    pub(crate) fn external_address(&self) -> Option<ExternalAddress> {
        ExternalAddress::from_service(self.external.as_ref()?, &self.nodes)
    }

    /// Keeps every command from treating another release's external Service as this one's.
    pub(crate) fn set_aside_foreign_service(&mut self, release: &str) {
        let owner = self.external.as_ref().and_then(|service| service.metadata.label(RELEASE));
        if let Some(owner) = owner.filter(|owner| *owner != release) {
            self.external_owner = Some(one_line(owner));
            self.external = None;
        }
    }
}

/// The address and allowed source ranges, for the status page.
pub(crate) fn describe(service: &Service, nodes: &[String]) -> String {
    let address = match ExternalAddress::from_service(service, nodes) {
        Some(address) => address.to_string(),
        None => format!("{}, no address yet", service.service_type()),
    };
    let ranges = &service.spec.load_balancer_source_ranges;
    if ranges.is_empty() { address } else { format!("{address}  ({})", ranges.join(", ")) }
}

/// The port's name, plus its port and target port if they aren't the standard ones.
pub(crate) fn describe_port(port: &ServicePort) -> String {
    let ServicePort { name, port, target_port, .. } = port;
    let is_usual = name
        .parse()
        .is_ok_and(|usual: ExposedPort| usual.number() == *port && *target_port == *port);
    if is_usual {
        name.clone()
    } else {
        format!("{name} {port} to {}", target_port.as_u64().unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::kube::objects;

    fn service(kind: &str, status: &Value) -> Service {
        objects::read(&json!({
            "metadata": {"labels": {"app.kubernetes.io/managed-by": "mqctl"}},
            "spec": {"type": kind, "ports": [
                {"name": "amqp", "port": 5672, "targetPort": 5672, "nodePort": 31672},
                {"name": "management", "port": 15672, "targetPort": 15672, "nodePort": 31567},
            ]},
            "status": status,
        }))
        .unwrap()
    }

    #[test]
    fn load_balancer_needs_an_address() {
        let pending = service("LoadBalancer", &json!({"loadBalancer": {}}));
        assert_eq!(ExternalAddress::from_service(&pending, &["10.0.0.1".into()]), None);
        assert!(pending.is_managed_by_mqctl());

        for ingress in [json!({"ip": "192.168.1.39"}), json!({"hostname": "192.168.1.39"})] {
            let service = service("LoadBalancer", &json!({"loadBalancer": {"ingress": [ingress]}}));
            let address = ExternalAddress::from_service(&service, &[]).unwrap();
            assert_eq!(
                address.to_string(),
                "LoadBalancer amqp 192.168.1.39:5672, management 192.168.1.39:15672"
            );
            assert_eq!(
                address.urls("app"),
                ["amqp://app@192.168.1.39:5672", "http://192.168.1.39:15672"]
            );
            assert_eq!(address.test_address(), ("192.168.1.39", 5672, true));
        }
    }

    #[test]
    fn node_port_uses_the_addresses_of_the_nodes() {
        let service = service("NodePort", &Value::Null);
        assert_eq!(ExternalAddress::from_service(&service, &[]), None);
        let address =
            ExternalAddress::from_service(&service, &["10.0.0.1".into(), "10.0.0.2".into()])
                .unwrap();
        assert_eq!(
            address.to_string(),
            "NodePort amqp 10.0.0.1:31672, management 10.0.0.1:31567 and 1 more"
        );
        assert_eq!(address.test_address(), ("10.0.0.1", 31672, true));
    }

    #[test]
    fn detects_services_of_other_programs_by_their_label() {
        let service = json!({"metadata": {"labels": {"app.kubernetes.io/managed-by": "Helm"}}});
        assert!(!objects::read::<Service>(&service).unwrap().is_managed_by_mqctl());
    }
}
