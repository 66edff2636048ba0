//! The Service that a profile requests for clients outside the cluster: its type, ports and allowed
//! networks.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use schemars::JsonSchema;
use serde_json::{Value, json};

use super::Profile;
use crate::chart;
use crate::system::dns_names;
use crate::system::parse_error::ParseError;

pub(super) const SERVICE_NAME: &str = "a Service name that ends in `-external`";

const IP_PATTERN: &str = concat!(
    r"^((25[0-5]|2[0-4]\d|1?\d?\d)(\.(25[0-5]|2[0-4]\d|1?\d?\d)){3}",
    "|[0-9a-fA-F.]*:[0-9a-fA-F:.]*)$",
);

#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
pub enum ServiceType {
    /// The cluster's load balancer assigns the Service its own address.
    LoadBalancer,
    /// Every node opens a port for the Service.
    NodePort,
}

impl ServiceType {
    pub const ALL: [Self; 2] = [Self::LoadBalancer, Self::NodePort];

    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl FromStr for ServiceType {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let named = Self::ALL.into_iter().find(|kind| kind.name() == text);
        named.ok_or_else(|| ParseError("LoadBalancer or NodePort".to_owned()))
    }
}

/// A client-facing broker port. The inter-broker ports (epmd, distribution) are deliberately left
/// out: anyone who can reach them and has the Erlang cookie controls the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExposedPort {
    name: &'static str,
    number: u16,
    scheme: &'static str,
}

impl ExposedPort {
    pub const AMQP: Self = Self { name: "amqp", number: 5672, scheme: "amqp" };
    pub const AMQPS: Self = Self { name: "amqps", number: 5671, scheme: "amqps" };
    pub const MANAGEMENT: Self = Self { name: "management", number: 15672, scheme: "http" };

    /// The numbers are RabbitMQ's defaults. The names match the RabbitMQ Cluster Operator's
    /// Services.
    pub const ALL: [Self; 15] = [
        Self::AMQP,
        Self::AMQPS,
        Self::MANAGEMENT,
        Self { name: "management-tls", number: 15671, scheme: "https" },
        Self { name: "prometheus", number: 15692, scheme: "http" },
        Self { name: "stream", number: 5552, scheme: "rabbitmq-stream" },
        Self { name: "streams", number: 5551, scheme: "rabbitmq-stream+tls" },
        Self { name: "mqtt", number: 1883, scheme: "mqtt" },
        Self { name: "mqtts", number: 8883, scheme: "mqtts" },
        Self { name: "stomp", number: 61613, scheme: "stomp" },
        Self { name: "stomps", number: 61614, scheme: "stomps" },
        Self { name: "web-mqtt", number: 15675, scheme: "ws" },
        Self { name: "web-stomp", number: 15674, scheme: "ws" },
        Self { name: "web-mqtt-tls", number: 15676, scheme: "wss" },
        Self { name: "web-stomp-tls", number: 15673, scheme: "wss" },
    ];

    pub fn name(self) -> &'static str {
        self.name
    }

    pub fn number(self) -> u16 {
        self.number
    }

    pub(crate) fn scheme(self) -> &'static str {
        self.scheme
    }

    pub(crate) fn is_encrypted(self) -> bool {
        (self.scheme.ends_with('s') && self.scheme != "ws") || self.scheme.ends_with("+tls")
    }

    /// The port for the same protocol over TLS.
    pub(crate) fn encrypted(self) -> Option<Self> {
        Self::ALL.into_iter().find(|port| port.is_encrypted() && port.name.starts_with(self.name))
    }

    /// Returns the connection string without the password. HTTP URLs omit the username too, because
    /// the page prompts for it.
    pub fn url(self, user: &str, address: &str, port: u16) -> String {
        let scheme = self.scheme;
        let user = if scheme.starts_with("http") { String::new() } else { format!("{user}@") };
        format!("{scheme}://{user}{}", host_port(address, port))
    }
}

/// Joins an address and a port, as in `10.0.0.1:5672` or `[fd00::1]:5672`.
pub fn host_port(address: &str, port: u16) -> String {
    if address.contains(':') { format!("[{address}]:{port}") } else { format!("{address}:{port}") }
}

impl FromStr for ExposedPort {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let named = Self::ALL.into_iter().find(|port| port.name() == text);
        named.ok_or_else(|| ParseError(format!("one of {}", Self::ALL.map(Self::name).join(", "))))
    }
}

/// A network whose clients may connect, such as `192.168.0.0/16`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceRange(String);

impl SourceRange {
    /// The private networks of RFC 1918.
    pub(crate) fn private() -> Vec<Self> {
        ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"].map(|it| Self(it.to_owned())).into()
    }

    pub(crate) fn everyone() -> Vec<Self> {
        vec![Self("0.0.0.0/0".to_owned())]
    }
}

impl FromStr for SourceRange {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        if !is_network(text) {
            let expected = "a network such as 192.168.0.0/16 (use /32 for a single address)";
            return Err(ParseError(expected.to_owned()));
        }
        Ok(Self(text.to_owned()))
    }
}

fn is_network(text: &str) -> bool {
    let Some((address, bits)) = text.split_once('/') else { return false };
    let max_bits = match address.parse() {
        Ok(IpAddr::V4(_)) => 32,
        Ok(IpAddr::V6(_)) => 128,
        Err(_) => return false,
    };
    !bits.starts_with('+') && bits.parse::<u8>().is_ok_and(|bits| bits <= max_bits)
}

impl fmt::Display for SourceRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Parses a load balancer address.
///
/// # Errors
/// Fails if `text` isn't an IP address.
pub fn ip(text: &str) -> Result<IpAddr, ParseError> {
    text.parse().map_err(|_| ParseError("an IP address such as 192.168.1.39".to_owned()))
}

/// Parses the name of an external Service. The suffix keeps it apart from the chart's Services.
pub(super) fn service_name(text: &str) -> Result<String, ParseError> {
    let is_valid = dns_names::is_dns_label(text) && text.ends_with("-external");
    is_valid.then(|| text.to_owned()).ok_or_else(|| ParseError(SERVICE_NAME.to_owned()))
}

/// Validates an annotation key: an optional DNS prefix and slash, then a name of up to 63
/// characters.
///
/// # Errors
/// Fails if the key is invalid or reserved for mqctl.
pub fn annotation_key(key: &str) -> Result<(), ParseError> {
    if key.starts_with("mqctl/") {
        return Err(ParseError("a key without the reserved prefix `mqctl/`".to_owned()));
    }
    if !dns_names::is_label_key(key) {
        return Err(ParseError("an annotation key such as metallb.io/address-pool".to_owned()));
    }
    Ok(())
}

/// The `expose` section. The field comments are user-facing: they end up in the JSON Schema.
#[derive(Clone, Debug, PartialEq, Eq, JsonSchema)]
#[schemars(inline, rename_all = "camelCase", deny_unknown_fields)]
pub struct Exposure {
    /// Service type. LoadBalancer gets an address from the load balancer, and NodePort opens a port
    /// on every node.
    #[schemars(rename = "type", with = "Option<String>")]
    #[schemars(extend("enum" = ServiceType::ALL.map(ServiceType::name)))]
    #[schemars(extend("default" = "LoadBalancer", "examples" = ["NodePort"]))]
    pub kind: ServiceType,

    /// Address to request from the load balancer.
    #[schemars(with = "Option<String>", pattern(IP_PATTERN))]
    #[schemars(extend("examples" = ["192.168.1.39"]))]
    pub ip: Option<IpAddr>,

    /// Ports that clients outside the cluster can use. With `tls`, a new Service needs them.
    #[schemars(with = "Option<Vec<String>>", length(min = 1), extend("uniqueItems" = true))]
    #[schemars(extend("items" = {"enum": ExposedPort::ALL.map(ExposedPort::name)}))]
    #[schemars(extend("default" = ["amqp"], "examples" = [["amqp", "management"]]))]
    pub ports: Vec<ExposedPort>,

    /// Networks that may connect through the load balancer. A new one needs them, unless `ip` is a
    /// private address. Use `0.0.0.0/0` for all. Default: those that the Service already has.
    #[schemars(with = "Option<Vec<String>>", inner(pattern("^[0-9a-fA-F.:]+/[0-9]{1,3}$")))]
    #[schemars(extend("examples" = [["192.168.0.0/16"]]))]
    pub source_ranges: Vec<SourceRange>,

    /// Service annotations, for configuring the cluster's load balancer.
    #[schemars(with = "Option<BTreeMap<String, String>>")]
    #[schemars(extend("propertyNames" = {
        "pattern": "^([a-z0-9.-]+/)?[A-Za-z0-9][A-Za-z0-9._-]*$",
        "not": {"pattern": "^mqctl/"},
    }))]
    #[schemars(extend("default" = {}, "examples" = [{"metallb.io/address-pool": "inside"}]))]
    pub annotations: BTreeMap<String, String>,

    /// The Service's name. `migrate --retire` sets it when the release inherits another one's
    /// Service. Changing it creates a second Service. Default: `RELEASE-external`.
    #[schemars(pattern("^[a-z0-9][a-z0-9-]*-external$"))]
    #[schemars(extend("examples" = ["prodmq-external"]))]
    pub name: Option<String>,
}

impl Default for Exposure {
    fn default() -> Self {
        Self {
            kind: ServiceType::LoadBalancer,
            ip: None,
            ports: vec![ExposedPort::AMQP],
            source_ranges: Vec::new(),
            annotations: BTreeMap::new(),
            name: None,
        }
    }
}

impl Profile {
    /// Whether `expose` would fall back to plaintext, although the brokers also serve TLS.
    pub(crate) fn has_ambiguous_ports(&self) -> bool {
        let fields = self.text.fields();
        self.expose.is_some()
            && fields["expose"]["ports"].is_null()
            && self.tls_secret().is_some()
            && !self.has_only_tls_listeners()
    }

    pub(crate) fn exposed_ports(&self) -> impl Iterator<Item = ExposedPort> {
        self.expose.iter().flat_map(|exposure| exposure.ports.iter().copied())
    }
}

impl Exposure {
    /// Returns the default, but with the TLS port.
    pub(crate) fn with_tls() -> Self {
        Self { ports: vec![ExposedPort::AMQPS], ..Self::default() }
    }

    /// Returns the section as a profile would have it.
    pub(crate) fn to_section(&self) -> Value {
        let ports: Vec<&str> = self.ports.iter().map(|port| port.name()).collect();
        let ranges: Vec<&str> = self.source_ranges.iter().map(|range| range.0.as_str()).collect();
        let fields = [
            ("name", json!(self.name)),
            ("type", json!(self.kind.name())),
            ("ip", json!(self.ip)),
            ("ports", json!(ports)),
            ("sourceRanges", json!(ranges)),
            ("annotations", json!(self.annotations)),
        ];
        fields.into_iter().filter(|(_, value)| !chart::is_empty(value)).collect()
    }

    /// Returns a field that is set even though it requires a load balancer and there is none.
    pub fn load_balancer_only_field(&self) -> Option<&'static str> {
        match self.kind {
            ServiceType::LoadBalancer => None,
            ServiceType::NodePort if self.ip.is_some() => Some("ip"),
            ServiceType::NodePort => (!self.source_ranges.is_empty()).then_some("sourceRanges"),
        }
    }

    /// Returns warnings about valid but risky settings, each with its field name.
    pub fn warnings(&self) -> Vec<(&'static str, String)> {
        let mut warnings = Vec::new();
        if self.kind == ServiceType::LoadBalancer && self.source_ranges.is_empty() {
            let text = "not set, so anyone who can reach the load balancer can try to log in";
            warnings.push(("sourceRanges", text.to_owned()));
        }

        let plain: Vec<&str> =
            self.ports.iter().filter(|port| !port.is_encrypted()).map(|port| port.name()).collect();
        if !plain.is_empty() {
            let ports = plain.join(" and ");
            let text = format!("passwords and messages are sent unencrypted over {ports}");
            warnings.push(("ports", text));
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validates_the_prefix_length_of_networks() {
        for text in ["10.0.0.0/8", "192.168.1.39/32", "fd00::/64", "0.0.0.0/0"] {
            assert_eq!(
                text.parse::<SourceRange>().map(|range| range.to_string()),
                Ok(text.to_owned())
            );
        }
        for text in [
            "10.0.0.0",
            "10.0.0.0/33",
            "10.0.0/8",
            "fd00::/129",
            "a/8",
            "10.0.0.0/",
            "10.0.0.0/+8",
            "",
        ] {
            assert!(text.parse::<SourceRange>().is_err(), "{text}");
        }
    }

    #[test]
    fn connection_strings_contain_no_password() {
        assert_eq!(
            ExposedPort::AMQP.url("user", "192.168.1.39", 5672),
            "amqp://user@192.168.1.39:5672"
        );
        assert_eq!(
            ExposedPort::MANAGEMENT.url("user", "lb.example", 31567),
            "http://lb.example:31567"
        );
        assert_eq!(ExposedPort::AMQPS.url("user", "fd00::9", 5671), "amqps://user@[fd00::9]:5671");
    }

    #[test]
    fn finds_each_port_once_by_its_name() {
        for port in ExposedPort::ALL {
            assert_eq!(port.name().parse(), Ok(port));
            assert_eq!(
                ExposedPort::ALL
                    .into_iter()
                    .filter(|other| other.number() == port.number())
                    .count(),
                1
            );
            assert!(port.name().len() <= 15, "port names are limited to 15 characters");
        }
        assert!("dist".parse::<ExposedPort>().is_err() && "epmd".parse::<ExposedPort>().is_err());
    }

    #[test]
    fn validates_annotation_keys() {
        for key in [
            "a",
            "metallb.io/address-pool",
            "service.beta.kubernetes.io/aws-load-balancer-internal",
        ] {
            assert_eq!(annotation_key(key), Ok(()), "{key}");
        }
        for key in ["", "-a", "a b", "A.B/c d", "/a", "UPPER.example/a", "mqctl/exposed"] {
            assert!(annotation_key(key).is_err(), "{key}");
        }
    }
}
