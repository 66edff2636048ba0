//! Replaces the pods of brokers: serving ones one at a time, and stuck ones together.

use std::sync::Arc;

use super::guards::{self, ReferenceGuard};
use super::kubectl::{self, Grace};
use super::majorities::{self, MajorityGuard, SmallQueues};
use crate::engine::{Condition, Step};
use crate::error::Failure;
use crate::kube::objects::stateful_set::StatefulSetSpec;
use crate::live::Live;
use crate::live::state::PodState;

/// Why the brokers restart.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RollReason {
    /// `mqctl restart`. After an interruption, the broker that restarted last may still be booting.
    Request { is_resumed: bool },
    /// A deploy has changed files that the brokers read only at boot, and leaves this many brokers.
    NewConfiguration { brokers: u32 },
}

/// A rolling restart that has passed its guards.
pub(crate) struct Roll<'a> {
    live: &'a Live,
    /// The number of brokers during the restart.
    size: u32,
    guard: Arc<MajorityGuard>,
    /// A deploy has checked the references of its own, new template.
    references: Option<Arc<ReferenceGuard>>,
}

impl<'a> Roll<'a> {
    /// `pods` are all that will restart.
    ///
    /// # Errors
    /// The brokers would come back without their data: exit 78. A deploy needs the release name
    /// instead, because it may be the cure.
    pub(crate) fn new(live: &'a Live, reason: RollReason, pods: &[&str]) -> Result<Self, Failure> {
        let (size, references) = match reason {
            RollReason::Request { .. } => {
                guards::require_lasting_data(live, "a restart")?;
                (live.size(), Some(ReferenceGuard::new(live)))
            }
            RollReason::NewConfiguration { brokers } => (brokers, None),
        };

        // With fewer than three brokers every restart interrupts the queues, so a refusal would
        // protect nothing. Nor should a queue with one member make a change impossible.
        let is_optional = matches!(reason, RollReason::Request { .. });
        let small_queues =
            if is_optional && size >= 3 { SmallQueues::Refuse } else { SmallQueues::Pause };

        let may_be_booting = reason != RollReason::Request { is_resumed: false };
        let mut guard = MajorityGuard::new(live, pods, small_queues, may_be_booting);
        guard.warns = !matches!(reason, RollReason::NewConfiguration { .. });
        Ok(Self { live, size, guard: Arc::new(guard), references })
    }

    /// Plans to restart one broker as soon as no queue needs it, and to wait for `until`.
    pub(crate) fn restart(&self, pod: &str, detail: &str, until: Condition) -> Step {
        let mut step = Step::changes(format!("restart {pod}"), detail);
        if let Some(references) = &self.references {
            step.guards.push(references.clone());
        }

        let step = majorities::wait_until_spare(step, &self.guard, pod, self.size)
            .run(kubectl::delete_pods(self.live.target(), &[pod], Grace::Full))
            .wait(until)
            .done(format!("{pod} restarted"));
        guards::announce_lost_data(self.live, step)
    }
}

/// Marks a step that changes the pod template, so that Kubernetes replaces all pods. It needs the
/// release name if their data doesn't survive that.
pub(crate) fn by_controller(live: &Live, step: Step) -> Step {
    guards::announce_lost_data(live, step)
}

/// Like [`by_controller`], for a step that rolls out this StatefulSet.
///
/// # Errors
/// The new pods wouldn't find the data of the old ones: exit 78.
pub(crate) fn to_template(
    live: &Live,
    step: Step,
    next: Option<&StatefulSetSpec>,
) -> Result<Step, Failure> {
    if let Some(next) = next {
        guards::require_same_data(live, next)?;
    }
    Ok(by_controller(live, step))
}

/// Adds the deletion of pods whose brokers are stuck or are given up, and waits until they are
/// gone. Their volumes stay. No queue can count on such a broker, so nothing waits for majorities.
pub(crate) fn delete_stuck_pods(live: &Live, step: Step, pods: &[String]) -> Step {
    if pods.is_empty() {
        return step;
    }
    guards::announce_lost_data(
        live,
        step.run(kubectl::delete_pods(live.target(), pods, Grace::Short)),
    )
}

/// Like [`delete_stuck_pods`], for a broker that is given up. If its node doesn't answer, the pod
/// is deleted by force, and the node must stay off.
pub(crate) fn give_up_pod(live: &Live, step: Step, pod: &str) -> Step {
    let is_lost = live.pods.iter().any(|it| it.name == pod && it.state == PodState::NodeLost);
    let grace = if is_lost { Grace::Forced } else { Grace::Short };
    guards::announce_lost_data(live, step.run(kubectl::delete_pods(live.target(), &[pod], grace)))
}
