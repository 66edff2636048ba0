//! Checks every deploy in a plan, whichever command made it: the brokers must find their data, their
//! pods must be able to start, given-up brokers must stay out, and the user must be allowed to
//! create the objects. All checks look at the same rendering.

use std::collections::BTreeSet;
use std::mem::take;
use std::sync::OnceLock;

use anyhow::Result;

use super::references::{self, PlanEffects};
use super::rendering::{self, Rendering};
use super::{Deploy, ValuesSource, history};
use crate::context::Context;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::forecast::lint;
use crate::engine::admission::{self, Replacement};
use crate::engine::scheduling::FirstLook;
use crate::engine::{Action, Danger, Loss, Plan, Step, chart_review};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::helm::hooks::Operation;
use crate::helm::manifest_diff::{RESOURCE_POLICY, object_name};
use crate::helm::privileges::Privilege;
use crate::helm::record_size;
use crate::helm::review::Review;
use crate::kube::objects::manifest::Unreadable;
use crate::kube::op::Effect;
use crate::kube::{objects, permissions};
use crate::live::data_location::Separation;
use crate::live::deployed::Deployed;
use crate::live::gate_and_fence::Gap;
use crate::live::observe::permissions::{install_permissions, to_create};
use crate::live::observe::require_helm_permissions;
use crate::live::preview::hooks;
use crate::live::preview::validation::{Rejection, Setting, Validator};
use crate::live::rendered::RenderedRelease;
use crate::live::stored_revision::Approval;
use crate::system::parallel;
use crate::system::secret::SecretStore;
use crate::text::Text;
use crate::text::printable::one_line;

/// Why a step needs the release name if a guard couldn't run.
pub(crate) const UNCHECKED: &str = "mqctl couldn't check this change";

const UNRENDERED: &str = "Helm couldn't render the chart";

/// Adds what the user has to know to each step that deploys or replaces a broker's pod.
///
/// # Errors
/// One of those steps must not run.
pub(crate) fn check_all(context: &Context, plan: &mut Plan, secrets: &SecretStore) -> Result<()> {
    // The brokers and their nodes are read while the new pods are tried, which saves round trips.
    let unchecked = plan.clone();
    let found = OnceLock::new();
    let find = || found.get_or_init(|| Replacement::find(context, &unchecked));
    let check = || {
        let replaces_brokers = || matches!(find(), Ok(Some(_)));
        let revisions = check_deploys(context, plan, secrets, &replaces_brokers)?;
        let is_likely = !revisions.is_empty() && Replacement::is_possible(&unchecked);
        let verdict = (is_likely || replaces_brokers())
            .then(|| admission::try_pods(context, &unchecked.target, &revisions));
        anyhow::Ok((verdict, revisions))
    };
    let look_at_nodes = || match find() {
        Ok(Some(replacement)) => FirstLook::take(context, &unchecked, replacement),
        _ => FirstLook::default(),
    };
    let (nodes, checked) = parallel::both(look_at_nodes, check);

    let replacement = found.into_inner().transpose()?.flatten();
    let (verdict, revisions) = checked?;
    let Some((replacement, verdict)) = replacement.zip(verdict) else { return Ok(()) };
    context.stop_if_interrupted()?;
    replacement.declare(plan, verdict)?;
    nodes.declare(context, plan, replacement.step, &revisions)
}

/// Returns the revision that each deploy creates, or why it's unknown.
fn check_deploys(
    context: &Context,
    plan: &mut Plan,
    secrets: &SecretStore,
    replaces_brokers: &dyn Fn() -> bool,
) -> Result<Vec<Result<RenderedRelease, String>>> {
    let mut revisions = Vec::new();
    if !plan.steps.iter().any(Step::deploys) {
        return Ok(revisions);
    }

    let mut gate = Gate {
        context,
        secrets,
        effects: PlanEffects::of(plan),
        replaces_brokers,
        is_repair: plan.starts_from_outage,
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
    replaces_brokers: &'a dyn Fn() -> bool,
    is_repair: bool,
    /// The releases that the steps so far remove.
    uninstalled: Vec<String>,
    is_first_deploy: bool,
    has_found_hotfix: bool,
}

impl Gate<'_> {
    /// Returns the chart's hooks and privileges, unless Helm can't render it. Also returns its
    /// objects, or why they're unknown.
    fn check(
        &mut self,
        deploy: &Deploy,
        step: &mut Step,
        forecast: &mut Vec<Finding>,
    ) -> Result<(Option<Review>, Result<RenderedRelease, String>)> {
        let context = self.context;
        let Deploy { release, data, .. } = deploy;
        require_helm_permissions(&deploy.denied, &[], &release.target)?;

        let is_uninstalled = self.uninstalled.contains(&release.target.release);
        let starts_fresh = is_uninstalled || data.is_empty();
        let current = if is_uninstalled {
            Deployed::default()
        } else {
            Deployed::recall(&context.tools, &release.target, deploy.latest.as_ref())?
        };
        let deletable = || {
            if is_uninstalled {
                return Ok(BTreeSet::new());
            }
            history::deletable(&context.tools, deploy)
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

        if starts_fresh && deploy.has_default_chart() && !(self.replaces_brokers)() {
            // Rendering would find nothing, but Helm still acts on any record that it has.
            let mut review = Review::new(Operation::Install, &[], "", &release.target);
            review.add_deletions(&deletable()?);
            return Ok((Some(review), Err(UNRENDERED.to_owned())));
        }

        let Some(Rendering { release: next, hooks, review }) =
            rendering::fetch(context, deploy, is_uninstalled, manifest, deletable, self.secrets)?
        else {
            require_hold_kept(deploy, manifest, None)?;
            if !starts_fresh {
                declare_unrendered(step);
            }
            return Ok((None, Err(UNRENDERED.to_owned())));
        };
        require_hold_kept(deploy, manifest, next.as_ref().ok().zip(Some(&review)))?;

        let next = match next {
            Ok(next) => next,
            Err(reason) => {
                declare_unreadable(step, &reason, starts_fresh);
                return Ok((Some(review), Err(reason.to_string())));
            }
        };
        record_size::require_storable(&deploy.values, next.objects())?;
        step.warnings.extend(self.try_hooks(deploy, &review, &next)?);

        // A restore or a recovery has no forecast of its own, but its pods need their images too.
        let is_about_image = |risk: &Finding| risk.code == ErrorCode::Img;
        if !forecast.iter().any(is_about_image) {
            let risks = lint::of_profile(release, next.objects());
            forecast.extend(risks.into_iter().find(is_about_image));
        }

        let deployed = match RenderedRelease::parse(manifest) {
            Ok(deployed) => deployed,
            Err(reason) => {
                declare_unreadable(step, &reason, starts_fresh);
                return Ok((Some(review), Ok(next)));
            }
        };
        declare_deleted_claims(step, deploy, &deployed, &next);

        if deploy.source == ValuesSource::Profile && !self.has_found_hotfix {
            let objects = [deployed.objects(), next.objects()];
            self.has_found_hotfix =
                history::declare_hotfix(&context.tools, deploy, &current, objects, step)?;
        }

        if !starts_fresh && let Some(separation) = data.check(release, &deployed, &next)? {
            declare_separation(step, &separation);
        }
        let warnings = references::check(context, deploy, &self.effects, &deployed, &next, &hooks)?;
        step.warnings.extend(warnings);
        self.require_permission_to_create(deploy, &deployed, &next)?;
        Ok((Some(review), Ok(next)))
    }

    /// Returns what the plan has to say about the hooks' dry run.
    ///
    /// # Errors
    /// Helm would stop at a hook. That never blocks a repair, since a hook may run after it.
    fn try_hooks(
        &self,
        deploy: &Deploy,
        review: &Review,
        next: &RenderedRelease,
    ) -> Result<Vec<Text>> {
        let validator = Validator {
            tools: &self.context.tools,
            target: &deploy.release.target,
            setting: Setting::InPlace,
            deployed: &[],
            is_upgrade: review.operation == Operation::Upgrade,
        };
        let validation = hooks::validate(&validator, &review.hook_objects, next.objects())?;
        let mut warnings = validation.warnings();

        let is_repair = self.is_repair || deploy.source == ValuesSource::Record;
        if validator.is_upgrade && !is_repair {
            validation.require_webhooks()?;
        }

        // The hooks have placeholders, which may be invalid where a secret value isn't.
        if is_repair || !self.secrets.values.is_empty() {
            let warn = |it: Rejection| format!("Helm may stop at a hook: {}", it.reason).into();
            warnings.extend(validation.rejection.map(warn));
        } else {
            validation.require_accepted()?;
        }
        Ok(warnings)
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

/// `next` is `None` if the revision is unknown. No consent can make up for that, because an old
/// broker that gets back in overwrites what the survivors have confirmed.
fn require_hold_kept(
    Deploy { release, latest, .. }: &Deploy,
    deployed: &str,
    next: Option<(&RenderedRelease, &Review)>,
) -> Result<(), Failure> {
    if !release.target.has_given_up() {
        return Ok(());
    }

    let gap = match (RenderedRelease::parse(deployed), next) {
        (Ok(deployed), Some((next, review))) => {
            Gap::in_revision(release, [&deployed, next], &review.hooks)
        }
        _ => Some(Gap::Unknown),
    };
    let Some(gap) = gap else { return Ok(()) };

    // After an uninstall, `recover` would only lead back to this installation.
    let mut failure = gap.refusal(release);
    if latest.is_none() {
        let undo = "take that change out of the profile until those brokers are replaced";
        failure.hints = vec![undo.into()];
    }
    Err(failure)
}

/// Some charts only render with the real secrets, so a refusal would leave no way forward.
fn declare_unrendered(step: &mut Step) {
    let warning = "Helm couldn't render the chart in advance, so mqctl didn't check that the brokers \
         will find their data";
    step.warnings.push(warning.into());
    step.needs_release_name = Some(UNCHECKED);
}

/// Helm may well be able to read it, and this deploy may be what replaces it.
fn declare_unreadable(step: &mut Step, reason: &Unreadable, starts_fresh: bool) {
    let check = if starts_fresh {
        "that the pods will be able to start"
    } else {
        step.needs_release_name = Some(UNCHECKED);
        "that the brokers will find their data"
    };
    step.warnings.push(format!("mqctl didn't check {check}: {reason}").into());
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
