//! Suspends Argo CD or Flux while they would undo the steps of a plan.

use super::operator::effect_of;
use super::{Action, Condition, Step};
use crate::kube::gitops::{GitSync, SyncState};
use crate::kube::op::Effect;
use crate::kube::target::Target;
use crate::text::Text;

/// Adds the steps. Returns a warning instead if mqctl cannot suspend the tool.
pub(super) fn add_steps(sync: &GitSync, target: &Target, steps: &mut Vec<Step>) -> Option<Text> {
    let mut changes_set = false;
    let mut leaves_running = false;
    for action in steps.iter().flat_map(|step| &step.actions) {
        let effect = effect_of(action);
        let uninstalls = matches!(effect, Effect::Uninstalls { .. });
        if uninstalls || matches!(effect, Effect::ChangesStatefulSet | Effect::StopsLastBroker) {
            changes_set = true;
            leaves_running = *effect == Effect::ChangesStatefulSet;
        }
        leaves_running |= matches!(action, Action::Wait(Condition::AllReady));
    }

    match sync.state {
        SyncState::Active if changes_set => {
            let step = Step::changes(format!("suspend {sync}"), "it would undo the next steps")
                .effects(vec![format!("suspends {sync}, which would undo the changes")])
                .run(sync.set_suspended(target, true))
                .done(format!("{sync} suspended"));
            steps.insert(0, step);
        }
        SyncState::SuspendedByMqctl => {}
        SyncState::OutOfReach if changes_set => {
            let advice = "mqctl cannot reach it, so suspend it until the brokers run again";
            return Some(format!("{sync} may undo these steps; {advice}").into());
        }
        _ => return None,
    }

    // It stays suspended after a stop, until the start.
    if leaves_running {
        let step = Step::changes(format!("resume {sync}"), "it applies what Git has again")
            .run(sync.set_suspended(target, false))
            .done(format!("{sync} resumed"));

        // A failed check of the health at the end must not leave it suspended.
        let last = steps.iter().rposition(|step| step.actions.iter().any(needs_suspension));
        steps.insert(last.map_or(steps.len(), |last| last + 1), step);
    }
    None
}

fn needs_suspension(action: &Action) -> bool {
    matches!(action, Action::Wait(_)) || *effect_of(action) == Effect::ChangesStatefulSet
}
