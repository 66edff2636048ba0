//! Asks a broker which plugins it runs, and which of the profile's settings it does not run with.

use std::collections::BTreeMap;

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

    /// The lines as the text of rabbitmq.conf.
    pub(super) fn conf(&self) -> String {
        self.lines.iter().map(|(key, value)| [key, " = ", value, "\n"].concat()).collect()
    }
}
