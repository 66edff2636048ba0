//! Suspends Argo CD or Flux so that it can't undo a plan's steps.

use super::operator::{effect_of, holds_brokers};
use super::{Action, Condition, Step, Verb};
use crate::kube::gitops::{GitSync, SyncState};
use crate::kube::op::Effect;
use crate::kube::target::Target;
use crate::text::Text;

/// Adds the steps. Returns a warning instead if mqctl cannot suspend the tool.
pub(super) fn add_steps(sync: &GitSync, target: &Target, steps: &mut Vec<Step>) -> Option<Text> {
    let holds_brokers = holds_brokers(steps);
    let mut changes_set = holds_brokers;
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
            let step = Step::changes(Verb::SUSPEND, sync.to_string(), "")
                .effects(["It would otherwise undo the changes"])
                .run(sync.set_suspended(target, true));
            steps.insert(0, step);
        }
        SyncState::SuspendedByMqctl => {}
        SyncState::OutOfReach if changes_set => {
            let advice = "mqctl cannot reach it, so suspend it yourself until the brokers are running \
                 again";
            return Some(format!("{sync} may undo these steps; {advice}").into());
        }
        _ => return None,
    }

    // After `mqctl stop`, it stays suspended until the brokers are started again.
    if leaves_running && !holds_brokers {
        let step = Step::changes(Verb::RESUME, sync.to_string(), "it will sync from Git again")
            .run(sync.set_suspended(target, false));

        // Resume before the final health check, so that a failed check doesn't leave it suspended.
        let last = steps.iter().rposition(|step| step.actions.iter().any(needs_suspension));
        steps.insert(last.map_or(steps.len(), |last| last + 1), step);
    }
    None
}

fn needs_suspension(action: &Action) -> bool {
    matches!(action, Action::Wait(_)) || *effect_of(action) == Effect::ChangesStatefulSet
}
