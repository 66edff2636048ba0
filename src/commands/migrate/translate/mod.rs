//! Translates the values of a profile for the built-in chart or the operator, and names each
//! setting that is left behind.

use std::collections::BTreeMap;
use std::path::Path;
use std::slice;

use serde_json::{Map, Value, json};

use crate::chart::families::translation::{Rule, TranslationSpec};
use crate::chart::{self, ChartRef};
use crate::kube::target::INSTANCE;
use crate::profile::Profile;
use crate::system::secret::references;
use crate::system::yaml;

mod configuration;
mod embedded;
mod network;
mod pod;
mod table;
mod tls;

const NO_VALUE: &str = "mqctl knows no value of the new chart for this";
const REFUSED: &str = "the new chart sets this itself, or does not accept the value";
const SECRET_VALUE: &str = "it refers to a secret value, which only the old release has";
const TEMPLATE: &str = "only the old chart can render this template";

/// What tells a template of Helm from one of Prometheus or Vault, and from Erlang terms.
const HELM_WORDS: [&str; 8] =
    [".Values", ".Release", ".Chart", "include ", "template ", "{{`", "{{ `", r#"\"{{\""#];

/// The values for the new chart.
#[derive(Debug, Default)]
pub struct Translation {
    pub values: Map<String, Value>,
    /// Lines for the top level of the new profile.
    pub fields: String,
    /// What is left behind, and what the user must do. They name keys, but never values.
    pub warnings: Vec<String>,
    /// Whether the old brokers serve TLS with a certificate that the new ones do not get.
    pub loses_tls: bool,
}

/// Translates the values of `old` for the chart and the release of `new`. If that is the old
/// release, the chart changes in place.
pub fn translate(old: &Profile, new: &Profile) -> Translation {
    let mut translator = Translator::new(old, new);

    // mqctl's own charts share all of their keys.
    if old.chart != new.chart {
        translator.remove_unneeded();
    }
    for path in table::PORTABLE {
        translator.apply(path, Rule::To(path));
    }
    translator.selectors();
    translator.admit_shovels();

    let mut loses_tls = false;
    if old.chart == ChartRef::Builtin {
        translator.shared_values();
    } else {
        if let Some(family) = translator.family() {
            translator.family_values(family);
        }
        translator.memory_limit();
        loses_tls = !translator.keeps_tls();
        translator.write_configuration();
    }

    if new.uses_operator() {
        translator.remove_what_the_operator_decides();
    }
    translator.report_rest();

    translator.finish(loses_tls)
}

struct Translator<'a> {
    old: &'a Profile,
    /// The name of the new release.
    release: &'a str,
    /// The label selector for the new pods.
    new_pods: Value,
    /// The old values that are not translated yet.
    rest: Map<String, Value>,
    values: Value,
    /// The settings for rabbitmq.conf.
    settings: BTreeMap<String, String>,
    /// The names of what is left behind, by reason.
    left_behind: BTreeMap<String, Vec<String>>,
    notes: Vec<String>,
    generates_certificate: bool,
}

impl<'a> Translator<'a> {
    fn new(old: &'a Profile, new: &'a Profile) -> Self {
        // The new chart renders no templates in its values, so the two simplest are resolved here.
        let resolved = Value::Object(old.values.clone())
            .to_string()
            .replace("{{ .Release.Name }}", old.release.as_str())
            .replace("{{ .Release.Namespace }}", old.namespace.as_str());

        let labels = if new.uses_operator() {
            new.pod_labels()
        } else {
            json!({pod::NAME: "rabbitmq", INSTANCE: new.release})
        };

        Self {
            old,
            release: new.release.as_str(),
            new_pods: json!({"matchLabels": labels}),
            rest: serde_json::from_str(&resolved).unwrap_or_else(|_| old.values.clone()),
            values: json!({}),
            settings: BTreeMap::new(),
            left_behind: BTreeMap::new(),
            notes: Vec::new(),
            generates_certificate: false,
        }
    }

    fn finish(self, loses_tls: bool) -> Translation {
        let mut fields = String::new();
        if self.old.protected {
            fields.push_str("protected: true\n");
        }
        if self.generates_certificate {
            fields.push_str("tls: {generate: true}\n");
        }

        let mut warnings = Vec::new();
        for (why, names) in self.left_behind {
            warnings.push(format!("not carried over: {}: {why}", names.join(", ")));
        }
        warnings.extend(self.notes);

        let values = self.values.as_object().cloned().unwrap_or_default();
        Translation { values, fields, warnings, loses_tls }
    }

    /// `None` if the old chart is unknown or one of mqctl's own.
    fn family(&self) -> Option<&'static TranslationSpec> {
        Some(&self.old.chart.family()?.table().translation)
    }

    fn remove_unneeded(&mut self) {
        for section in table::OPTIONAL {
            if self.old_value(section)["enabled"] != true {
                self.take(section);
            }
        }
        for path in table::REPLACED {
            self.take(path);
        }
    }

    fn family_values(&mut self, family: &TranslationSpec) {
        // These come first, so that the old rabbitmq.conf can replace their lines.
        self.tls_switches();
        self.memory_watermark();
        self.schedulers();

        for (path, rule) in table::SHARED.iter().chain(family.rows) {
            self.apply(path, *rule);
        }
        for path in table::IMPLIED {
            if self.old_value(path) == true {
                self.take(path);
            }
        }

        self.grace_period();
        self.mounted_certificate();
        self.volumes();
        self.remove_missing_files();

        self.listener_ports();
        self.service();
        self.http_route();
        self.scrape_annotations();
    }

    fn apply(&mut self, from: &str, rule: Rule) {
        let Some(value) = self.take(from) else { return };
        match rule {
            Rule::To(path) => self.carry(from, path, value),
            Rule::Line(key) => self.set_line(key, &text(&value)),
            Rule::Configuration => self.read_configuration(from, &value),
            Rule::Environment => self.environment(from, &value),
            Rule::EnvironmentFrom(kind) => {
                for name in items(&value) {
                    self.carry(from, "extraEnvFrom", json!([{kind: {"name": name}}]));
                }
            }
            Rule::Mounts(kind) => self.mounts(kind, &value),
            Rule::Ports => self.ports(from, &value),
        }
    }

    fn is_in_place(&self) -> bool {
        self.release == self.old.release.as_str()
    }

    /// A value of the old profile, also if it is translated already.
    fn old_value(&self, path: &str) -> &'a Value {
        chart::find_in(&self.old.values, &keys(path)).unwrap_or(&Value::Null)
    }

    /// Marks an old value as translated, and returns it unless it is empty.
    fn take(&mut self, path: &str) -> Option<Value> {
        let value = chart::find_in(&self.rest, &keys(path))?.clone();
        crate::profile::remove(&mut self.rest, &keys(path));
        (!chart::is_empty(&value)).then_some(value)
    }

    fn take_switch(&mut self, path: &str) -> bool {
        self.take(path) == Some(Value::Bool(true))
    }

    /// Adds a value if the new chart accepts it, and reports the old value `from` otherwise.
    fn carry(&mut self, from: &str, path: &str, value: Value) {
        match refusal(path, &value) {
            Some(why) => self.leave(from, why),
            None => self.add(path, value),
        }
    }

    /// Sets a value. It extends an existing list or mapping, and a switch that is on stays on.
    fn add(&mut self, path: &str, value: Value) {
        let pointer = format!("/{}", path.replace('.', "/"));
        match (self.values.pointer_mut(&pointer), value) {
            (Some(Value::Array(list)), Value::Array(more)) => list.extend(more),
            (Some(Value::Object(map)), Value::Object(more)) => map.extend(more),
            (Some(Value::Bool(true)), _) => {}
            (_, value) => chart::set(&mut self.values, &keys(path), value),
        }
    }

    /// Removes a list from the new values, so that the caller can add the entries that it keeps.
    fn remove_list(&mut self, key: &str) -> Vec<Value> {
        let list = self.values.as_object_mut().and_then(|values| values.remove(key));
        items(&list.unwrap_or_default()).to_vec()
    }

    /// Reports that the setting with this name is not carried over.
    fn leave(&mut self, name: &str, why: impl Into<String>) {
        let name = format!("`{}`", name.escape_debug());
        let names = self.left_behind.entry(why.into()).or_default();
        if !names.contains(&name) {
            names.push(name);
        }
    }

    /// Reports the values that nothing has translated, unless they only repeat a default of the old
    /// chart.
    fn report_rest(&mut self) {
        let contents = self.old.chart.contents();
        for (path, value) in yaml::leaves("values", &self.rest) {
            let path: Vec<&str> = path[1..].iter().map(String::as_str).collect();
            if contents.is_default(&path, &value) {
                continue;
            }
            match known_reason(&path) {
                Some((section, why)) => self.leave(section, why),
                None => self.leave(&path.join("."), NO_VALUE),
            }
        }

        if !self.is_in_place() && self.old.definitions.is_some() {
            self.leave("definitions", table::DEFINITIONS);
        }
    }
}

/// The section that contains this value, and why it is not translated.
fn known_reason(path: &[&str]) -> Option<(&'static str, String)> {
    let find_section = |sections: &[&'static str]| {
        sections.iter().copied().find(|section| path.starts_with(&keys(section)))
    };

    for &(sections, why) in table::REASONS {
        if let Some(section) = find_section(sections) {
            return Some((section, why.to_owned()));
        }
    }
    Some((find_section(table::ADDRESS)?, table::address_reason()))
}

/// Why a profile for the built-in chart cannot have this value.
fn refusal(path: &str, value: &Value) -> Option<&'static str> {
    let text = value.to_string();
    if text.contains("{{") && HELM_WORDS.iter().any(|word| text.contains(word)) {
        return Some(TEMPLATE);
    }
    if !references::names_in(&text).is_empty() {
        return Some(SECRET_VALUE);
    }

    // The validation of profiles knows what the chart accepts.
    let mut profile = json!({"format": crate::profile::FORMAT, "namespace": "draft"});
    chart::set(&mut profile["values"], &keys(path), value.clone());
    crate::profile::read(&profile.to_string(), Path::new("draft.yaml")).is_err().then_some(REFUSED)
}

fn keys(path: &str) -> Vec<&str> {
    path.split('.').collect()
}

/// A value as a template prints it.
fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// The entries of a list. A single value counts as a list with one entry.
fn items(value: &Value) -> &[Value] {
    match value {
        Value::Array(list) => list,
        Value::Null => &[],
        single => slice::from_ref(single),
    }
}
