//! Asks a broker which plugins it's running, and which of the profile's settings aren't in effect.

use std::collections::BTreeMap;

use serde::Deserialize;

/// The settings and plugins that a profile specifies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerSettings {
    /// Keys and values for rabbitmq.conf.
    pub lines: BTreeMap<String, String>,
    /// The content of advanced.config.
    pub advanced: Option<String>,
    pub plugins: Vec<String>,
}

/// A setting that is unset or has a different value on the broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct DifferingSetting {
    /// A key in rabbitmq.conf, or `APPLICATION.KEY` in advanced.config.
    pub key: String,
    /// The broker's value, if it is a number or a single word.
    pub found: Option<String>,
}

impl BrokerSettings {
    pub fn has_settings(&self) -> bool {
        !self.lines.is_empty() || self.advanced.is_some()
    }

    /// Renders the lines in rabbitmq.conf format.
    pub(super) fn conf(&self) -> String {
        self.lines.iter().map(|(key, value)| [key, " = ", value, "\n"].concat()).collect()
    }
}
