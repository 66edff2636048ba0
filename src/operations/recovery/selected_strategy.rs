//! A strategy, with the choices that it needs to run.

use super::start_first::ForceBootMethod;
use crate::diagnosis::outage::strategy::{Strategy, StrategyDetails};
use crate::live::journal::recovery::RecoveryInProgress;

pub(crate) struct SelectedStrategy {
    pub(crate) strategy: Strategy,
    pub(crate) details: StrategyDetails,
    pub(crate) force_boot_method: ForceBootMethod,
    /// The strategy is abandoned instead of carried out.
    pub(crate) abandons: bool,
    /// The user has said that the lost brokers' machines are off.
    pub(crate) is_powered_off: bool,
}

impl SelectedStrategy {
    pub(crate) fn new(strategy: Strategy, details: StrategyDetails) -> Self {
        Self {
            strategy,
            details,
            force_boot_method: ForceBootMethod::Live,
            abandons: false,
            is_powered_off: false,
        }
    }
}

impl From<RecoveryInProgress> for SelectedStrategy {
    fn from(note: RecoveryInProgress) -> Self {
        Self::new(note.strategy, note.details)
    }
}
