//! Finds settings that close the ports to which Services, probes and mqctl connect. Pure.

use std::sync::LazyLock;

use regex_lite::Regex;
use serde_json::{Map, Value};

use super::exposure::ExposedPort;
use super::listeners::{Listeners, has_number};
use crate::chart::version::from;
use crate::chart::{ChartFamily, ChartRef};
use crate::tools::erlang::without_comments;
use crate::tools::pattern::pattern;

const AMQP: u16 = 5672;
const MANAGEMENT: u16 = 15672;
const PROMETHEUS: u16 = 15692;
const DISTRIBUTION: u16 = 25672;

/// A setting that closes a port, or opens another one instead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PortSetting {
    /// The index of the line in the text, from 0.
    pub(crate) line: usize,
    pub(crate) setting: String,
    value: String,
    port: u16,
}

/// Returns the settings of rabbitmq.conf, and the Erlang terms and arguments, that close a port.
pub(crate) fn closed(text: &str) -> Vec<PortSetting> {
    let mut found = Vec::new();
    for (line, text) in text.lines().enumerate() {
        let Some((setting, value)) = text.split_once('=') else { continue };
        let (setting, value) = (setting.trim(), value.split('#').next().unwrap_or_default().trim());
        let Some(port) = port(setting) else { continue };
        // If a setting occurs more than once, its last line counts.
        found.retain(|other: &PortSetting| other.setting != setting);
        found.push(PortSetting { line, setting: setting.to_owned(), value: value.to_owned(), port });
    }
    if found.iter().any(PortSetting::is_off) {
        found.retain(|entry| entry.port != AMQP || entry.is_off());
    }
    let open: Vec<u16> = found.iter().filter(|entry| entry.is_open()).map(|entry| entry.port).collect();
    found.retain(|entry| !open.contains(&entry.port));
    found.extend(in_terms(&without_comments(text)).filter(|entry| !entry.is_open()));
    found
}

/// Returns the default port that a setting of rabbitmq.conf replaces.
fn port(setting: &str) -> Option<u16> {
    match setting {
        "management.tcp.port" | "management.listener.port" => Some(MANAGEMENT),
        "prometheus.tcp.port" => Some(PROMETHEUS),
        "distribution.listener.port_range.min" => Some(DISTRIBUTION),
        _ => (setting == "listeners.tcp" || setting.starts_with("listeners.tcp.")).then_some(AMQP),
    }
}

/// Matches terms such as `{rabbit, [{tcp_listeners, [5673]}]}`, and arguments such as
/// `-rabbitmq_management tcp_config [{port, 15673}]`.
static TERM: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?x)
        [{-]\s*'?(?<application>kernel|rabbit|rabbitmq_\w+)'?[\s,]
        | \b(?<key>tcp_listeners|inet_dist_listen_min|(?:tcp_config|listener)'?[\s,]+\[[^\]]*?\bport)'?[\s,]+
          (?<value>\[[^\]]*\]|\d+)",
    )
});

fn in_terms(text: &str) -> impl Iterator<Item = PortSetting> {
    let mut application = "";
    TERM.captures_iter(text).filter_map(move |found| {
        if let Some(named) = found.name("application") {
            application = named.as_str();
            return None;
        }
        let (key, value) = (found.name("key")?, found.name("value")?);
        let setting = key.as_str().split(|c: char| !c.is_alphanumeric() && c != '_').next()?;
        let port = match (application, setting) {
            ("rabbit", "tcp_listeners") => AMQP,
            ("rabbitmq_management", "tcp_config" | "listener") => MANAGEMENT,
            ("rabbitmq_prometheus", "tcp_config") => PROMETHEUS,
            ("kernel", "inet_dist_listen_min") => DISTRIBUTION,
            _ => return None,
        };
        let line = text[..key.start()].matches('\n').count();
        Some(PortSetting { line, setting: setting.to_owned(), value: value.as_str().to_owned(), port })
    })
}

/// Returns why the brokers of this chart must not have this value in an environment variable.
pub(crate) fn closed_by_variable(name: &str, value: &str, chart: &ChartRef) -> Option<&'static str> {
    let port = match name {
        "RABBITMQ_NODE_PORT" | "RABBITMQ_NODE_PORT_NUMBER" | "NODE_PORT" => AMQP,
        "RABBITMQ_DIST_PORT" | "DIST_PORT" => DISTRIBUTION,
        _ => return None,
    };
    let closed = PortSetting { line: 0, setting: name.to_owned(), value: value.to_owned(), port };
    if value == port.to_string() { None } else { closed.refusal(chart, &Map::new()) }
}

impl PortSetting {
    /// Returns whether the setting turns a listener off, as `listeners.tcp = none` does.
    fn is_off(&self) -> bool {
        self.value == "none"
    }

    /// Returns the ports in the value. Numbers below 1024 are parts of an address.
    fn numbers(&self) -> impl Iterator<Item = u16> {
        let numbers = self.value.split(|c: char| !c.is_ascii_digit());
        numbers.filter_map(|number| number.parse().ok()).filter(|number| *number >= 1024)
    }

    /// Returns whether other pods can reach the port. A template or a variable counts as open, because it may contain
    /// the port.
    fn is_open(&self) -> bool {
        let address = self.value.trim_start_matches(['[', '{', '"']);
        let is_local = ["127.", "::1:", "::1\"", "localhost"].iter().any(|local| address.starts_with(local));
        let is_unknown = self.value.starts_with(['$', '{']);
        is_unknown || (!is_local && self.numbers().any(|number| number == self.port))
    }

    /// Returns why a release of this chart needs the port, or `None` if the setting is allowed. The values may direct
    /// the chart's Services to another port.
    pub(crate) fn refusal(&self, chart: &ChartRef, values: &Map<String, Value>) -> Option<&'static str> {
        let family = match chart {
            ChartRef::Builtin => None,
            ChartRef::External(chart) => Some(chart.family()?),
        };
        let has_service_ports =
            || matches!(chart, ChartRef::External(chart) if from(9, 0, 0).contains(chart.parsed_version()));
        let has_service = || self.numbers().any(|number| has_number(values, number));
        let is_another = || self.setting.starts_with("listeners.tcp.") && self.setting != "listeners.tcp.default";
        match (self.port, family) {
            (AMQP, None) if self.is_off() => Some(
                "the chart's Services and readiness probe use port 5672; write `plainListeners: false` under `tls` instead",
            ),
            (AMQP, Some(_)) if self.is_off() => {
                let has_tls = Listeners::from_values(values).amqp().0 == ExposedPort::AMQPS;
                (!has_tls)
                    .then_some("this closes the only port for AMQP; turn on TLS in the chart's values, or delete this")
            }
            (_, Some(_)) if has_service() => None,
            // These charts set `listeners.tcp.default`, which keeps port 5672 open.
            (AMQP, Some(ChartFamily::CloudPirates | ChartFamily::Groundhog2k)) if is_another() => None,
            (AMQP, Some(ChartFamily::Bitnami)) if has_service_ports() => Some(
                "the chart's Services lead to port 5672 of the brokers; delete this, and set the port for clients by \
                 `values.service.ports.amqp`",
            ),
            (AMQP, _) => Some("the chart's Services and mqctl use port 5672; delete this"),
            (MANAGEMENT, _) => Some("the chart's Services use port 15672; delete this"),
            (PROMETHEUS, None) => Some("the chart's Services use port 15692; delete this"),
            (DISTRIBUTION, None) => Some("the chart's preStop hook waits for port 25672; delete this"),
            _ => None,
        }
    }
}
