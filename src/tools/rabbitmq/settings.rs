//! Asks a broker which plugins it runs, and which of the profile's settings it does not run with.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;

/// The settings and plugins that a profile names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerSettings {
    /// Keys and values of rabbitmq.conf.
    pub lines: BTreeMap<String, String>,
    /// The text of advanced.config.
    pub advanced: Option<String>,
    pub plugins: Vec<String>,
}

/// A setting that a broker has with another value, or not at all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct DifferingSetting {
    /// A key of rabbitmq.conf, or `APPLICATION.KEY` of advanced.config.
    pub key: String,
    /// The broker's value, if it is a number or a single word.
    pub found: Option<String>,
}

impl BrokerSettings {
    pub fn has_settings(&self) -> bool {
        !self.lines.is_empty() || self.advanced.is_some()
    }

    /// Returns the optional fields of the status with which a broker is compared with these settings.
    pub fn fields(&self) -> String {
        let mut code = include_str!("applications.erl").to_owned();

        if self.has_settings() {
            let lines: Vec<String> = self.lines.iter().map(|(key, value)| format!("{key} = {value}\n")).collect();
            code += &include_str!("differing_settings.erl")
                .replace("CONF_TEXT", &STANDARD.encode(lines.concat()))
                .replace("ADVANCED_TEXT", &STANDARD.encode(self.advanced.as_deref().unwrap_or_default()));
        }

        // The question becomes one line, in which a comment would never end.
        code.lines().filter(|line| !line.trim_start().starts_with('%')).flat_map(|line| [line, "\n"]).collect()
    }
}
