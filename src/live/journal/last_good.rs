//! The state to return to if a rollout fails.

use serde::{Deserialize, Serialize};

use crate::helm::HelmRelease;
use crate::live::state::is_tag;

/// A Helm revision on which all brokers were ready.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LastGood {
    pub revision: u64,
    pub image_tag: String,
    /// In bytes.
    pub memory_limit: Option<u64>,
    /// One per broker. Any other pod was created by the rollout.
    pub pod_uids: Vec<String>,
    /// The revision that the most recent rollback or further change started from.
    pub retried_from: Option<u64>,
}

impl LastGood {
    /// False if the release has been reinstalled since, or has moved on without mqctl.
    pub(crate) fn applies_to(&self, release: &HelmRelease) -> bool {
        let newest = self.retried_from.unwrap_or(self.revision).saturating_add(1);
        release
            .revision
            .parse()
            .is_ok_and(|current: u64| self.revision < current && current <= newest)
    }

    /// The record to write before Helm runs on top of `revision`, so that it applies afterward.
    pub(crate) fn renewed(&self, revision: Option<u64>) -> Self {
        Self { retried_from: revision, ..self.clone() }
    }

    pub(super) fn is_valid(&self) -> bool {
        self.revision > 0 && is_tag(&self.image_tag)
    }
}
