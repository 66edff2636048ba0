//! Translates a profile's values for the built-in chart or the operator, and reports every setting
//! that is left behind.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Map, Value, json};

use crate::chart::families::translation::{Rows, Rule};
use crate::chart::{self, ChartRef};
use crate::profile::Profile;
use crate::profile::listeners::Listeners;
use crate::rabbitmq::habits;
use crate::rabbitmq::versions::Series;
use crate::system::secret::references;
use crate::system::yaml;

mod configuration;
mod embedded;
pub(super) mod in_place;
mod pod;
mod table;
mod tls;

const BY_HAND: &str = "add what you still need to the new profile";
const REFUSED: &str = "the new chart either sets this itself or doesn't accept the value";
const SECRET_VALUE: &str = "it refers to a secret value that only the old release has";
const TEMPLATE: &str = "only the old chart can render this template";

/// Strings that distinguish a Helm template from a Prometheus or Vault template, or an Erlang term.
const HELM_MARKERS: [&str; 8] =
    [".Values", ".Release", ".Chart", "include ", "template ", "{{`", "{{ `", r#"\"{{\""#];

/// The values for the new chart.
#[derive(Debug, Default)]
pub struct Translation {
    pub values: Map<String, Value>,
    /// Lines for the top level of the new profile.
    pub fields: String,
    /// What is left behind, and what to do about it. These mention keys, but never values.
    pub warnings: Vec<String>,
    /// Whether the old brokers serve TLS with a certificate that can't be carried over.
    pub loses_tls: bool,
}

/// Translates `old`'s values for `new`'s chart and release.
pub fn translate(old: &Profile, new: &Profile) -> Translation {
    let mut translator = Translator::new(old, new);

    // mqctl's own charts share all of their keys.
    if old.chart != new.chart {
        translator.remove_unneeded();
    }
    for path in table::PORTABLE {
        translator.apply(path, Rule::To(path));
    }
    translator.pod_labels();

    let mut loses_tls = false;
    if old.chart == ChartRef::Builtin {
        translator.shared_values();
    } else {
        if let Some(family) = old.chart.family() {
            translator.family_values(family.table().translation);
        }
        translator.memory_limit();
        loses_tls =
            Listeners::from_profile(old).have_tls() && translator.values.get("tls").is_none();
        translator.write_configuration();
    }

    if let Some(series) = Series::parse(&new.image.tag) {
        translator.remove_settings(
            |line| habits::removal_of(line.key, line.value, series).is_some(),
            "the new RabbitMQ version wouldn't start with it",
        );
    }
    if new.uses_operator() {
        translator.remove_operator_managed();
    }
    translator.report_rest();

    translator.finish(loses_tls)
}

struct Translator<'a> {
    old: &'a Profile,
    /// The new release name.
    release: &'a str,
    /// Old values that haven't been translated yet.
    rest: Map<String, Value>,
    values: Value,
    /// The settings for rabbitmq.conf.
    settings: BTreeMap<String, String>,
    /// The settings that are left behind, grouped by reason.
    left_behind: BTreeMap<&'static str, Vec<String>>,
    notes: Vec<String>,
    /// The additional names in the new certificate, if mqctl generates it.
    certificate_names: Option<Vec<String>>,
}

impl<'a> Translator<'a> {
    fn new(old: &'a Profile, new: &'a Profile) -> Self {
        Self {
            old,
            release: new.release.as_str(),
            rest: old.values.clone(),
            values: json!({}),
            settings: BTreeMap::new(),
            left_behind: BTreeMap::new(),
            notes: Vec::new(),
            certificate_names: None,
        }
    }

    fn finish(self, loses_tls: bool) -> Translation {
        let mut fields = String::new();
        if self.old.protected {
            fields.push_str("protected: true\n");
        }
        if !self.old.expendable_queues.0.is_empty() {
            fields += &format!("expendableQueues: {}\n", json!(self.old.expendable_queues.0));
        }
        match &self.certificate_names {
            Some(names) if names.is_empty() => fields.push_str("tls: {generate: true}\n"),
            Some(names) => fields += &format!("tls: {{generate: true, names: {}}}\n", json!(names)),
            None => {}
        }

        let mut warnings = Vec::new();
        for (why, names) in self.left_behind {
            warnings.push(format!("not carried over: {}: {why}", names.join(", ")));
        }
        warnings.extend(self.notes);

        let values = self.values.as_object().cloned().unwrap_or_default();
        Translation { values, fields, warnings, loses_tls }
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

    fn family_values(&mut self, rows: Rows) {
        // This goes first, so that the old rabbitmq.conf can override it.
        self.tls("auth.tls");
        self.tls("rabbitmq.tls");

        for (path, rule) in table::SHARED.iter().chain(rows) {
            self.apply(path, *rule);
        }
        for path in table::IMPLIED {
            if self.old_value(path) == true {
                self.take(path);
            }
        }
    }

    fn apply(&mut self, from: &str, rule: Rule) {
        let Some(value) = self.take(from) else { return };
        match rule {
            Rule::To(path) => self.carry(from, path, value),
            Rule::Line(key) => self.set_line(key, &text(&value)),
            Rule::Configuration => self.read_configuration(from, &value),
        }
    }

    /// A value from the old profile, even if it has already been translated.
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

    /// Adds a value if the new chart accepts it, and otherwise reports `from` as left behind.
    fn carry(&mut self, from: &str, path: &str, value: Value) {
        match refusal(path, &value) {
            Some(why) => self.leave_behind(from, why),
            None => self.add(path, value),
        }
    }

    /// Sets a value. Existing lists and maps are extended, and `true` is never overwritten.
    fn add(&mut self, path: &str, value: Value) {
        let pointer = format!("/{}", path.replace('.', "/"));
        match (self.values.pointer_mut(&pointer), value) {
            (Some(Value::Array(list)), Value::Array(more)) => list.extend(more),
            (Some(Value::Object(map)), Value::Object(more)) => map.extend(more),
            (Some(Value::Bool(true)), _) => {}
            (_, value) => chart::set(&mut self.values, &keys(path), value),
        }
    }

    /// Reports that a setting isn't carried over.
    fn leave_behind(&mut self, name: &str, why: &'static str) {
        let name = format!("`{}`", name.escape_debug());
        let names = self.left_behind.entry(why).or_default();
        if !names.contains(&name) {
            names.push(name);
        }
    }

    /// Reports the remaining untranslated values, unless they just repeat the old chart's defaults.
    fn report_rest(&mut self) {
        let contents = self.old.chart.contents();
        for (path, value) in yaml::leaves("values", &self.rest) {
            let path: Vec<&str> = path[1..].iter().map(String::as_str).collect();
            if contents.is_default(&path, &value) {
                continue;
            }
            match known_reason(&path) {
                Some((section, why)) => self.leave_behind(section, why),
                None => self.leave_behind(&path.join("."), BY_HAND),
            }
        }

        if self.old.definitions.is_some() {
            self.leave_behind("definitions", table::DEFINITIONS);
        }
    }
}

/// The section that contains this value, and why it is not translated.
fn known_reason(path: &[&str]) -> Option<(&'static str, &'static str)> {
    table::REASONS.iter().find_map(|&(sections, why)| {
        let section = sections.iter().find(|section| path.starts_with(&keys(section)))?;
        Some((*section, why))
    })
}

/// Why this value can't be used with the built-in chart, or `None` if it can.
fn refusal(path: &str, value: &Value) -> Option<&'static str> {
    let text = value.to_string();
    if text.contains("{{") && HELM_MARKERS.iter().any(|word| text.contains(word)) {
        return Some(TEMPLATE);
    }
    if !references::names_in(&text).is_empty() {
        return Some(SECRET_VALUE);
    }

    (!is_valid(&format!("values.{path}"), value)).then_some(REFUSED)
}

/// Whether a profile for the built-in chart can have this value at this path.
fn is_valid(path: &str, value: &Value) -> bool {
    let mut profile = json!({"format": crate::profile::FORMAT, "namespace": "draft"});
    chart::set(&mut profile, &keys(path), value.clone());
    crate::profile::read(&profile.to_string(), Path::new("draft.yaml")).is_ok()
}

fn keys(path: &str) -> Vec<&str> {
    path.split('.').collect()
}

/// Formats a value the way a template would print it.
fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
