//! Adds a chart's hooks and privileges to every plan that runs Helm, whichever command made it.
//! Rollbacks and uninstalls are reviewed here, and deploys at their gate.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, bail};

use super::execution::Execution;
use super::hooks::{fetch_revision, helm_target};
use super::{Plan, Step};
use crate::context::Context;
use crate::helm::hooks::Operation;
use crate::helm::privileges::{self, Privilege, PrivilegeKind};
use crate::helm::review::Review;
use crate::kube::op::{Effect, Op};
use crate::kube::target::Target;
use crate::live::stored_revision::Concern;
use crate::text::Text;

const UNKNOWN: &str = "May run Helm hooks: Helm couldn't list the chart's hooks or objects";

/// Why a step needs the release name.
pub(super) const UNAPPROVED: &str = "Helm's record of the release goes beyond the profile";

pub(super) fn add_to(context: &Context, plan: &mut Plan) -> Result<()> {
    let mut shown = BTreeSet::new();

    for step in &mut plan.steps {
        for op in step.ops(&plan.target, &plan.names) {
            let Some(review) = review(context, &plan.target, &op)? else { continue };

            let concerns = plan.approval.concerns(context, review.as_ref().ok());
            if !concerns.is_empty() {
                step.needs_release_name = Some(UNAPPROVED);
            }
            plan.concerns.extend(concerns);
            show(review.ok(), step, &mut shown);
        }
    }
    context.stop_if_interrupted()
}

/// What the operation would now do that the profile doesn't approve.
///
/// # Errors
/// Helm can't read its records.
pub(super) fn concerns(run: &Execution<'_>, op: &Op) -> Result<Vec<Concern>> {
    let Some(review) = review(run.context, &run.plan.target, op)? else { return Ok(Vec::new()) };
    Ok(run.plan.approval.concerns(run.context, Some(&review?)))
}

/// Repeats the review right before Helm runs. Stopping the brokers can take minutes, and tells
/// everyone in the namespace what's coming.
pub(super) fn require_unchanged(run: &Execution<'_>, op: &Op) -> Result<()> {
    if run.plan.concerns.contains(&Concern::Unreadable) {
        return Ok(());
    }
    if let Some(new) = concerns(run, op)?.iter().find(|it| !run.plan.concerns.contains(it)) {
        bail!("Helm's record has changed since mqctl reviewed it: {new}");
    }
    Ok(())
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

/// `None` unless the operation acts on a stored revision. The inner error says why Helm couldn't
/// show it.
fn review(context: &Context, target: &Target, op: &Op) -> Result<Option<Result<Review>>> {
    let Some(target) = &helm_target(op, target) else { return Ok(None) };
    let review = match *op.effect() {
        Effect::Uninstalls { .. } => review_uninstall(context, target),
        Effect::RollsBack { revision, .. } => review_rollback(context, target, revision),
        _ => return Ok(None),
    };
    context.stop_if_interrupted()?;
    Ok(Some(review))
}

fn review_uninstall(context: &Context, target: &Target) -> Result<Review> {
    let last = fetch_revision(context, target, None)?;

    let mut review = Review::new(Operation::Delete, &last.objects, "", target);
    review.add_deletions(&privileges::in_manifest(&last.manifest, &target.namespace));
    Ok(review)
}

/// A rollback applies the target revision and runs its hooks.
pub(crate) fn review_rollback(
    context: &Context,
    target: &Target,
    revision: Option<u64>,
) -> Result<Review> {
    let last = fetch_revision(context, target, None)?;
    let number = revision.or_else(|| last.revision?.checked_sub(1));
    let number = number.context("Helm has no earlier revision")?;

    let previous = fetch_revision(context, target, Some(number))?;
    Ok(Review::of_stored(Operation::Rollback, &last.manifest, &previous, target))
}
