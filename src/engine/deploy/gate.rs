//! Checks every deploy in a plan, whichever command made it: the brokers must find their data, their
//! pods must be able to start, and the user must be allowed to create the objects. All checks look
//! at the same rendering.

use std::collections::BTreeSet;
use std::mem::take;

use anyhow::Result;

use super::references::{self, PlanEffects};
use super::{Deploy, ValuesSource, history, rendering};
use crate::context::Context;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::forecast::lint;
use crate::engine::admission::Replacement;
use crate::engine::{Action, Danger, Loss, Plan, Step, chart_review};
use crate::error::code::ErrorCode;
use crate::helm::hooks::Operation;
use crate::helm::manifest_diff::{RESOURCE_POLICY, object_name};
use crate::helm::privileges::Privilege;
use crate::helm::record_size;
use crate::helm::review::Review;
use crate::kube::op::Effect;
use crate::kube::{objects, permissions};
use crate::live::data_location::Separation;
use crate::live::deployed::Deployed;
use crate::live::observe::permissions::{install_permissions, to_create};
use crate::live::observe::require_helm_permissions;
use crate::live::rendered::RenderedRelease;
use crate::live::stored_revision::Approval;
use crate::system::secret::SecretStore;
use crate::text::printable::one_line;

/// Adds what the user has to know to each step that deploys or replaces a broker's pod.
///
/// # Errors
/// One of those steps must not run.
pub(crate) fn check_all(context: &Context, plan: &mut Plan, secrets: &SecretStore) -> Result<()> {
    let replacement = Replacement::find(context, plan)?;
    let revisions = check_deploys(context, plan, secrets, replacement.is_some())?;
    replacement.map_or(Ok(()), |replacement| replacement.check(context, plan, &revisions))
}

/// Returns the revision that each deploy creates, if it was rendered.
fn check_deploys(
    context: &Context,
    plan: &mut Plan,
    secrets: &SecretStore,
    replaces_brokers: bool,
) -> Result<Vec<Option<RenderedRelease>>> {
    let mut revisions = Vec::new();
    if !plan.steps.iter().any(Step::deploys) {
        return Ok(revisions);
    }

    let mut gate = Gate {
        context,
        secrets,
        effects: PlanEffects::of(plan),
        replaces_brokers,
        uninstalled: Vec::new(),
        is_first_deploy: true,
        has_found_hotfix: false,
    };
    // An upgrade across versions deploys the same objects several times.
    let mut shown = BTreeSet::new();

    for step in &mut plan.steps {
        for mut action in take(&mut step.actions) {
            if let Action::Do(op) = &action
                && let Effect::Uninstalls { release } = op.effect()
            {
                gate.uninstalled.push(release.clone());
            }
            if let Action::Deploy(deploy) = &mut action {
                let (review, next) = gate.check(deploy, step, &mut plan.notes.forecast)?;
                revisions.push(next);
                if review
                    .as_ref()
                    .is_some_and(|it| relies_on_record(context, &plan.approval, deploy, it))
                {
                    step.needs_release_name = Some(chart_review::UNAPPROVED);
                }
                chart_review::show(review, step, &mut shown);
                deploy.has_passed_gate = true;
                gate.is_first_deploy = false;
            }
            step.actions.push(action);
        }
    }
    context.stop_if_interrupted()?;
    Ok(revisions)
}

/// Whether only Helm's record stands behind something that the deploy does outside the namespace, or
/// to its permissions. Even with a profile's values, Helm deletes whatever the last record lists.
fn relies_on_record(
    context: &Context,
    approval: &Approval,
    deploy: &Deploy,
    review: &Review,
) -> bool {
    match deploy.source {
        ValuesSource::Profile => review.deletions.iter().any(Privilege::is_outside_namespace),
        ValuesSource::Record | ValuesSource::Draft => {
            !approval.concerns(context, Some(review)).is_empty()
        }
    }
}

struct Gate<'a> {
    context: &'a Context,
    secrets: &'a SecretStore,
    effects: PlanEffects,
    replaces_brokers: bool,
    /// The releases that the steps so far remove.
    uninstalled: Vec<String>,
    is_first_deploy: bool,
    has_found_hotfix: bool,
}

impl Gate<'_> {
    /// Returns the chart's hooks and privileges, and its objects. Both are `None` if Helm can't render
    /// it.
    fn check(
        &mut self,
        deploy: &Deploy,
        step: &mut Step,
        forecast: &mut Vec<Finding>,
    ) -> Result<(Option<Review>, Option<RenderedRelease>)> {
        let context = self.context;
        let Deploy { release, data, .. } = deploy;
        require_helm_permissions(&deploy.denied, &[], &release.target)?;

        let is_uninstalled = self.uninstalled.contains(&release.target.release);
        let starts_fresh = is_uninstalled || data.is_empty();
        let (current, deletable) = if is_uninstalled {
            Default::default()
        } else {
            let current =
                Deployed::recall(&context.tools, &release.target, deploy.latest.as_ref())?;
            (current, history::deletable(&context.tools, deploy)?)
        };
        context.stop_if_interrupted()?;

        let manifest = &current.manifest;
        if current.is_unknown_to_helm && self.is_first_deploy {
            step.actions.extend(history::correct_records(
                &context.tools,
                &release.target,
                &current,
            )?);
        }

        if starts_fresh && deploy.has_default_chart() && !self.replaces_brokers {
            // Rendering would find nothing, but Helm still acts on any record that it has.
            let mut review = Review::new(Operation::Install, &[], "", &release.target);
            review.add_deletions(&deletable);
            return Ok((Some(review), None));
        }

        let Some(next) =
            rendering::fetch(context, deploy, is_uninstalled, manifest, &deletable, self.secrets)?
        else {
            if !starts_fresh {
                declare_unchecked(step);
            }
            return Ok((None, None));
        };
        record_size::require_storable(&deploy.values, next.release.objects())?;

        let deployed = RenderedRelease::parse(manifest);
        declare_deleted_claims(step, deploy, &deployed, &next.release);

        if deploy.source == ValuesSource::Profile && !self.has_found_hotfix {
            let objects = next.release.objects();
            self.has_found_hotfix =
                history::declare_hotfix(&context.tools, deploy, &current, objects, step)?;
        }

        // A restore or a recovery has no forecast of its own, but its pods need their images too.
        let is_about_image = |risk: &Finding| risk.code == ErrorCode::Img;
        if !forecast.iter().any(is_about_image) {
            let risks = lint::of_profile(release, next.release.objects());
            forecast.extend(risks.into_iter().find(is_about_image));
        }

        if !starts_fresh && let Some(separation) = data.check(release, &deployed, &next.release)? {
            declare_separation(step, &separation);
        }
        step.warnings.extend(references::check(context, deploy, &self.effects, &deployed, &next)?);
        self.require_permission_to_create(deploy, &deployed, &next.release)?;
        Ok((Some(next.review), Some(next.release)))
    }

    /// Helm would otherwise stop halfway. The observation has only covered the kinds that mqctl
    /// can predict from a profile.
    fn require_permission_to_create(
        &self,
        deploy: &Deploy,
        deployed: &RenderedRelease,
        next: &RenderedRelease,
    ) -> Result<()> {
        let target = &deploy.release.target;
        let existing: BTreeSet<String> = deployed.objects().iter().map(object_name).collect();
        let observed = install_permissions(&deploy.release.profile);

        let needed: BTreeSet<_> = next
            .objects()
            .iter()
            .filter(|object| objects::is_in_namespace(object, &target.namespace))
            .filter(|object| !existing.contains(&object_name(object)))
            .filter_map(|object| to_create(objects::kind(object)))
            .filter(|permission| !observed.contains(permission))
            .collect();
        let needed = Vec::from_iter(needed);

        let review = permissions::review(&self.context.tools, target, &needed);
        require_helm_permissions(&review.denied, &needed, target)
    }
}

/// Some charts only render with the real secrets, so a refusal would leave no way forward.
fn declare_unchecked(step: &mut Step) {
    let warning = "Helm couldn't render the chart in advance, so mqctl didn't check that the brokers \
         will find their data";
    step.warnings.push(warning.into());
    step.needs_release_name = Some("mqctl couldn't check this change");
}

/// The brokers' own claims come from the StatefulSet, so Helm never deletes those.
fn declare_deleted_claims(
    step: &mut Step,
    deploy: &Deploy,
    old: &RenderedRelease,
    new: &RenderedRelease,
) {
    for claim in old.of_kind("PersistentVolumeClaim") {
        let name = object_name(claim);
        let is_kept = deploy.kept.contains(&name)
            || objects::annotation(claim, RESOURCE_POLICY) == Some("keep");
        if !is_kept && new.find(&name).is_none() {
            step.effects.push(format!("Will delete {} and the data on it", one_line(&name)).into());
            step.needs_release_name = Some("this deletes a volume");
        }
    }
}

fn declare_separation(step: &mut Step, separation: &Separation) {
    let effect = format!("The brokers will leave their current messages behind: {separation}");
    step.effects.push(effect.into());
    step.add_danger(Danger::SwitchesData);
    step.losses.push(Loss::Everything);
}
