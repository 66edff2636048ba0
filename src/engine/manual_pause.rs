//! What to tell a user who has to pause Argo CD or Flux by hand.

use super::Plan;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::op::Effect;
use crate::live::gitops::SyncObject;
use crate::text::Text;

pub(super) const TRY_AGAIN: &str = "then run the same command again";

/// Whether the plan deploys something that isn't in Git, unlike a recovery that redeploys the same
/// values.
pub(super) fn changes_release(plan: &Plan) -> bool {
    let mut ops = plan.steps.iter().flat_map(|step| step.ops(&plan.target, &plan.names));
    plan.deploy_options.is_some() && ops.any(|op| matches!(op.effect(), Effect::Deploys { .. }))
}

pub(super) fn how_to_pause(plan: &Plan, object: &SyncObject) -> Text {
    let until_started = Some(&plan.target).filter(|_| !changes_release(plan));
    object
        .command(true, until_started)
        .comment("ask someone with access to run this; the namespace may differ")
}

/// The user said that `object` is paused, but the stopped brokers are coming back.
pub(super) fn scaled_up_again(plan: &Plan, object: &SyncObject) -> Failure {
    let message =
        format!("the StatefulSet was scaled up again, so {object} is probably not paused");
    let failure = Failure::new(ErrorKind::Mismatch, message).code(ErrorCode::GitOps);
    failure.hint(how_to_pause(plan, object)).hint(TRY_AGAIN)
}
