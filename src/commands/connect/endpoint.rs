//! The local port and URL for each protocol that a release serves.

use anyhow::{Context as _, Result};
use zeroize::Zeroizing;

use crate::error::{ErrorKind, Failure};
use crate::kube::objects::ServicePort;
use crate::live::state::BrokerPod;
use crate::profile::Release;
use crate::profile::exposure::ExposedPort;
use crate::rabbitmq::uri::percent_encode;
use crate::system::network::LocalPort;
use crate::system::secret::Secret;

pub(super) struct Endpoint {
    pub(super) protocol: ExposedPort,
    pub(super) pod_port: u16,
    pub(super) local: LocalPort,
}

/// The credentials in a URL.
#[derive(Clone, Copy)]
pub(super) struct ClientLogin<'a> {
    pub(super) username: &'a str,
    pub(super) password: Option<&'a Secret>,
    /// The virtual host of a `users` entry. `None` for the administrator.
    pub(super) vhost: Option<&'a str>,
}

impl ClientLogin<'_> {
    pub(super) fn without_password(self) -> Self {
        Self { password: None, ..self }
    }
}

/// Opens a local port for each client Service port with a known protocol. That excludes the
/// inter-broker ports.
pub(super) fn open_all(
    release: &Release,
    ports: &[ServicePort],
    pod: &BrokerPod,
) -> Result<Vec<Endpoint>> {
    let mut endpoints: Vec<Endpoint> = Vec::new();
    for port in ports {
        let Some(pod_port) = resolve_target(port, pod) else { continue };
        let Some(protocol) = identify_protocol(&port.name, pod_port) else { continue };
        if endpoints.iter().all(|endpoint| endpoint.protocol != protocol) {
            let local =
                LocalPort::open(protocol.number()).context("cannot open a port on 127.0.0.1")?;
            endpoints.push(Endpoint { protocol, pod_port, local });
        }
    }

    if endpoints.is_empty() {
        let service = release.names.client_service();
        let message = format!("Service `{service}` is missing or has no client ports");
        let hint = release.target.kubectl(&["describe", "service", service]);
        return Err(Failure::new(ErrorKind::Mismatch, message).hint(hint).into());
    }
    Ok(endpoints)
}

/// Returns the container port that a Service port targets.
fn resolve_target(port: &ServicePort, pod: &BrokerPod) -> Option<u16> {
    let target = port.target();
    let containers = &pod.object.spec.containers;
    let named =
        containers.iter().find_map(|container| container.resolve_port(&target).parse().ok());
    named.or_else(|| target.parse().ok())
}

/// Identifies a protocol by its default RabbitMQ port, falling back to the port names that charts
/// use.
fn identify_protocol(name: &str, pod_port: u16) -> Option<ExposedPort> {
    let name = match name {
        "amqp-ssl" | "amqp-tls" => "amqps",
        "http-stats" | "stats" | "mgmt" => "management",
        "metrics" => "prometheus",
        other => other,
    };
    ExposedPort::ALL
        .into_iter()
        .find(|protocol| protocol.number() == pod_port)
        .or_else(|| name.parse().ok())
}

/// Returns a name such as `WEB_MQTT_URL`.
pub(super) fn url_variable(protocol: ExposedPort) -> String {
    format!("{}_URL", protocol.name().to_uppercase().replace('-', "_"))
}

impl Endpoint {
    pub(super) fn url(&self, login: ClientLogin<'_>) -> Zeroizing<String> {
        let scheme = self.protocol.scheme();
        let is_metrics = self.protocol.name().starts_with("prometheus");

        // MQTT has no concept of virtual hosts, so RabbitMQ takes it from a username prefix.
        let username = match login.vhost {
            Some(vhost) if vhost != "/" && self.protocol.name().contains("mqtt") => {
                percent_encode(&format!("{vhost}:{}", login.username))
            }
            _ => percent_encode(login.username),
        };
        let user_info = Zeroizing::new(match login.password {
            Some(password) if !is_metrics => {
                format!("{}:{}@", *username, *percent_encode(password.reveal()))
            }
            _ if scheme.starts_with("http") => String::new(),
            _ => format!("{}@", *username),
        });

        // A certificate is more likely to cover `localhost` than an IP address.
        let host = if self.protocol.is_encrypted() { "localhost" } else { "127.0.0.1" };
        let vhost = login.vhost.map(|vhost| format!("/{}", *percent_encode(vhost)));
        let path = match scheme {
            "amqp" | "amqps" | "rabbitmq-stream" | "rabbitmq-stream+tls" => {
                vhost.as_deref().unwrap_or_default()
            }
            "ws" | "wss" => "/ws",
            _ if is_metrics => "/metrics",
            _ => "",
        };
        Zeroizing::new(format!("{scheme}://{}{host}:{}{path}", *user_info, self.local.number))
    }
}
