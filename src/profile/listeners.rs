//! The ports that a profile makes the brokers listen on.

use std::sync::LazyLock;

use regex::Regex;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::exposure::ExposedPort;
use super::{Profile, Warning};
use crate::chart::{self, ChartFamily, ChartRef};
use crate::system::pattern::pattern;
use crate::system::yaml::walk;
use crate::text::mqctl;

/// Matches settings such as `listeners.ssl.default = 5671`, `mqtt.listeners.tcp.1 = ::1:1883`,
/// `management.ssl.port = 15671` and `listeners.tcp = none`.
static SETTING: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?mx)
        ^[\x20\t]*
        ( (?:[a-z0-9_]+\.)?listeners\.(?:tcp|ssl)(?:\.[A-Za-z0-9_]+)?
        | [a-z0-9_]+\.(?:tcp|ssl)\.port )
        [\x20\t]*=[\x20\t]*
        ([^\x20\t\r\n\#]+)",
    )
});

/// Where charts usually set the Service's AMQP port.
const SERVICE_PORT: [&[&str]; 2] = [&["service", "ports", "amqp"], &["service", "port"]];

/// A port opened by a rabbitmq.conf setting.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Listener {
    /// The setting in rabbitmq.conf, such as `web_mqtt.ssl.port`.
    setting: String,
    port: u16,
    tls: bool,
}

/// An entry in the built-in chart's `service.ports` or `service.extraPorts`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListedPort {
    port: u16,
    target_port: Option<u16>,
}

/// Empty unless `service.ports` replaces the ports that the built-in chart would choose.
fn listed_ports(profile: &Profile) -> Vec<ListedPort> {
    let read = |key: &str| -> Vec<ListedPort> {
        let list = profile.builtin_value(&["service", key]);
        list.and_then(|list| Vec::deserialize(list).ok()).unwrap_or_default()
    };

    let mut ports = read("ports");
    if !ports.is_empty() {
        ports.extend(read("extraPorts"));
    }
    ports
}

/// The listener settings in a profile's values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Listeners {
    opened: Vec<Listener>,
    /// Whether the values contain `listeners.tcp = none` or `tls.plainListeners: false`.
    plain_is_off: bool,
    /// Whether TLS is enabled through one of the chart's own values, in which case the chart sets
    /// up the certificate and the Service port.
    by_chart: bool,
    /// The Service's plaintext AMQP port, if the profile sets it.
    service_port: Option<u16>,
    listed: Vec<ListedPort>,
}

impl Listeners {
    pub(crate) fn from_profile(profile: &Profile) -> Self {
        let mut listeners = Self::from_values(&profile.values);
        listeners.by_chart |= profile.tls_secret().is_some();
        listeners.plain_is_off |= profile.has_only_tls_listeners();
        listeners.listed = listed_ports(profile);
        listeners
    }

    pub(super) fn from_values(values: &Map<String, Value>) -> Self {
        let by_chart = ChartFamily::ALL
            .into_iter()
            .filter_map(|family| family.table().tls_switch)
            .chain([["tls", "enabled"].as_slice()])
            .any(|path| chart::find_in(values, path) == Some(&Value::Bool(true)));
        let service_port = SERVICE_PORT
            .iter()
            .find_map(|path| chart::find_in(values, path)?.as_u64()?.try_into().ok());

        let mut listeners = Self { by_chart, service_port, ..Self::default() };
        for text in texts(values) {
            listeners.read(text);
        }
        listeners
    }

    fn read(&mut self, text: &str) {
        for line in SETTING.captures_iter(text) {
            let (_, [setting, value]) = line.extract();
            if setting == "listeners.tcp" && value == "none" {
                self.plain_is_off = true;
            } else if let Some(port) = value.rsplit(':').next().and_then(|port| port.parse().ok()) {
                let tls = setting.split('.').any(|step| step == "ssl");
                self.opened.push(Listener { setting: setting.to_owned(), port, tls });
            }
        }
    }

    /// The AMQP port for clients. This is the TLS port only if they can't reach the plaintext one.
    pub(crate) fn amqp(&self) -> (ExposedPort, u16) {
        let usual = ExposedPort::AMQP.number();
        let plain = self.service_port.or_else(|| self.service_port_for(usual));
        match self.amqps().and_then(|port| self.service_port_for(port)) {
            Some(port) if self.plain_is_off || plain.is_none() => (ExposedPort::AMQPS, port),
            _ => (ExposedPort::AMQP, plain.unwrap_or(usual)),
        }
    }

    /// Whether the built-in chart's Service has only the ports that the profile lists.
    pub(crate) fn has_fixed_service_ports(&self) -> bool {
        !self.listed.is_empty()
    }

    /// `None` if the profile lists the Service's ports, and none of them leads to `target`.
    fn service_port_for(&self, target: u16) -> Option<u16> {
        if !self.has_fixed_service_ports() {
            return Some(target);
        }
        let entry = self.listed.iter().find(|it| it.target_port.unwrap_or(it.port) == target)?;
        Some(entry.port)
    }

    /// The port for AMQP over TLS, if the brokers have one.
    pub(crate) fn amqps(&self) -> Option<u16> {
        let configured =
            self.opened.iter().find(|listener| listener.setting.starts_with("listeners.ssl"));
        match configured {
            Some(listener) => Some(listener.port),
            None => self.by_chart.then_some(ExposedPort::AMQPS.number()),
        }
    }

    pub(crate) fn plain_is_off(&self) -> bool {
        self.plain_is_off
    }

    pub(crate) fn have_tls(&self) -> bool {
        self.by_chart || self.opened.iter().any(|listener| listener.tls)
    }
}

/// Every string in the values, at any depth.
fn texts(values: &Map<String, Value>) -> impl Iterator<Item = &str> {
    walk(values).into_iter().filter_map(|(_, value)| value.as_str())
}

/// Warns about listeners without a certificate, and about what breaks when plaintext AMQP is
/// disabled.
pub(crate) fn warnings(profile: &Profile) -> Vec<Warning> {
    let listeners = Listeners::from_profile(profile);

    let mut warnings = Vec::from_iter(missing_certificate(profile, &listeners));
    warnings.extend(needs_plain_amqp(profile, &listeners));
    warnings
}

fn missing_certificate(profile: &Profile, listeners: &Listeners) -> Option<Warning> {
    let listener = listeners.opened.iter().find(|listener| listener.tls)?;
    if listeners.by_chart || mounts_files(&profile.values) {
        return None;
    }

    let why = if profile.chart == ChartRef::Builtin {
        "set `tls: {secret: NAME}`, or the brokers won't start"
    } else {
        "enable TLS in the chart's values, or mount the certificate's Secret"
    };
    Some(about_configuration(profile, format!("`{}` needs a certificate; {why}", listener.setting)))
}

fn needs_plain_amqp(profile: &Profile, listeners: &Listeners) -> Option<Warning> {
    let is_off = listeners.plain_is_off && listeners.amqp().0 == ExposedPort::AMQPS;
    let text = format!(
        "plaintext AMQP is disabled (`listeners.tcp = none`), so `{}` cannot move messages out of \
         this release",
        mqctl!["migrate"]
    );
    (is_off && profile.chart != ChartRef::Builtin).then(|| about_configuration(profile, text))
}

/// A warning on whichever field holds the rabbitmq.conf lines.
fn about_configuration(profile: &Profile, text: String) -> Warning {
    let field = if profile.has_shortcut("configuration") { "configuration" } else { "values" };
    Warning { path: field.to_owned(), text }
}

/// Whether the values contain this port as a number or a string. Charts use both.
pub(super) fn has_number(values: &Map<String, Value>, port: u16) -> bool {
    let text = port.to_string();
    walk(values).iter().any(|(_, value)| **value == port || **value == text)
}

/// Whether the profile mounts extra volumes, which may contain a certificate.
fn mounts_files(values: &Map<String, Value>) -> bool {
    walk(values).iter().any(|(path, _)| {
        // Mounts inside a list belong to a sidecar.
        let is_in_list = path.iter().any(|step| step.parse::<usize>().is_ok());
        let key = path.last().map_or_else(String::new, |key| key.to_lowercase());
        !is_in_list && (key.ends_with("volumemounts") || key == "extrasecrets")
    })
}
