//! Extracts broker settings and plugins from a profile's values, for any chart family.

use std::slice;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use super::Profile;
use crate::chart::ChartRef;
use crate::rabbitmq::settings::BrokerSettings;
use crate::system::conf::{self, ConfSetting};
use crate::system::pattern::pattern;
use crate::system::secret::detector::contains_secret;
use crate::system::secret::references;
use crate::system::yaml::walk;

/// Matches a Helm action that makes the lines after it conditional.
static CONDITION: LazyLock<Regex> = LazyLock::new(|| pattern(r"\{\{-?\s*(if|range|with)\b"));

impl Profile {
    /// The settings the brokers should be running with. Omits secrets and anything that only Helm
    /// or the container's environment can resolve.
    pub(crate) fn broker_settings(&self) -> BrokerSettings {
        let mut settings =
            BrokerSettings { plugins: self.requested_plugins(), ..BrokerSettings::default() };

        for (key, text) in self.configuration_texts() {
            if key.contains("advanced") {
                let is_literal = !text.contains("{{")
                    && !text.contains("encrypted")
                    && !is_or_refers_to_secret(text);
                settings.advanced = is_literal.then(|| text.to_owned());
            } else if !CONDITION.is_match(text) {
                // A broker never has a misread line's value, however often it restarts.
                let clear =
                    text.lines().filter(|line| !self.misread.iter().any(|it| it.is_in(line)));
                let lines = clear.filter_map(conf::setting).filter(is_well_formed);
                settings.lines.extend(lines.map(|it| (it.key.to_owned(), it.value.to_owned())));
            }
        }

        settings.lines.retain(|key, value| {
            let is_resolved_later =
                ["{{", "$(", "encrypted:"].iter().any(|mark| value.contains(mark));
            !is_resolved_later
                && key != "default_pass"
                && !is_or_refers_to_secret(&format!("{key} = {value}"))
        });
        settings
    }

    /// The strings whose key contains `conf`, paired with the lowercased key. The extra
    /// configuration comes last because it overrides the others in every chart.
    fn configuration_texts(&self) -> Vec<(String, &str)> {
        let additional = self.chart.shortcuts().map_or(&[][..], |table| table.configuration);
        let mut values = walk(&self.values);
        values.sort_by_key(|(path, _)| path == additional);

        let mut texts = Vec::new();
        for (path, value) in values {
            // Lists hold sidecars and extra objects, which have their own configuration.
            let is_in_list = path.iter().any(|step| step.parse::<usize>().is_ok());
            let key = path.last().map(|key| key.to_lowercase()).unwrap_or_default();
            if is_in_list || !key.contains("conf") {
                continue;
            }

            // Any other string is an object name or a file name.
            if let Some(text) = value.as_str().filter(|text| text.contains(['=', '{'])) {
                texts.push((key, text));
            }
        }
        texts
    }

    /// The plugins listed in the chart's extra-plugins value and its sibling lists.
    pub(crate) fn requested_plugins(&self) -> Vec<String> {
        if self.chart == ChartRef::Builtin {
            return self.builtin_plugins().into_iter().map(str::to_owned).collect();
        }

        let additional = self.chart.shortcuts().and_then(|table| table.plugins.split_last());
        let section = additional.map_or(&[][..], |(_, section)| section);

        let mut plugins = Vec::new();
        for (path, value) in walk(&self.values) {
            let Some((key, parents)) = path.split_last() else { continue };
            if parents == section && key.to_lowercase().ends_with("plugins") {
                plugins.extend(plugin_names(value).map(str::to_owned));
            }
        }
        plugins
    }
}

/// Accepts a string or a list of strings, skipping download URLs and template fragments.
fn plugin_names(value: &Value) -> impl Iterator<Item = &str> {
    let items = value.as_array().map_or(slice::from_ref(value), Vec::as_slice);
    items
        .iter()
        .filter_map(Value::as_str)
        .flat_map(|text| text.split([' ', ',', '\n', '[', ']']))
        .filter(|word| word.starts_with("rabbit") && word.chars().all(is_word_char))
}

fn is_or_refers_to_secret(text: &str) -> bool {
    contains_secret(text) || !references::names_in(text).is_empty()
}

fn is_word_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

fn is_well_formed(ConfSetting { key, value, .. }: &ConfSetting<'_>) -> bool {
    key.starts_with(is_word_char)
        && key.chars().all(|c| is_word_char(c) || ".-\\".contains(c))
        && !value.is_empty()
}
