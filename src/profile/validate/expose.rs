//! Checks the section `expose` of a profile.

use super::accepted;
use super::raw::{EXPOSE, Section, Text};
use crate::chart::ChartRef;
use crate::profile::Profile;
use crate::profile::Warning;
use crate::profile::errors::{Diagnostics, nearest};
use crate::profile::exposure::{self, ExposedPort, Exposure};
use crate::tools::yaml::sanitize;

impl Section<'_> {
    /// Returns the requested Service, with defaults for missing keys. Returns `None` if the section is missing.
    pub(super) fn expose(&self, errors: &mut Diagnostics) -> Option<Exposure> {
        let section = self.section("expose", &EXPOSE, errors);
        section.map?;
        let has_only_tls = self.get("tls").is_some_and(|tls| tls["plainListeners"] == false);
        let default = if has_only_tls { Exposure::with_tls() } else { Exposure::default() };
        let kind = section.parsed("type", Text::Form("LoadBalancer or NodePort"), str::parse, errors);
        let mut source_ranges = Vec::new();
        for (index, text) in section.words("sourceRanges", errors).unwrap_or_default().into_iter().enumerate() {
            source_ranges.extend(accepted(text.parse(), text, &["expose", "sourceRanges", &index.to_string()], errors));
        }
        let annotations = section.labels("annotations", errors).unwrap_or_default();
        for (key, _) in &annotations {
            if let Err(error) = exposure::annotation_key(key) {
                errors.at_key(&["expose", "annotations", key], error.to_string());
            }
        }
        let exposure = Exposure {
            kind: kind.unwrap_or(default.kind),
            ip: section.parsed("ip", Text::Form("an IP address such as 192.168.1.39"), exposure::ip, errors),
            ports: section.words("ports", errors).map_or(default.ports, |names| ports(&names, errors)),
            source_ranges,
            annotations: annotations.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
        };
        if let Some(key) = exposure.load_balancer_only_field() {
            errors.at_value(&["expose", key], "works only with `type: LoadBalancer`");
        }
        Some(exposure)
    }
}

fn ports(names: &[&str], errors: &mut Diagnostics) -> Vec<ExposedPort> {
    if names.is_empty() {
        errors.at_value(&["expose", "ports"], "expected at least one port; delete the key to use amqp");
    }
    let mut known: Vec<ExposedPort> = Vec::new();
    for (index, name) in names.iter().enumerate() {
        let path = ["expose", "ports", &index.to_string()];
        match name.parse() {
            Ok(port) if known.contains(&port) => errors.at_value(&path, format!("`{name}` is listed twice")),
            Ok(port) => known.push(port),
            Err(error) => {
                errors.at_value(&path, similar(name).unwrap_or_else(|| format!("{error}, found `{}`", sanitize(name))));
            }
        }
    }
    known
}

/// Returns a message with the port that the user probably meant, by its number or by a similar name.
fn similar(name: &str) -> Option<String> {
    let numbered = ExposedPort::ALL.into_iter().find(|port| port.number().to_string() == name).map(ExposedPort::name);
    let meant = numbered.or_else(|| nearest(name, &ExposedPort::ALL.map(ExposedPort::name)))?;
    Some(format!("unknown port `{}`; did you mean `{meant}`?", sanitize(name)))
}

pub(super) fn warnings(exposure: &Exposure) -> impl Iterator<Item = Warning> {
    exposure.warnings().into_iter().map(|(field, text)| Warning { path: format!("expose.{field}"), text })
}

/// Warns if stream clients outside the cluster get addresses that only pods can reach.
pub(super) fn stream_warning(profile: &Profile) -> Option<Warning> {
    let has_streams = profile.expose.as_ref()?.ports.iter().any(|port| port.name().starts_with("stream"));
    let text =
        "stream clients are sent to addresses inside the cluster; set outside addresses in `values.stream.brokers`";
    (has_streams && profile.chart == ChartRef::Builtin && profile.stream_services() == 0)
        .then(|| Warning { path: "expose.ports".to_owned(), text: text.to_owned() })
}
