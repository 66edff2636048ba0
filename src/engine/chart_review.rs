//! Adds a chart's hooks and privileges to every plan that runs Helm, whichever command made it.
//! Rollbacks and uninstalls are reviewed here, and deploys at their gate.

use std::collections::BTreeSet;

use anyhow::Result;

use super::hooks::{fetch_revision, helm_target};
use super::{Action, Plan, Step};
use crate::context::Context;
use crate::helm::hooks::Operation;
use crate::helm::privileges::{self, Privilege, PrivilegeKind};
use crate::helm::review::Review;
use crate::helm::stored_revision::{Approval, StoredRevision};
use crate::kube::op::{Effect, Op};
use crate::kube::target::Target;
use crate::text::Text;

const UNKNOWN: &str = "May run Helm hooks: Helm couldn't list the chart's hooks or objects";

pub(super) fn add_to(context: &Context, plan: &mut Plan) -> Result<()> {
    let mut shown = BTreeSet::new();

    for step in &mut plan.steps {
        for action in step.actions.clone() {
            let Action::Do(op) = action else { continue };
            let Some(target) = &helm_target(&op, &plan.target) else { continue };

            let review = match op.effect() {
                Effect::Uninstalls { .. } => review_uninstall(context, target)?,
                Effect::RollsBack { revision, .. } => review_rollback(context, target, *revision)?,
                _ => continue,
            };
            show(review, step, &mut shown);
        }
    }
    context.stop_if_interrupted()
}

/// Adds a review to its step, except for the privileges that the plan has already `shown`.
pub(super) fn show(review: Option<Review>, step: &mut Step, shown: &mut BTreeSet<Privilege>) {
    let Some(mut review) = review else {
        step.effects.push(UNKNOWN.into());
        return;
    };

    review.object_privileges.retain(|privilege| shown.insert(privilege.clone()));
    step.effects.extend(review.deletions.iter().map(describe_deletion).map(Text::from));
    step.hooks.extend(review.hooks);
    step.privileges.extend(review.hook_privileges.into_iter().chain(review.object_privileges));
}

fn describe_deletion(privilege: &Privilege) -> String {
    if privilege.kind == PrivilegeKind::Permissions {
        return format!("Will revoke a permission: {privilege}");
    }

    let verb = if privilege.is_outside_namespace() { "Will delete" } else { "May delete" };
    format!("{verb} an object outside the namespace: {privilege}")
}

fn review_uninstall(context: &Context, target: &Target) -> Result<Option<Review>> {
    let Ok(last) = fetch_revision(context, target, None)? else { return Ok(None) };

    let mut review = Review::new(Operation::Delete, &last.objects, "", target);
    review.add_deletions(&privileges::in_manifest(&last.manifest, &target.namespace));
    Ok(Some(review))
}

/// A rollback applies the target revision and runs its hooks. No profile vouches for that record,
/// so all of its privileges count.
fn review_rollback(
    context: &Context,
    target: &Target,
    revision: Option<u64>,
) -> Result<Option<Review>> {
    let Ok(last) = fetch_revision(context, target, None)? else { return Ok(None) };
    let Some(number) = revision.or_else(|| last.revision?.checked_sub(1)) else { return Ok(None) };
    let Ok(previous) = fetch_revision(context, target, Some(number))? else { return Ok(None) };

    Ok(Some(StoredRevision::for_rollback(&last, &previous, target).review))
}

impl Approval {
    /// Whether the operation may run with nobody there to review it.
    ///
    /// # Errors
    /// Helm can't read one of the two revisions.
    pub(super) fn covers(&self, context: &Context, target: &Target, op: &Op) -> Result<bool> {
        let Effect::RollsBack { revision, .. } = *op.effect() else { return Ok(true) };
        let last = fetch_revision(context, target, None)??;
        let record = fetch_revision(context, target, revision)??;

        Ok(StoredRevision::for_rollback(&last, &record, target).concerns(Some(self)).is_empty())
    }
}
