//! A `PodDisruptionBudget`.

use serde::Deserialize;

use super::Metadata;
use super::selector::Selector;
use super::{Kind, Resource};

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct DisruptionBudget {
    metadata: Metadata,
    spec: BudgetSpec,
    pub status: BudgetStatus,
}

impl Resource for DisruptionBudget {
    const KIND: Kind = Kind::PodDisruptionBudget;
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct BudgetSpec {
    /// An empty selector matches every pod in the namespace, while a missing one matches none.
    selector: Option<Selector>,
}

/// Pod counts.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct BudgetStatus {
    pub disruptions_allowed: u32,
    pub current_healthy: u32,
    pub desired_healthy: u32,
    pub expected_pods: u32,
}

impl DisruptionBudget {
    pub fn name(&self) -> &str {
        &self.metadata.name
    }

    pub(crate) fn selects(&self, pod: &Metadata) -> bool {
        self.spec.selector.as_ref().is_some_and(|selector| selector.matches(pod))
    }
}
