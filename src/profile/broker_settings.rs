//! Finds the settings and plugins of the brokers in the values of a profile, for each chart family. Pure.

use std::sync::LazyLock;

use regex_lite::Regex;
use serde_json::Value;

use super::Profile;
use crate::chart::ChartRef;
use crate::tools::pattern::pattern;
use crate::tools::rabbitmq::settings::BrokerSettings;
use crate::tools::secret::detector::contains_secret;
use crate::tools::secret::references;
use crate::tools::yaml::walk;

/// Matches a Helm action after which the following lines may not be rendered.
static CONDITION: LazyLock<Regex> = LazyLock::new(|| pattern(r"\{\{-?\s*(if|range|with)\b"));

fn is_or_refers_to_secret(text: &str) -> bool {
    contains_secret(text) || !references::names_in(text).is_empty()
}

impl Profile {
    /// Returns what the brokers must run with. Secrets are left out, and so is what only Helm or the container's
    /// environment can resolve.
    pub(crate) fn broker_settings(&self) -> BrokerSettings {
        let mut settings = BrokerSettings { plugins: self.requested_plugins(), ..BrokerSettings::default() };

        for (key, text) in self.configuration_texts() {
            if key.contains("advanced") {
                let is_literal = !text.contains("{{") && !text.contains("encrypted") && !is_or_refers_to_secret(text);
                settings.advanced = is_literal.then(|| text.to_owned());
            } else if !CONDITION.is_match(text) {
                settings.lines.extend(text.lines().filter_map(parse_line));
            }
        }

        settings.lines.retain(|key, value| {
            let is_resolved_later = ["{{", "$(", "encrypted:"].iter().any(|mark| value.contains(mark));
            !is_resolved_later && key != "default_pass" && !is_or_refers_to_secret(&format!("{key} = {value}"))
        });
        settings
    }

    /// Returns the texts whose key contains `conf`, with that key in lower case. The value for additional lines is
    /// last, because it overrides the others in every chart.
    fn configuration_texts(&self) -> Vec<(String, &str)> {
        let additional = self.chart.shortcuts().map_or(&[][..], |table| table.configuration);
        let mut values = walk(&self.values);
        values.sort_by_key(|(path, _)| path == additional);

        let mut texts = Vec::new();
        for (path, value) in values {
            // Lists contain sidecars and additional objects, which have configurations of their own.
            let is_in_list = path.iter().any(|step| step.parse::<usize>().is_ok());
            let key = path.last().map(|key| key.to_lowercase()).unwrap_or_default();
            // Any other text is the name of an object or a file.
            let text = value.as_str().filter(|text| text.contains(['=', '{']));
            texts.extend(text.filter(|_| key.contains("conf") && !is_in_list).map(|text| (key, text)));
        }
        texts
    }

    /// Returns the plugins in the chart's value for additional plugins, and in the lists beside it.
    fn requested_plugins(&self) -> Vec<String> {
        if self.chart == ChartRef::Builtin {
            return self.builtin_plugins().into_iter().map(str::to_owned).collect();
        }

        let additional = self.chart.shortcuts().and_then(|table| table.plugins.split_last());
        let section = additional.map_or(&[][..], |(_, section)| section);
        let is_plugin_list = |path: &[String]| {
            path.split_last()
                .is_some_and(|(key, parents)| parents == section && key.to_lowercase().ends_with("plugins"))
        };

        let mut plugins = Vec::new();
        for (_, value) in walk(&self.values).into_iter().filter(|(path, _)| is_plugin_list(path)) {
            let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
            let words = items.iter().filter_map(Value::as_str).flat_map(|text| text.split([' ', ',', '\n', '[', ']']));
            // Other words are addresses to download plugins from, or parts of a template.
            let is_name = |word: &&str| word.starts_with("rabbit") && word.chars().all(is_word_char);
            plugins.extend(words.filter(is_name).map(str::to_owned));
        }
        plugins
    }
}

fn is_word_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

fn parse_line(line: &str) -> Option<(String, String)> {
    let (key, value) = line.split_once('=')?;
    let (key, value) = (key.trim(), value.trim());
    let is_key = key.starts_with(is_word_char) && key.chars().all(|c| is_word_char(c) || ".-\\".contains(c));
    (is_key && !value.is_empty()).then(|| (key.to_owned(), value.to_owned()))
}
