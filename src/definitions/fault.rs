//! One problem in a definitions file.

use serde_json::Value;

use super::Kind;

/// A problem and the path to the offending value, such as `queues/3/arguments`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fault {
    pub(super) path: String,
    pub(super) text: String,
    pub(super) weight: Weight,
    /// An entry that makes this harmless if the brokers already have it.
    pub(super) unless: Option<(&'static str, String)>,
}

/// Most serious first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Weight {
    /// RabbitMQ would reject the entry.
    Error,
    /// RabbitMQ would import something else than the author meant.
    Misread,
    /// Others could guess the password, so the import needs the release name.
    Weak,
    /// The entry imports, but won't work.
    Warning,
}

impl Fault {
    pub(super) fn new(weight: Weight, path: impl Into<String>, text: impl Into<String>) -> Self {
        Self { path: path.into(), text: text.into(), weight, unless: None }
    }

    pub(super) fn error(path: impl Into<String>, text: impl Into<String>) -> Self {
        Self::new(Weight::Error, path, text)
    }

    pub(super) fn warning(path: impl Into<String>, text: impl Into<String>) -> Self {
        Self::new(Weight::Warning, path, text)
    }

    /// Places a fault that was found in one entry.
    pub(super) fn in_entry(self, kind: &Kind, index: usize, entry: &Value) -> Self {
        let is_about_meaning = matches!(self.weight, Weight::Misread | Weight::Weak);
        Self {
            path: format!("{}/{index}/{}", kind.key, self.path),
            unless: is_about_meaning.then(|| (kind.key, kind.describe(entry))),
            ..self
        }
    }
}
