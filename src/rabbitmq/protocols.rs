//! The protocols that a broker can listen for, and the plugin that provides each one.

use super::setup::Listener;

/// RabbitMQ itself, for the protocols that need no plugin.
pub(crate) const CORE: &str = "rabbit";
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
}
