//! The protocols that a broker can listen for, and the plugin that provides each one.

use super::plugins;
use super::setup::{Listener, Listeners};

/// RabbitMQ itself, for the protocols that need no plugin.
pub(crate) const CORE: &str = "rabbit";
/// The ports of epmd and Erlang distribution, which aren't for clients.
pub(crate) const CLUSTERING_PORTS: [u16; 2] = [4369, 25672];
pub(crate) const MANAGEMENT: &str = "rabbitmq_management";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Protocol {
    /// RabbitMQ's name for it.
    pub(crate) name: &'static str,
    pub(crate) usual_port: u16,
    pub(crate) plugin: &'static str,
}

pub(crate) const PROTOCOLS: [Protocol; 16] = [
    Protocol { name: "amqp", usual_port: 5672, plugin: CORE },
    Protocol { name: "amqp/ssl", usual_port: 5671, plugin: CORE },
    Protocol { name: "http", usual_port: 15672, plugin: MANAGEMENT },
    Protocol { name: "https", usual_port: 15671, plugin: MANAGEMENT },
    Protocol { name: "http/prometheus", usual_port: 15692, plugin: "rabbitmq_prometheus" },
    Protocol { name: "https/prometheus", usual_port: 15691, plugin: "rabbitmq_prometheus" },
    Protocol { name: "mqtt", usual_port: 1883, plugin: "rabbitmq_mqtt" },
    Protocol { name: "mqtt/ssl", usual_port: 8883, plugin: "rabbitmq_mqtt" },
    Protocol { name: "stomp", usual_port: 61613, plugin: "rabbitmq_stomp" },
    Protocol { name: "stomp/ssl", usual_port: 61614, plugin: "rabbitmq_stomp" },
    Protocol { name: "stream", usual_port: 5552, plugin: "rabbitmq_stream" },
    Protocol { name: "stream/ssl", usual_port: 5551, plugin: "rabbitmq_stream" },
    Protocol { name: "http/web-mqtt", usual_port: 15675, plugin: "rabbitmq_web_mqtt" },
    Protocol { name: "https/web-mqtt", usual_port: 15676, plugin: "rabbitmq_web_mqtt" },
    Protocol { name: "http/web-stomp", usual_port: 15674, plugin: "rabbitmq_web_stomp" },
    Protocol { name: "https/web-stomp", usual_port: 15673, plugin: "rabbitmq_web_stomp" },
];

impl Protocol {
    pub(crate) fn named(name: &str) -> Option<Self> {
        PROTOCOLS.into_iter().find(|known| known.name == name)
    }

    pub(crate) fn of(listener: &Listener) -> Option<Self> {
        Self::named(listener.protocol.as_deref()?)
    }

    pub(crate) fn usually_on(port: &str) -> Option<Self> {
        PROTOCOLS.into_iter().find(|known| port.parse() == Ok(known.usual_port))
    }

    pub(crate) fn uses_tls(self) -> bool {
        self.name.starts_with("https") || self.name.ends_with("/ssl")
    }

    pub(crate) fn is_http(self) -> bool {
        self.name.starts_with("http")
    }

    /// People and monitoring can get to these without a Service.
    pub(crate) fn is_for_operators(self) -> bool {
        [MANAGEMENT, "rabbitmq_prometheus"].contains(&self.plugin)
    }

    /// Whether this is the same protocol as `plain`, over TLS or a WebSocket.
    pub(crate) fn can_replace(self, plain: Self) -> bool {
        self != plain && !plain.uses_tls() && plugins::starts(self.plugin, plain.plugin)
    }

    /// The prefix of the rabbitmq.conf keys that set its ports, such as `mqtt.listeners.tcp`.
    pub(crate) fn setting(self) -> String {
        let transport = if self.uses_tls() { "ssl" } else { "tcp" };
        match self.plugin.strip_prefix("rabbitmq_") {
            None => format!("listeners.{transport}"),
            Some(section) if self.is_http() => format!("{section}.{transport}"),
            Some(section) => format!("{section}.listeners.{transport}"),
        }
    }

    /// The rabbitmq.conf line that opens its usual port.
    pub(crate) fn usual_setting(self) -> String {
        let name = if self.is_http() { "port" } else { "default" };
        format!("{}.{name} = {}", self.setting(), self.usual_port)
    }
}

impl Listeners {
    pub(crate) fn for_clients(&self) -> Vec<(Protocol, u16)> {
        self.open.iter().filter_map(|it| Some((Protocol::of(it)?, it.port))).collect()
    }
}
