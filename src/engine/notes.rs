//! What a plan reports besides its steps.

use super::lost_messages::LostMessages;
use crate::diagnosis::compatibility::Compatibility;
use crate::diagnosis::drift::{self, Difference};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::lint;
use crate::live::journal::RecordedChange;
use crate::ui::page::Page;

/// The explanations, differences and lint warnings of a plan.
#[derive(Clone, Debug, Default)]
pub struct PlanNotes {
    /// What changes in a running release and what that costs, in one sentence.
    pub summary: Option<String>,
    pub overview: Option<Overview>,
    /// For the history: how the profile differs from the one that was applied last.
    pub profile_changes: Vec<RecordedChange>,
    /// Pairs of a label and a text: the reason, the costs, the effect on clients, and how to go
    /// back.
    pub explanations: Vec<(&'static str, String)>,
    /// Changes that were made outside Helm and that a step reverts. They are printed below that
    /// step.
    pub fixed_by_steps: Vec<Difference>,
    /// Differences from the profile that no step removes.
    pub drift: Vec<Difference>,
    /// Lint warnings for the release as the plan leaves it.
    pub forecast: Vec<Finding>,
    /// What a new version of RabbitMQ does to the applications.
    pub compatibility: Option<Compatibility>,
    /// The messages that the plan destroys. They are printed last, right before the prompt.
    pub lost_messages: Option<LostMessages>,
}

/// The change in the words of the profile. The page has it instead of the steps.
#[derive(Clone, Debug)]
pub struct Overview {
    /// For the first line.
    pub summary: String,
    pub page: Page,
    /// The number of changed objects that only `--diff` adds to the page.
    pub hidden_objects: usize,
}

impl PlanNotes {
    /// The sections between the steps and the warnings.
    pub(super) fn page(&self) -> Page {
        let mut page = Page::new();
        for (label, explanation) in &self.explanations {
            page.fact(format!("{label:<14}"), explanation);
        }
        page.append(drift::page(&self.drift));
        page.append(lint::page(&self.forecast));
        page
    }
}
