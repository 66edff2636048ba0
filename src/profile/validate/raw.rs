//! Reads the content of a profile into types. Reports unknown keys and values that cannot be parsed.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Map, Value};

use super::accepted;
use super::chart::known_dialects;
use super::custom_chart::CustomKeys;
use super::shortcuts::line_for_guess;
use super::tls::RawTls;
use crate::chart::{EmbeddedChart, builtin_contents};
use crate::profile::default_queue_type::{self, DefaultQueueType};
use crate::profile::errors::{Diagnostics, nearest};
use crate::profile::exposure::Exposure;
use crate::profile::{SecretSource, Timeouts};
use crate::tools::rabbitmq::users::ApplicationUser;
use crate::tools::units::{self, DnsLabel, ParseError, ReleaseName};
use crate::tools::yaml::{self, Document};

/// The content of the file. A field is `None` if its key is missing or has a value of the wrong type.
pub(crate) struct RawProfile<'a> {
    pub(super) format: Option<i64>,
    pub(super) release: Option<ReleaseName>,
    pub(super) namespace: Option<DnsLabel>,
    pub(super) context: Option<&'a str>,
    pub(super) protected: Option<bool>,
    pub(super) chart_ref: Option<&'a str>,
    pub(super) chart_version: Option<&'a str>,
    pub(super) dialect: Option<&'a str>,
    pub(super) custom: Option<CustomKeys<'a>>,
    pub(super) repository: Option<&'a str>,
    pub(super) tag: Option<&'a str>,
    /// The image tag that `version` stands for.
    pub(super) version_tag: Option<String>,
    pub(super) resources: Option<&'a Map<String, Value>>,
    pub(super) plugins: Vec<&'a str>,
    pub(super) configuration: Option<&'a str>,
    pub(super) default_queue_type: Option<DefaultQueueType>,
    pub(super) tls: RawTls<'a>,
    pub(super) replicas: Option<i64>,
    pub(super) class: Option<&'a str>,
    pub(super) size: Option<&'a str>,
    pub(super) username: Option<&'a str>,
    pub(super) password: Option<SecretSource>,
    pub(super) erlang_cookie: Option<SecretSource>,
    pub(super) users: Vec<ApplicationUser>,
    pub(super) expose: Option<Exposure>,
    pub(super) definitions: Option<PathBuf>,
    pub(super) values: Map<String, Value>,
    pub(super) timeouts: Timeouts,
}

pub(crate) const KEYS: [&str; 21] = [
    "format",
    "release",
    "namespace",
    "context",
    "protected",
    "chart",
    "image",
    "version",
    "replicas",
    "resources",
    "plugins",
    "configuration",
    "defaultQueueType",
    "tls",
    "storage",
    "credentials",
    "users",
    "expose",
    "definitions",
    "values",
    "timeouts",
];
pub(crate) const CHART: [&str; 4] = ["ref", "version", "dialect", "custom"];
pub(crate) const IMAGE: [&str; 2] = ["repository", "tag"];
pub(crate) const RESOURCES: [&str; 2] = ["requests", "limits"];
pub(crate) const TLS: [&str; 5] = ["secret", "generate", "names", "plainListeners", "betweenNodes"];
pub(crate) const STORAGE: [&str; 2] = ["class", "size"];
pub(crate) const CREDENTIALS: [&str; 3] = ["username", "password", "erlangCookie"];
pub(crate) const EXPOSE: [&str; 5] = ["type", "ip", "ports", "sourceRanges", "annotations"];
pub(crate) const SOURCES: [&str; 4] = ["env", "file", "command", "secret"];
pub(crate) const SECRET: [&str; 2] = ["name", "key"];
pub(crate) const TIMEOUTS: [&str; 2] = ["install", "boot"];

/// The keys of each section. If a user writes one of them at the top level, the message names the right section.
const INNER: [(&str, &[&str]); 6] = [
    ("chart", &CHART),
    ("image", &IMAGE),
    ("storage", &STORAGE),
    ("credentials", &CREDENTIALS),
    ("expose", &EXPOSE),
    ("timeouts", &TIMEOUTS),
];

/// The expected form of a text, for the message about a value of another type.
#[derive(Clone, Copy)]
pub(super) enum Text<'t> {
    /// Any text. The message about a number advises the user to quote it.
    Free,
    Form(&'t str),
}

const SIZE: Text<'static> = Text::Form("a size such as 8Gi");
const QUEUE_TYPE: Text<'static> = Text::Form(default_queue_type::EXPECTED);
const TIME: Text<'static> = Text::Form("a time such as 10m, 90s or 1h30m");

impl<'a> RawProfile<'a> {
    pub(crate) fn read(document: &'a Document, path: &Path, errors: &mut Diagnostics) -> Self {
        let top = Section { document, at: Vec::new(), map: document.value.as_object() };
        top.refuse_unknown(&KEYS, errors);
        // `chart: operator` is short for `chart: {ref: operator}`.
        let short =
            top.get("chart").and_then(Value::as_str).filter(|text| EmbeddedChart::from_reference(text).is_some());
        let chart = match short {
            Some(_) => Section { document, at: vec!["chart"], map: None },
            None => top.section("chart", &CHART, errors),
        };
        let image = top.section("image", &IMAGE, errors);
        let storage = top.section("storage", &STORAGE, errors);
        let credentials = top.section("credentials", &CREDENTIALS, errors);
        let timeouts = top.section("timeouts", &TIMEOUTS, errors);
        Self {
            format: top.integer("format", errors),
            release: top.parsed("release", Text::Free, str::parse, errors),
            namespace: top.parsed("namespace", Text::Free, str::parse, errors),
            context: top.text("context", Text::Free, errors),
            protected: top.flag("protected", errors),
            chart_ref: short.or_else(|| chart.text("ref", Text::Free, errors)),
            chart_version: chart.text("version", Text::Free, errors),
            dialect: chart.text("dialect", Text::Form(&known_dialects()), errors),
            custom: chart.custom(errors),
            repository: image.text("repository", Text::Free, errors),
            tag: image.text("tag", Text::Free, errors),
            version_tag: top.version_tag(errors),
            resources: top.section("resources", &RESOURCES, errors).map,
            plugins: top.plugins(errors),
            default_queue_type: top.parsed(default_queue_type::KEY, QUEUE_TYPE, str::parse, errors),
            configuration: top.text(
                "configuration",
                Text::Form("lines of rabbitmq.conf below `configuration: |`"),
                errors,
            ),
            tls: top.tls(errors),
            replicas: top.integer("replicas", errors),
            class: storage.text("class", Text::Free, errors),
            size: storage.text("size", SIZE, errors),
            username: credentials.text("username", Text::Free, errors),
            password: credentials.source("password", path, errors),
            erlang_cookie: credentials.source("erlangCookie", path, errors),
            users: top.users(errors),
            expose: top.expose(errors),
            definitions: top.file("definitions", path, errors),
            values: top.map("values", errors).cloned().unwrap_or_default(),
            timeouts: Timeouts { install: timeouts.timeout("install", errors), boot: timeouts.timeout("boot", errors) },
        }
    }
}

/// A mapping of the file, and its path. If `map` is `None`, all keys of the mapping are missing.
pub(super) struct Section<'a> {
    document: &'a Document,
    at: Vec<&'a str>,
    pub(super) map: Option<&'a Map<String, Value>>,
}

impl<'a> Section<'a> {
    pub(super) fn path<'k>(&self, key: &'k str) -> Vec<&'k str>
    where
        'a: 'k,
    {
        [&self.at[..], &[key]].concat()
    }

    pub(super) fn get(&self, key: &str) -> Option<&'a Value> {
        self.map?.get(key)
    }

    fn refuse_unknown(&self, known: &[&str], errors: &mut Diagnostics) {
        let keys = self.map.into_iter().flat_map(Map::keys);
        for key in keys.filter(|key| !known.contains(&key.as_str()) && *key != "<<") {
            errors.at_key(&self.path(key), self.unknown(key, known));
        }
    }

    fn unknown(&self, key: &str, known: &[&str]) -> String {
        if let ([] | ["resources"], Some(line)) = (&self.at[..], line_for_guess(key)) {
            return format!("unknown key; write `{line}`");
        }
        let outer = |(section, keys): &(&str, &[&str])| keys.contains(&key).then(|| format!("{section}.{key}"));
        let moved = if self.at.is_empty() { INNER.iter().find_map(outer) } else { None };
        match moved.or_else(|| nearest(key, known).map(str::to_owned)) {
            Some(suggestion) => format!("unknown key; did you mean `{suggestion}`?"),
            None if self.at.is_empty() && builtin_contents().defaults.get(key).is_some() => {
                "unknown key; put values of the chart under `values:`".to_owned()
            }
            None if known.len() < 5 => format!("unknown key; known here: {}", known.join(", ")),
            None => "unknown key".to_owned(),
        }
    }

    /// Returns a mapping. A section whose keys are all commented out counts as missing.
    fn map(&self, key: &str, errors: &mut Diagnostics) -> Option<&'a Map<String, Value>> {
        match self.get(key)? {
            Value::Object(map) => Some(map),
            Value::Null => None,
            other => self.wrong_type(key, "a mapping", other, errors),
        }
    }

    pub(super) fn section(&self, key: &'static str, known: &[&str], errors: &mut Diagnostics) -> Self {
        let section = Self { document: self.document, at: self.path(key), map: self.map(key, errors) };
        section.refuse_unknown(known, errors);
        section
    }

    /// Passes each mapping of a list to `read`. A list whose entries are all commented out counts as empty.
    pub(super) fn each_entry(
        &self,
        key: &str,
        known: &[&str],
        errors: &mut Diagnostics,
        read: &mut dyn FnMut(&Section<'_>, &mut Diagnostics),
    ) {
        let Some(value) = self.get(key).filter(|value| !value.is_null()) else { return };
        let Some(items) = value.as_array().or_else(|| self.wrong_type(key, "a list", value, errors)) else { return };
        for (index, item) in items.iter().enumerate() {
            let index = index.to_string();
            let at = [&self.path(key)[..], &[&index]].concat();
            if item.is_object() {
                let entry = Section { document: self.document, at, map: item.as_object() };
                entry.refuse_unknown(known, errors);
                read(&entry, errors);
            } else {
                errors.at_value(&at, format!("expected a mapping with {}", known.join(", ")));
            }
        }
    }

    pub(super) fn text(&self, key: &str, expected: Text<'_>, errors: &mut Diagnostics) -> Option<&'a str> {
        match (self.get(key)?, expected) {
            (Value::String(text), _) => Some(text),
            (other, Text::Form(form)) => self.wrong_type(key, form, other, errors),
            (other @ (Value::Number(_) | Value::Bool(_)), Text::Free) => {
                let found = self.found(key, other);
                errors.at_value(&self.path(key), format!("expected text, found {found}; quote it"));
                None
            }
            (other, Text::Free) => self.wrong_type(key, "text", other, errors),
        }
    }

    /// Returns the parsed value of a text, or reports what was expected.
    pub(super) fn parsed<T>(
        &self,
        key: &str,
        expected: Text<'_>,
        parse: fn(&str) -> Result<T, ParseError>,
        errors: &mut Diagnostics,
    ) -> Option<T> {
        let text = self.text(key, expected, errors)?;
        accepted(parse(text), text, &self.path(key), errors)
    }

    /// Returns a path, joined to the profile's folder.
    pub(super) fn file(&self, key: &str, profile: &Path, errors: &mut Diagnostics) -> Option<PathBuf> {
        let path = self.text(key, Text::Form("a path"), errors)?;
        if path.is_empty() || path.starts_with('~') || path.contains('\0') {
            errors
                .at_value(&self.path(key), "expected a path, absolute or relative to the profile; `~` is not expanded");
            return None;
        }
        Some(profile.parent().unwrap_or(Path::new("")).join(path))
    }

    fn timeout(&self, key: &str, errors: &mut Diagnostics) -> Duration {
        let parse = |text: &str| match units::duration(text)? {
            time if time.is_zero() || time > units::MAX_TIMEOUT => Err(ParseError("1s to 24h".to_owned())),
            time => Ok(time),
        };
        self.parsed(key, TIME, parse, errors).unwrap_or(Timeouts::DEFAULT)
    }

    fn integer(&self, key: &str, errors: &mut Diagnostics) -> Option<i64> {
        let value = self.get(key)?;
        value.as_i64().or_else(|| self.wrong_type(key, "a whole number", value, errors))
    }

    pub(super) fn flag(&self, key: &str, errors: &mut Diagnostics) -> Option<bool> {
        let value = self.get(key)?;
        value.as_bool().or_else(|| self.wrong_type(key, "true or false", value, errors))
    }

    /// Reports a value of the wrong type. Always returns `None`, so that callers can return it instead of the value.
    fn wrong_type<T>(&self, key: &str, expected: &str, value: &Value, errors: &mut Diagnostics) -> Option<T> {
        let found = self.found(key, value);
        errors.at_value(&self.path(key), format!("expected {expected}, found {found}"));
        None
    }

    /// Returns a value for a message. Below `credentials`, `users` and the keys of a custom chart, returns only the
    /// type of the value, because a user may have written a secret there.
    fn found(&self, key: &str, value: &Value) -> String {
        let kind = match value {
            Value::Null => return "nothing".to_owned(),
            Value::Array(_) => return "a list".to_owned(),
            Value::Object(_) => return "a mapping".to_owned(),
            Value::Bool(_) => "true or false",
            Value::Number(_) => "a number",
            Value::String(_) => "text",
        };
        let path = self.path(key);
        if matches!(path[0], "credentials" | "users") || path.starts_with(&["chart", "custom", "keys"]) {
            return kind.to_owned();
        }
        let written = self.document.plain(&self.path(key)).or(value.as_str());
        written.map_or_else(|| kind.to_owned(), |text| format!("`{}`", yaml::sanitize(text)))
    }

    /// Returns a list of texts. A number counts as the text that the file contains, so that a later message can quote
    /// it.
    pub(super) fn words(&self, key: &str, errors: &mut Diagnostics) -> Option<Vec<&'a str>> {
        let value = self.get(key)?;
        let Some(items) = value.as_array() else { return self.wrong_type(key, "a list", value, errors) };
        let mut words = Vec::new();
        for (index, item) in items.iter().enumerate() {
            let index = index.to_string();
            let path = [&self.path(key)[..], &[&index]].concat();
            match item.as_str().or_else(|| self.document.plain(&path)) {
                Some(word) => words.push(word),
                None => errors.at_value(&path, "expected text"),
            }
        }
        (words.len() == items.len()).then_some(words)
    }

    /// Returns a mapping of texts, such as labels and annotations of Kubernetes.
    pub(super) fn labels(&self, key: &'static str, errors: &mut Diagnostics) -> Option<Vec<(&'a str, &'a str)>> {
        let map = self.map(key, errors)?;
        let section = Self { document: self.document, at: self.path(key), map: Some(map) };
        Some(map.keys().filter_map(|key| Some((key.as_str(), section.text(key, Text::Free, errors)?))).collect())
    }
}
