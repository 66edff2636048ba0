//! The options for running a plan.

use anyhow::Result;

use super::Plan;
use crate::system::secret::SecretStore;

/// A plan, and what `Context::run_plan` needs besides its steps.
#[must_use]
pub(crate) struct PlanRun<'a> {
    pub(super) plan: &'a Plan,
    pub(super) secrets: Option<&'a mut SecretStore>,
    pub(super) plan_again: Option<&'a dyn Fn() -> Result<Plan>>,
    /// Whether the plan's report is the command's result.
    pub(super) is_main: bool,
}

impl<'a> From<&'a Plan> for PlanRun<'a> {
    fn from(plan: &'a Plan) -> Self {
        Self { plan, secrets: None, plan_again: None, is_main: true }
    }
}

impl Plan {
    /// For steps that use secrets or generate them.
    pub(crate) fn with_secrets<'a>(&'a self, secrets: &'a mut SecretStore) -> PlanRun<'a> {
        PlanRun { secrets: Some(secrets), ..self.into() }
    }
}

impl<'a> PlanRun<'a> {
    /// For a plan that depends on queues, clients or files, which no Lease protects. `plan_again`
    /// runs after a prompt, and its plan must have the same effects that the user agreed to.
    pub(crate) fn rechecked_by(self, plan_again: &'a dyn Fn() -> Result<Plan>) -> Self {
        Self { plan_again: Some(plan_again), ..self }
    }

    /// For a command whose result is something else, such as a later plan's report or the evidence
    /// from `mqctl recover --evidence-only`. Messages about this plan go to stderr, so that stdout
    /// contains only that result.
    pub(crate) fn secondary(self) -> Self {
        Self { is_main: false, ..self }
    }
}
