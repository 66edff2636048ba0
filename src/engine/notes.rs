//! What a plan reports besides its steps.

use super::lost_messages::LostMessages;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::forecast::compatibility::Compatibility;
use crate::diagnosis::forecast::drift::Difference;
use crate::error::code::ErrorCode;
use crate::live::journal::RecordedChange;

/// A plan's explanations, drift and lint warnings.
#[derive(Clone, Debug, Default)]
pub struct PlanNotes {
    /// How the profile differs from the last one applied.
    pub profile_changes: Vec<RecordedChange>,
    /// Labeled rows, such as the reason, the cost, the effect on clients, and how to undo the
    /// change.
    pub explanations: Vec<(&'static str, String)>,
    /// Changes made outside Helm that a step reverts. They're printed under that step.
    pub fixed_by_steps: Vec<Difference>,
    /// Differences from the profile that no step fixes.
    pub drift: Vec<Difference>,
    /// Lint warnings for the release as it will be after the plan.
    pub forecast: Vec<Finding>,
    /// The warnings in `forecast` that already apply to the release. Only `-v` shows them.
    pub standing_risks: Vec<ErrorCode>,
    /// How a new RabbitMQ version will affect the applications.
    pub compatibility: Option<Compatibility>,
    /// The messages that the plan destroys. They are printed last, right before the prompt.
    pub lost_messages: Option<LostMessages>,
    /// The steps take no time, so a line for each result would only repeat the plan.
    pub hides_progress: bool,
}
