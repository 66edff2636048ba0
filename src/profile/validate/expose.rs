//! Reads the `expose` section. [`Exposure`] defines its keys.

use std::collections::BTreeMap;

use super::section::{Expected, Section};
use crate::chart::ChartRef;
use crate::profile::errors::{Diagnostics, nearest};
use crate::profile::exposure::{self, ExposedPort, Exposure, SourceRange};
use crate::profile::{Profile, Warning};
use crate::system::yaml::sanitize;

/// The requested Service, with defaults for missing keys. `None` if the section is missing.
pub(super) fn read(top: &Section<'_>, errors: &mut Diagnostics) -> Option<Exposure> {
    const TYPE: Expected<'_> = Expected::Form("LoadBalancer or NodePort");
    const IP: Expected<'_> = Expected::Form("an IP address such as 192.168.1.39");
    const NAME: Expected<'_> = Expected::Form(exposure::SERVICE_NAME);

    let section = top.section::<Exposure>("expose", errors);
    section.map?;

    let has_only_tls = top.get("tls").is_some_and(|tls| tls["plainListeners"] == false);
    let default = if has_only_tls { Exposure::with_tls() } else { Exposure::default() };
    let exposure = Exposure {
        kind: section.parsed("type", TYPE, str::parse, errors).unwrap_or(default.kind),
        ip: section.parsed("ip", IP, exposure::ip, errors),
        ports: read_ports(&section, errors).unwrap_or(default.ports),
        source_ranges: read_source_ranges(&section, errors),
        annotations: read_annotations(&section, errors),
        name: section.parsed("name", NAME, exposure::service_name, errors),
    };

    if let Some(key) = exposure.load_balancer_only_field() {
        errors.at_value(&["expose", key], "requires `type: LoadBalancer`");
    }
    Some(exposure)
}

fn read_ports(section: &Section<'_>, errors: &mut Diagnostics) -> Option<Vec<ExposedPort>> {
    let names = section.words("ports", errors)?;
    if names.is_empty() {
        let text = "expected at least one port; remove the key to use `amqp`";
        errors.at_value(&["expose", "ports"], text);
    }

    let mut ports: Vec<ExposedPort> = Vec::new();
    for (index, name) in names.into_iter().enumerate() {
        let path = ["expose", "ports", &index.to_string()];
        match name.parse() {
            Ok(port) if ports.contains(&port) => {
                errors.at_value(&path, format!("`{name}` is listed twice"));
            }
            Ok(port) => ports.push(port),
            Err(error) => {
                let written = sanitize(name);
                let text = match intended_port(name) {
                    Some(suggestion) => {
                        format!("unknown port `{written}`; did you mean `{suggestion}`?")
                    }
                    None => format!("{error}, found `{written}`"),
                };
                errors.at_value(&path, text);
            }
        }
    }
    Some(ports)
}

/// The port the user probably meant, given its number or a similar name.
fn intended_port(written: &str) -> Option<&'static str> {
    match ExposedPort::ALL.into_iter().find(|port| port.number().to_string() == written) {
        Some(port) => Some(port.name()),
        None => nearest(written, &ExposedPort::ALL.map(ExposedPort::name)),
    }
}

fn read_source_ranges(section: &Section<'_>, errors: &mut Diagnostics) -> Vec<SourceRange> {
    let words = section.words("sourceRanges", errors).unwrap_or_default();

    let mut ranges = Vec::new();
    for (index, text) in words.into_iter().enumerate() {
        let path = ["expose", "sourceRanges", &index.to_string()];
        if let Some(range) = errors.parsed(&path, text, str::parse) {
            ranges.push(range);
        }
    }
    ranges
}

fn read_annotations(section: &Section<'_>, errors: &mut Diagnostics) -> BTreeMap<String, String> {
    let mut annotations = BTreeMap::new();
    for (key, value) in section.labels("annotations", errors) {
        if let Err(error) = exposure::annotation_key(key) {
            errors.at_key(&["expose", "annotations", key], error.to_string());
        }
        annotations.insert(key.to_owned(), value.to_owned());
    }
    annotations
}

pub(super) fn warnings(profile: &Profile) -> Vec<Warning> {
    let Some(exposure) = &profile.expose else { return Vec::new() };

    let mut warnings = Vec::new();
    for (field, text) in exposure.warnings() {
        warnings.push(Warning::new(format!("expose.{field}"), text));
    }

    let has_streams = exposure.ports.iter().any(|port| port.name().starts_with("stream"));
    if has_streams && profile.chart == ChartRef::Builtin && profile.stream_services() == 0 {
        let text = "stream clients will be redirected to cluster-internal addresses; set external \
             addresses in `values.stream.brokers`";
        warnings.push(Warning::new("expose.ports", text));
    }
    warnings
}
