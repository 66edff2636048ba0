//! The ports on which the brokers listen because of the profile's settings, and whether clients can reach them. Pure.

use std::sync::LazyLock;

use regex_lite::Regex;
use serde_json::{Map, Value};

use super::exposure::{ExposedPort, Exposure};
use super::ports::{self, PortSetting};
use super::{Profile, Warning};
use crate::chart::{self, ChartFamily, ChartRef};
use crate::tools::pattern::pattern;
use crate::tools::yaml::walk;

/// A port that a line of rabbitmq.conf opens.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Listener {
    /// The setting in rabbitmq.conf, such as `web_mqtt.ssl.port`.
    setting: String,
    port: u16,
    tls: bool,
}

/// The settings of listeners in the profile's values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Listeners {
    opened: Vec<Listener>,
    /// Whether the values contain `listeners.tcp = none` or `tls.plainListeners: false`.
    plain_is_off: bool,
    /// Whether a value of the chart itself turns TLS on. The chart then sets up the certificate and the port of its
    /// Service.
    by_chart: bool,
    /// The port of the Service for AMQP without TLS, if the profile sets it.
    service: Option<u16>,
}

/// Matches settings such as `listeners.ssl.default = 5671`, `mqtt.listeners.tcp.1 = ::1:1883`,
/// `management.ssl.port = 15671` and `listeners.tcp = none`.
static SETTING: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?m)^[ \t]*((?:[a-z0-9_]+\.)?listeners\.(?:tcp|ssl)(?:\.[A-Za-z0-9_]+)?|[a-z0-9_]+\.(?:tcp|ssl)\.port)[ \t]*=[ \t]*([^ \t\r\n#]+)",
    )
});

/// Keys of the charts' values that turn TLS on.
const BY_CHART: [&[&str]; 4] =
    [&["auth", "tls", "enabled"], &["rabbitmq", "tls", "enabled"], &["options", "ssl", "enabled"], &["tls", "enabled"]];

/// Keys of the charts' values that set the Service's port for AMQP.
const SERVICE: [&[&str]; 2] = [&["service", "ports", "amqp"], &["service", "port"]];

impl Listeners {
    pub(crate) fn from_profile(profile: &Profile) -> Self {
        let found = Self::from_values(&profile.values);
        Self {
            by_chart: found.by_chart || profile.tls_secret().is_some(),
            plain_is_off: found.plain_is_off || profile.has_only_tls_listeners(),
            ..found
        }
    }

    pub(super) fn from_values(values: &Map<String, Value>) -> Self {
        let port = |path: &&[&str]| chart::find_in(values, path)?.as_u64()?.try_into().ok();
        let mut found = Self {
            by_chart: BY_CHART.iter().any(|path| chart::find_in(values, path) == Some(&Value::Bool(true))),
            service: SERVICE.iter().find_map(port),
            ..Self::default()
        };
        texts(values).for_each(|text| found.read(text));
        found
    }

    fn read(&mut self, text: &str) {
        for line in SETTING.captures_iter(text) {
            let (setting, value) = (&line[1], &line[2]);
            if setting == "listeners.tcp" && value == "none" {
                self.plain_is_off = true;
            } else if let Some(port) = value.rsplit(':').next().and_then(|port| port.parse().ok()) {
                let tls = setting.split('.').any(|step| step == "ssl");
                self.opened.push(Listener { setting: setting.to_owned(), port, tls });
            }
        }
    }

    /// Returns the port for AMQP that clients use. It is the TLS port only if the port without TLS is closed.
    pub(crate) fn amqp(&self) -> (ExposedPort, u16) {
        match self.amqps() {
            Some(port) if self.plain_is_off => (ExposedPort::AMQPS, port),
            _ => (ExposedPort::AMQP, self.service.unwrap_or(ExposedPort::AMQP.number())),
        }
    }

    /// Returns the port for AMQP over TLS, if the brokers have one.
    pub(crate) fn amqps(&self) -> Option<u16> {
        let configured = self.opened.iter().find(|listener| listener.setting.starts_with("listeners.ssl"));
        configured.map(|listener| listener.port).or_else(|| self.by_chart.then_some(ExposedPort::AMQPS.number()))
    }

    pub(crate) fn plain_is_off(&self) -> bool {
        self.plain_is_off
    }

    pub(crate) fn have_tls(&self) -> bool {
        self.by_chart || self.opened.iter().any(|listener| listener.tls)
    }
}

/// Returns every text in the values, at any depth.
fn texts(values: &Map<String, Value>) -> impl Iterator<Item = &str> {
    walk(values).into_iter().filter_map(|(_, value)| value.as_str())
}

/// Ports that the Services of all known charts have: epmd, AMQP, distribution, management, Prometheus.
const SERVED: [u16; 5] = [4369, 5672, 25672, 15672, 15692];

/// Returns warnings about listeners that no Service exposes or that lack a certificate. If AMQP without TLS is off,
/// also returns warnings about what does not work then.
pub(crate) fn warnings(profile: &Profile) -> Vec<Warning> {
    let found = Listeners::from_profile(profile);
    let closed: Vec<PortSetting> = texts(&profile.values).flat_map(ports::closed).collect();
    let is_builtin = profile.chart == ChartRef::Builtin;
    let field = if profile.has_shortcut("configuration") { "configuration" } else { "values" };
    let mut warnings = Vec::new();
    let mut warn = |path: &str, text: String| warnings.push(Warning { path: path.to_owned(), text });
    for listener in &found.opened {
        let Listener { setting, port, .. } = listener;
        let by_chart =
            (found.by_chart && *port == ExposedPort::AMQPS.number()) || is_added_by_builtin(profile, listener);
        let refuses = |closed: &PortSetting| closed.refusal(&profile.chart, &profile.values).is_some();
        let is_refused = closed.iter().any(|closed| closed.setting == *setting && refuses(closed));
        if !SERVED.contains(port) && !by_chart && !has_number(&profile.values, *port) && !is_refused {
            let fix = more_ports(&profile.chart, listener);
            warn(field, format!("`{setting}` opens port {port}, but no Service has this port; {fix}"));
        }
    }
    if let Some(listener) = found.opened.iter().find(|listener| listener.tls)
        && !found.by_chart
        && !mounts_files(&profile.values)
    {
        let why = if is_builtin {
            "the brokers do not start without it; set `tls: {secret: NAME}`"
        } else {
            "turn on TLS with the chart's own values, or mount the Secret with the certificate"
        };
        warn(field, format!("`{}` needs a certificate: {why}", listener.setting));
    }
    if profile.has_only_tls_listeners() {
        if let Some(text) = profile.expose.as_ref().and_then(Exposure::plain_port_problem) {
            warn("expose.ports", text);
        }
    } else if found.amqp().0 == ExposedPort::AMQPS {
        if profile.expose.as_ref().is_some_and(|exposure| exposure.ports.contains(&ExposedPort::AMQP)) {
            let text = "AMQP without TLS is off (`listeners.tcp = none`): use `amqps` instead of `amqp`";
            warn("expose.ports", text.to_owned());
        }
        if !is_builtin {
            let text =
                "AMQP without TLS is off (`listeners.tcp = none`): `mqctl migrate` cannot move messages from here";
            warn(field, text.to_owned());
        }
    }
    warnings
}

/// Returns whether the built-in chart adds the listener's port to its Service, as it does for the default ports of
/// enabled plugins. Source: `templates/_ports.tpl`.
fn is_added_by_builtin(profile: &Profile, listener: &Listener) -> bool {
    let protocol = listener.setting.split('.').next().unwrap_or_default();
    let is_default =
        |port: &ExposedPort| port.number() == listener.port && port.name().starts_with(&protocol.replace('_', "-"));
    profile.chart == ChartRef::Builtin
        && ExposedPort::ALL.iter().any(is_default)
        && profile.builtin_plugins().iter().any(|plugin| plugin.contains(protocol))
        && (!listener.tls || profile.tls_secret().is_some())
}

/// Returns whether the values contain this port, as a number or as a text. Charts use both forms.
pub(super) fn has_number(values: &Map<String, Value>, port: u16) -> bool {
    let text = port.to_string();
    walk(values).iter().any(|(_, value)| **value == port || **value == text)
}

/// Returns whether the profile mounts volumes in addition to those of the chart. They may contain a certificate.
fn mounts_files(values: &Map<String, Value>) -> bool {
    walk(values).iter().any(|(path, _)| {
        // The mounts of a sidecar are in a list.
        let is_in_list = path.iter().any(|step| step.parse::<usize>().is_ok());
        let key = path.last().map_or_else(String::new, |key| key.to_lowercase());
        !is_in_list && (key.ends_with("volumemounts") || key == "extrasecrets")
    })
}

fn more_ports(chart: &ChartRef, listener: &Listener) -> String {
    let name = listener.setting.split('.').next().unwrap_or_default().replace('_', "-");
    let name = if listener.tls { format!("{name}-tls") } else { name };
    let (name, port) = (name.get(..15).unwrap_or(&name).trim_end_matches('-'), listener.port);
    let entry = format!("{{name: {name}, port: {port}, targetPort: {port}}}");
    match chart {
        ChartRef::Builtin => format!("values: {{service: {{extraPorts: [{{name: {name}, port: {port}}}]}}}}"),
        ChartRef::External(chart) if chart.family() == Some(ChartFamily::Bitnami) => {
            format!("values: {{service: {{extraPorts: [{entry}]}}}}")
        }
        ChartRef::External(_) => {
            "add it to the chart's Service with a value of the chart, or create a Service for it".to_owned()
        }
    }
}
