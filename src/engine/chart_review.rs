//! Adds a chart's hooks and privileges to every plan that runs Helm, whichever command made it.
//! Rollbacks and uninstalls are reviewed here, and deploys at their gate.

use std::collections::BTreeSet;

use anyhow::Result;
use serde_json::Value;

use super::hooks::{fetch_revision, helm_target};
use super::{Action, Plan, Step};
use crate::context::Context;
use crate::helm::hooks::Operation;
use crate::helm::privileges::{self, Privilege, PrivilegeKind};
use crate::helm::review::Review;
use crate::kube::objects;
use crate::kube::op::{Effect, Op};
use crate::kube::target::Target;
use crate::system::yaml;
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
                Effect::Deploys { .. }
                | Effect::Isolated
                | Effect::ChangesStatefulSet
                | Effect::StopsLastBroker
                | Effect::HoldsBrokers
                | Effect::RecreatesClaim => continue,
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

    Ok(Some(Review::of_rollback(&last, &previous, target)))
}

/// What the objects of a profile may do. A rollback applies a record that anyone in the namespace
/// can forge, so with nobody there to review it, it must not do more.
#[derive(Debug)]
pub(crate) struct Approval {
    privileges: BTreeSet<Privilege>,
    grants: Vec<[Value; 4]>,
}

impl Approval {
    pub(crate) fn of(objects: &[Value], target: &Target) -> Self {
        Self {
            privileges: privileges::in_objects(objects, &target.namespace),
            grants: grants(objects),
        }
    }

    /// # Errors
    /// Helm can't read one of the two revisions.
    pub(super) fn covers(&self, context: &Context, target: &Target, op: &Op) -> Result<bool> {
        let Effect::RollsBack { revision, .. } = *op.effect() else { return Ok(true) };
        let last = fetch_revision(context, target, None)??;
        let record = fetch_revision(context, target, revision)??;
        let review = Review::of_rollback(&last, &record, target);

        // Whoever can forge the record can already edit the StatefulSet and run any image.
        let brokers = format!("StatefulSet/{}", target.stateful_set);
        let is_approved = |privilege: &Privilege| {
            (privilege.object == brokers && !privilege.is_outside_namespace())
                || privilege.kind == PrivilegeKind::Image
                || privilege.is_among(&self.privileges)
        };

        let granted = grants(&yaml::parse_documents(&record.manifest));
        Ok(review.hooks.is_empty()
            && review.object_privileges.iter().chain(&review.deletions).all(is_approved)
            && granted.iter().all(|grant| self.grants.contains(grant)))
    }
}

/// The parts of each role and role binding that decide who may do what.
fn grants(all: &[Value]) -> Vec<[Value; 4]> {
    let rbac = all.iter().filter(|it| matches!(objects::kind(it), "Role" | "RoleBinding"));
    rbac.map(|it| {
        [&it["metadata"]["name"], &it["rules"], &it["roleRef"], &it["subjects"]].map(Value::clone)
    })
    .collect()
}
