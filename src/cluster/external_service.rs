//! The Service for clients outside the cluster, as it exists in the cluster. Pure.

use serde_json::{Value, json};

use crate::profile::exposure::{ExposedPort, host_port};

/// The annotation with a digest of what mqctl applied last. Fields that other programs added do not change it.
pub const EXPOSURE_DIGEST: &str = "mqctl/exposed";

/// A Service with the name of mqctl's external Service.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ExternalService {
    /// Whether mqctl created the Service, as its label says.
    pub ours: bool,
    pub uid: String,
    pub kind: String,
    pub load_balancer_ip: Option<String>,
    pub ports: Vec<ServicePort>,
    pub source_ranges: Vec<String>,
    pub selector: Value,
    pub digest: Option<String>,
    /// Whether pods that are not ready also get connections.
    pub publishes_unready: bool,
    /// The addresses that the load balancer got; on some clouds these are host names.
    given: Vec<String>,
}

/// A port of the Service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServicePort {
    pub name: String,
    pub number: u16,
    pub target: u16,
    node_port: Option<u16>,
}

impl ExternalService {
    pub fn read(object: &Value) -> Self {
        let spec = &object["spec"];
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
        let metadata = &object["metadata"];
        Self {
            ours: metadata["labels"]["app.kubernetes.io/managed-by"] == "mqctl",
            uid: text(&metadata["uid"]).unwrap_or_default(),
            kind: text(&spec["type"]).unwrap_or_else(|| "ClusterIP".to_owned()),
            load_balancer_ip: text(&spec["loadBalancerIP"]),
            ports: list(&spec["ports"]).iter().map(ServicePort::read).collect(),
            source_ranges: list(&spec["loadBalancerSourceRanges"]).iter().filter_map(text).collect(),
            selector: spec["selector"].clone(),
            digest: text(&metadata["annotations"][EXPOSURE_DIGEST]),
            publishes_unready: spec["publishNotReadyAddresses"] == true,
            given: list(&object["status"]["loadBalancer"]["ingress"])
                .iter()
                .filter_map(|ingress| text(&ingress["ip"]).or_else(|| text(&ingress["hostname"])))
                .collect(),
        }
    }

    /// Returns the address for clients; `None` until there is one. A node port is open on every Kubernetes node. mqctl
    /// names the nodes that the brokers run on, because it finds these addresses in the pods and needs no permission to
    /// read nodes.
    pub fn way(&self, nodes: &[String]) -> Option<ExternalAddress> {
        let by_node = self.kind == "NodePort";
        let addresses = if by_node { nodes } else { &self.given };
        let number = |port: &ServicePort| if by_node { port.node_port } else { Some(port.number) };
        let ports: Vec<(String, u16)> =
            self.ports.iter().filter_map(|port| Some((port.name.clone(), number(port)?))).collect();
        let whole = !addresses.is_empty() && !ports.is_empty() && ports.len() == self.ports.len();
        whole.then(|| ExternalAddress { kind: self.kind.clone(), addresses: addresses.to_vec(), ports })
    }

    /// Returns the address and the permitted source ranges, as text for the status page.
    pub fn in_words(&self, nodes: &[String]) -> String {
        let way = self.way(nodes).map_or_else(|| format!("{}, no address yet", self.kind), |way| way.in_words());
        if self.source_ranges.is_empty() { way } else { format!("{way}  ({})", self.source_ranges.join(", ")) }
    }
}

impl ServicePort {
    /// Returns the port's name. If it does not lead to the broker's usual port, the text also contains both numbers.
    pub fn in_words(&self) -> String {
        let usual = self
            .name
            .parse()
            .is_ok_and(|port: ExposedPort| (self.number, self.target) == (port.number(), port.number()));
        if usual { self.name.clone() } else { format!("{} {} to {}", self.name, self.number, self.target) }
    }

    fn read(object: &Value) -> Self {
        let number = |key: &str| object[key].as_u64().and_then(|n| u16::try_from(n).ok());
        Self {
            name: object["name"].as_str().unwrap_or_default().to_owned(),
            number: number("port").unwrap_or(0),
            target: number("targetPort").unwrap_or(0),
            node_port: number("nodePort").filter(|&n| n > 0),
        }
    }
}

/// The addresses and ports for clients outside the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExternalAddress {
    kind: String,
    addresses: Vec<String>,
    ports: Vec<(String, u16)>,
}

impl ExternalAddress {
    fn address(&self) -> &str {
        self.addresses.first().map_or("", String::as_str)
    }

    /// Returns a text such as `LoadBalancer 192.168.1.39:5672`. If there are several ports, each one has its name.
    pub fn in_words(&self) -> String {
        let port = |(name, number): &(String, u16)| match self.ports.len() {
            1 => host_port(self.address(), *number),
            _ => format!("{name} {}", host_port(self.address(), *number)),
        };
        let ports: Vec<String> = self.ports.iter().map(port).collect();
        let more = match self.addresses.len() {
            0 | 1 => String::new(),
            count => format!(" and {} more", count - 1),
        };
        format!("{} {}{more}", self.kind, ports.join(", "))
    }

    /// Returns one connection string for each port, with the first address and without a password.
    pub fn urls(&self, user: &str) -> Vec<String> {
        let url = |(name, number): &(String, u16)| {
            let port: ExposedPort = name.parse().ok()?;
            Some(port.url(user, self.address(), *number))
        };
        self.ports.iter().filter_map(url).collect()
    }

    /// Returns address and port for a connection test, and whether the port speaks AMQP. The plain AMQP port is used if
    /// it is open.
    pub fn test_address(&self) -> (&str, u16, bool) {
        let amqp = self.ports.iter().find(|(name, _)| name == ExposedPort::AMQP.name());
        let number = amqp.or(self.ports.first()).map_or(0, |(_, number)| *number);
        (self.address(), number, amqp.is_some())
    }

    pub fn to_json(&self, user: &str) -> Value {
        let ports: Vec<Value> = self.ports.iter().map(|(name, number)| json!({"name": name, "port": number})).collect();
        json!({"type": self.kind, "addresses": self.addresses, "ports": ports, "connections": self.urls(user)})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn service(kind: &str, status: &Value) -> ExternalService {
        ExternalService::read(&json!({
            "metadata": {"labels": {"app.kubernetes.io/managed-by": "mqctl"}},
            "spec": {"type": kind, "ports": [
                {"name": "amqp", "port": 5672, "targetPort": 5672, "nodePort": 31672},
                {"name": "management", "port": 15672, "targetPort": 15672, "nodePort": 31567},
            ]},
            "status": status,
        }))
    }

    #[test]
    fn load_balancer_needs_an_address() {
        let none = service("LoadBalancer", &json!({"loadBalancer": {}}));
        assert_eq!((none.way(&["10.0.0.1".into()]), none.ours), (None, true));
        for ingress in [json!({"ip": "192.168.1.39"}), json!({"hostname": "192.168.1.39"})] {
            let service = service("LoadBalancer", &json!({"loadBalancer": {"ingress": [ingress]}}));
            let way = service.way(&[]).unwrap();
            assert_eq!(way.in_words(), "LoadBalancer amqp 192.168.1.39:5672, management 192.168.1.39:15672");
            assert_eq!(way.urls("app"), ["amqp://app@192.168.1.39:5672", "http://192.168.1.39:15672"]);
            assert_eq!(way.test_address(), ("192.168.1.39", 5672, true));
        }
    }

    #[test]
    fn node_port_uses_the_addresses_of_the_nodes() {
        let service = service("NodePort", &Value::Null);
        assert_eq!(service.way(&[]), None);
        let way = service.way(&["10.0.0.1".into(), "10.0.0.2".into()]).unwrap();
        assert_eq!(way.in_words(), "NodePort amqp 10.0.0.1:31672, management 10.0.0.1:31567 and 1 more");
        assert_eq!(way.test_address(), ("10.0.0.1", 31672, true));
    }

    #[test]
    fn detects_services_of_other_programs_by_their_label() {
        assert!(
            !ExternalService::read(&json!({"metadata": {"labels": {"app.kubernetes.io/managed-by": "Helm"}}})).ours
        );
    }
}
