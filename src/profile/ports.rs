//! Finds settings that close ports used by Services, probes or mqctl.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::{Map, Value};

use super::exposure::ExposedPort;
use super::listeners::{Listeners, has_number};
use crate::chart::{ChartRef, ExternalChart};
use crate::system::conf::{self, ConfSetting};
use crate::system::erlang::without_comments;
use crate::system::pattern::pattern;

const AMQP: u16 = 5672;
const MANAGEMENT: u16 = 15672;
const PROMETHEUS: u16 = 15692;
const DISTRIBUTION: u16 = 25672;

/// The only listener setting that the built-in chart follows to another port.
pub(crate) const METRICS_PORT: &str = "prometheus.tcp.port";

const NEEDS_AMQP: &str = "the chart's Services and mqctl use port 5672; remove this setting";
const NEEDS_MANAGEMENT: &str = "the chart's Services use port 15672; remove this setting";

/// Matches terms such as `{rabbit, [{tcp_listeners, [5673]}]}`, and arguments such as
/// `-rabbitmq_management tcp_config [{port, 15673}]`.
static TERM: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?x)
        [{-]\s*'?(?<application>kernel|rabbit|rabbitmq_\w+)'?[\s,]
        | \b(?<key>
              tcp_listeners
            | inet_dist_listen_min
            | (?:tcp_config|listener)'?[\s,]+\[[^\]]*?\bport
          )'?[\s,]+
          (?<value>\[[^\]]*\]|\d+)",
    )
});

/// A setting that closes a port or moves its listener to another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PortSetting {
    /// The 0-based line index.
    pub(crate) line: usize,
    pub(crate) setting: String,
    value: String,
    port: u16,
}

/// The rabbitmq.conf settings, Erlang terms and VM arguments that close a port.
pub(crate) fn closed(text: &str) -> Vec<PortSetting> {
    let mut settings = in_configuration(text);

    // `listeners.tcp = none` also disables the other plaintext AMQP listeners.
    if settings.iter().any(PortSetting::is_off) {
        settings.retain(|entry| entry.port != AMQP || entry.is_off());
    }

    // One listener is enough to keep a port open.
    let open: Vec<u16> =
        settings.iter().filter(|entry| entry.is_open()).map(|entry| entry.port).collect();
    settings.retain(|entry| !open.contains(&entry.port));

    settings.extend(in_terms(&without_comments(text)).filter(|entry| !entry.is_open()));
    settings
}

fn in_configuration(text: &str) -> Vec<PortSetting> {
    let mut settings: Vec<PortSetting> = Vec::new();
    for ConfSetting { line, key, value } in conf::settings(text) {
        let setting = key.to_owned();
        let value = value.split('#').next().unwrap_or_default().trim().to_owned();
        let Some(port) = replaced_port(&setting) else { continue };

        // A chart may not render the lines inside a template's `if`.
        let before: String = text.split_inclusive('\n').take(line).collect();
        let actions = |word: &str| {
            before
                .split("{{")
                .filter(|it| it.trim_start_matches(['-', ' ']).starts_with(word))
                .count()
        };
        if actions("if ") > actions("end") {
            continue;
        }

        // If a setting is repeated, the last one wins.
        settings.retain(|earlier| earlier.setting != setting);
        settings.push(PortSetting { line, setting, value, port });
    }
    settings
}

/// The default port that a rabbitmq.conf setting replaces.
fn replaced_port(setting: &str) -> Option<u16> {
    match setting {
        "management.tcp.port" | "management.listener.port" => Some(MANAGEMENT),
        METRICS_PORT => Some(PROMETHEUS),
        "distribution.listener.port_range.min" => Some(DISTRIBUTION),
        "listeners.tcp" => Some(AMQP),
        _ if setting.starts_with("listeners.tcp.") => Some(AMQP),
        _ => None,
    }
}

fn in_terms(text: &str) -> impl Iterator<Item = PortSetting> {
    let mut application = "";
    TERM.captures_iter(text).filter_map(move |captures| {
        if let Some(named) = captures.name("application") {
            application = named.as_str();
            return None;
        }

        let key = captures.name("key")?;
        let setting = key.as_str().split(|c: char| !c.is_alphanumeric() && c != '_').next()?;
        let port = match (application, setting) {
            ("rabbit", "tcp_listeners") => AMQP,
            ("rabbitmq_management", "tcp_config" | "listener") => MANAGEMENT,
            ("rabbitmq_prometheus", "tcp_config") => PROMETHEUS,
            ("kernel", "inet_dist_listen_min") => DISTRIBUTION,
            _ => return None,
        };

        Some(PortSetting {
            line: text[..key.start()].matches('\n').count(),
            setting: setting.to_owned(),
            value: captures.name("value")?.as_str().to_owned(),
            port,
        })
    })
}

/// Why this environment variable can't have this value with this chart.
pub(crate) fn closed_by_variable(
    name: &str,
    value: &str,
    chart: &ChartRef,
) -> Option<&'static str> {
    let port = match name {
        "RABBITMQ_NODE_PORT" | "RABBITMQ_NODE_PORT_NUMBER" | "NODE_PORT" => AMQP,
        "RABBITMQ_DIST_PORT" | "DIST_PORT" => DISTRIBUTION,
        _ => return None,
    };
    if value == port.to_string() {
        return None;
    }

    let closed = PortSetting { line: 0, setting: name.to_owned(), value: value.to_owned(), port };
    closed.refusal(chart, &Map::new())
}

impl PortSetting {
    /// Whether the setting turns a listener off, as `listeners.tcp = none` does.
    fn is_off(&self) -> bool {
        self.value == "none"
    }

    /// The ports in the value. Numbers below 1024 are parts of an address.
    fn numbers(&self) -> impl Iterator<Item = u16> {
        let numbers = self.value.split(|c: char| !c.is_ascii_digit());
        numbers.filter_map(|number| number.parse().ok()).filter(|number| *number >= 1024)
    }

    /// Whether other pods can reach the port. A template or variable is assumed to be open, since
    /// it may expand to the port.
    fn is_open(&self) -> bool {
        let address = self.value.trim_start_matches(['[', '{', '"']);
        let is_local =
            ["127.", "::1:", "::1\"", "localhost"].iter().any(|local| address.starts_with(local));
        let is_unknown = self.value.starts_with(['$', '{']);
        is_unknown || (!is_local && self.numbers().any(|number| number == self.port))
    }

    /// Why this chart needs the port, or `None` if the setting is allowed. The values may point the
    /// chart's Services at a different port.
    pub(crate) fn refusal(
        &self,
        chart: &ChartRef,
        values: &Map<String, Value>,
    ) -> Option<&'static str> {
        match chart {
            ChartRef::Builtin => self.builtin_refusal(),
            ChartRef::External(chart) => self.external_refusal(chart, values),
            ChartRef::Unknown => None,
        }
    }

    fn builtin_refusal(&self) -> Option<&'static str> {
        match self.port {
            AMQP if self.is_off() => Some(
                "the chart's Services and readiness probe use port 5672; set \
                 `plainListeners: false` under `tls` instead",
            ),
            AMQP => Some(NEEDS_AMQP),
            MANAGEMENT => Some(NEEDS_MANAGEMENT),
            PROMETHEUS if self.setting == METRICS_PORT && self.value.parse::<u16>().is_ok() => None,
            PROMETHEUS => Some(
                "the chart's Services only follow a number in `prometheus.tcp.port`; set the \
                 port that way in `configuration`",
            ),
            DISTRIBUTION => {
                Some("the chart's preStop hook waits for port 25672; remove this setting")
            }
            _ => None,
        }
    }

    fn external_refusal(
        &self,
        chart: &ExternalChart,
        values: &Map<String, Value>,
    ) -> Option<&'static str> {
        let family = chart.family.table();
        let adds_listener =
            self.setting.starts_with("listeners.tcp.") && self.setting != "listeners.tcp.default";

        match self.port {
            AMQP if self.is_off() => {
                let has_tls = Listeners::from_values(values).amqp().0 == ExposedPort::AMQPS;
                (!has_tls).then_some(
                    "this closes the only AMQP port; enable TLS in the chart's values, or \
                     remove this setting",
                )
            }
            _ if self.numbers().any(|number| has_number(values, number)) => None,
            AMQP if adds_listener && family.sets_default_listener => None,
            AMQP if family.hints.amqp_service_port.contains(chart.parsed_version()) => Some(
                "the chart's Services target port 5672 on the brokers; set the client port \
                 with `values.service.ports.amqp` instead",
            ),
            AMQP => Some(NEEDS_AMQP),
            MANAGEMENT => Some(NEEDS_MANAGEMENT),
            _ => None,
        }
    }
}
