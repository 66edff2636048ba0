//! What a release leaves behind when it switches charts.

use crate::engine::report::TaskOutput;
use crate::rabbitmq::service_level::Intended;

/// Something that will be missing or different with the new chart.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Omission {
    /// One line that starts in lowercase. It never contains a secret.
    pub(crate) text: String,
    pub(crate) weight: Weight,
    /// What the new brokers may refuse once the user has accepted this.
    pub(crate) intended: Intended,
}

/// Most serious first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Weight {
    /// Clients, monitoring or a NetworkPolicy may depend on it.
    Breaking,
    /// Nothing is known to change, but a check or the way back is missing.
    Risky,
    Harmless,
}

impl Omission {
    pub(crate) fn harmless(text: impl Into<String>) -> Self {
        Self { text: text.into(), weight: Weight::Harmless, intended: Intended::default() }
    }

    pub(crate) fn breaking(text: impl Into<String>) -> Self {
        Self { weight: Weight::Breaking, ..Self::harmless(text) }
    }

    pub(crate) fn risky(text: impl Into<String>) -> Self {
        Self { weight: Weight::Risky, ..Self::harmless(text) }
    }

    /// If so, the switch needs the release name.
    pub(crate) fn needs_review(&self) -> bool {
        self.weight != Weight::Harmless
    }
}

/// What the checks before a switch have found.
#[derive(Debug, Default)]
pub(crate) struct Omissions(pub(crate) Vec<Omission>);

impl TaskOutput for Omissions {}
