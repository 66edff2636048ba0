//! The last step of an installation or an upgrade, which compares the release with its profile. Pure.

use super::release_change::ReleaseChange;
use super::{Action, Plan, Step};

/// Ends the plan with the comparison. A plan without steps gets it only if something differs now, so that a second run
/// does not hide the failure of the first.
pub(crate) fn add_to(plan: &mut Plan, change: &ReleaseChange<'_>) {
    let differs = change.drift.iter().any(super::drift::Difference::fails_upgrade);
    if change.awaits_chart() || (plan.steps.is_empty() && !differs) {
        return;
    }

    let release = change.later.last().unwrap_or(change.release);
    let step = Step::reads("compare with profile", "version, settings, plugins, volume size and address")
        .action(Action::CompareWithProfile(Box::new(release.clone())));
    plan.steps.push(step.done("the release matches the profile"));
}

pub(super) fn is_read_back(step: &Step) -> bool {
    matches!(step.actions.first(), Some(Action::CompareWithProfile(_)))
}
