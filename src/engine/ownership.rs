//! Keeps every plan from overwriting or deleting an object that mqctl doesn't own. Each operation
//! declares the objects it affects, so no planner has to remember this check.

use anyhow::Result;

use super::{Action, Danger, Impact, Plan, Step};
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::op::Affected;
use crate::kube::owner::Owners;
use crate::kube::target::MANAGED_BY;
use crate::text::printable::one_line;

/// Drops any deletions of other people's objects from the plan. Refusing them instead would make
/// the release impossible to remove.
///
/// # Errors
/// The plan would modify such an object, or mqctl can't read an object to find its owner.
pub(super) fn protect_others(context: &Context, plan: &Plan) -> Result<Plan> {
    let mut plan = plan.clone();
    fetch_unknown_owners(context, &mut plan)?;

    for step in &mut plan.steps {
        skip_foreign_deletions(step, &plan.owners);
    }

    match affected_by(&plan).iter().find(|affected| plan.owners.allow(affected) != Some(true)) {
        Some(foreign) => Err(refusal(foreign).into()),
        None => Ok(plan),
    }
}

/// Takes an earlier version's labels off mqctl's objects, because Argo CD 2 may prune them.
pub(super) fn replace_old_labels(context: &Context, plan: &Plan) {
    // `recover` saves what it has read only if the evidence ConfigMap hasn't changed meanwhile.
    let changes_release = plan.lease_request().is_some() && !plan.only_reads_data;
    // If another tool deploys the chart, mqctl may never have anything else to change.
    let is_due = changes_release || context.operation == Some(OperationKind::InstallWithoutChart);

    // Relabeling changes the journal's version, and a damaged one can't be read again.
    let discards_journal =
        plan.steps.iter().any(|step| step.impact == Impact::Destructive(Danger::DiscardsJournal));

    if is_due && !discards_journal && plan.owners.has_old_labels(&plan.target) {
        // The old labels still work, so a failure is no reason to hold up the plan.
        context.tools.run(&kubectl::replace_old_labels(&plan.target)).ok();
    }
}

fn affected_by(plan: &Plan) -> Vec<Affected> {
    plan.ops().flat_map(|op| op.affected().to_vec()).collect()
}

/// Reads any objects that weren't observed with the release. Most plans have none.
fn fetch_unknown_owners(context: &Context, plan: &mut Plan) -> Result<()> {
    let mut unknown = affected_by(plan);
    unknown.retain(|affected| plan.owners.allow(affected).is_none());

    for together in unknown.chunk_by(|a, b| a.target.namespace == b.target.namespace) {
        let target = &together[0].target;
        let mut names: Vec<String> = together.iter().map(|it| it.object.to_string()).collect();
        names.sort();
        names.dedup();

        let found = context.tools.read(&kubectl::get(target, &names));
        plan.owners.note(target, &found);
        found.require()?;
    }
    Ok(())
}

fn skip_foreign_deletions(step: &mut Step, owners: &Owners) {
    let mut kept = Vec::new();
    step.actions.retain_mut(|action| {
        let (Action::Do(op) | Action::Try(op)) = action else { return true };
        let spared = op.spare(|affected| owners.allow(affected) == Some(false));
        let has_nothing_left = !spared.is_empty() && !op.targets_named_objects();

        kept.extend(spared.iter().map(|object| one_line(&object.to_string())));
        !has_nothing_left
    });
    if kept.is_empty() {
        return;
    }

    kept.dedup();
    step.effects.extend(
        kept.iter().map(|name| format!("Will keep {name}, which mqctl doesn't own").into()),
    );
    step.done = Some(format!("{}, except for {}", step.result(), kept.join(", ")));
}

fn refusal(foreign: &Affected) -> Failure {
    let Affected { target, object, .. } = foreign;
    let name = object.to_string();
    let message = format!(
        "`{}` already exists, and mqctl didn't create it for `{}`",
        one_line(&name),
        target.release
    );

    let show = target.kubectl(&["get", &name, "--show-labels"]);
    let labels = [format!("{MANAGED_BY}=mqctl"), target.own_selector()];
    let hand_over = target.kubectl(&["label", &name, "--overwrite"]).args(&labels);
    Failure::before_changes(ErrorKind::Mismatch, message)
        .hint(show.comment("rename or remove it first"))
        .hint(hand_over.comment("or let mqctl overwrite and delete it"))
        .code(ErrorCode::Ownership)
}
