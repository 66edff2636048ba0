//! Keeps Argo CD and Flux from undoing a plan's steps, or turning them into a loss. The calls in a
//! plan decide whether that's needed, so no planner has to think of it.

use std::time::Duration;

use anyhow::Result;
use serde::Deserialize;
use serde_json::{Value, json};

use super::execution::Execution;
use super::manual_pause::{TRY_AGAIN, changes_release, how_to_pause};
use super::{Action, Condition, Plan, Step, Task, Verb, wait};
use crate::chart::ResourceNames;
use crate::context::Context;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::{self, Metadata, VolumeClaim};
use crate::kube::op::{Effect, Op};
use crate::kube::target::Target;
use crate::live::gitops::{GitSync, NEVER_PRUNE, SUSPENSION, SyncObject, SyncState};
use crate::text::{Text, mqctl, text};
use crate::ui::output;
use crate::ui::prompt::{self, Interactivity};

/// How long a suspension has to last before it counts. An `ApplicationSet` undoes one within a
/// second.
const PROBATION: Duration = Duration::from_secs(3);

/// Adds the steps that suspend and resume these controllers, and that protect the volumes from
/// them. Notes the ones that somebody else has to pause.
pub(super) fn add_steps(plan: &mut Plan, syncs: Vec<GitSync>) {
    if syncs.is_empty() {
        return;
    }

    let course = Course::of(plan);
    protect_volumes(plan);

    for sync in syncs {
        if changes_release(plan) {
            leave_to_git(plan, sync);
            continue;
        }

        let must_pause =
            course.needs_pause && matches!(sync.state, SyncState::Active | SyncState::Unknown);
        if must_pause && sync.is_within_reach {
            let step = Step::changes(Verb::SUSPEND, sync.object.to_string(), "")
                .effects(["It would otherwise undo the changes"])
                .action(Suspend(sync.object.clone()));
            plan.begin_with([step]);
        }

        // After `mqctl stop`, it stays paused until the brokers are started again.
        let may_be_paused_for_us = must_pause
            || sync.state == SyncState::SuspendedByMqctl
            || (sync.state == SyncState::Unknown && course.starts_brokers);
        if may_be_paused_for_us && course.leaves_running {
            resume(plan, &sync);
        } else if must_pause && !sync.is_within_reach {
            let duty = format!("Keep {} paused until all brokers are back.", sync.object);
            plan.next_steps.push(duty.into());
        }

        if must_pause && !sync.is_within_reach {
            plan.unpaused.push(sync);
        }
    }
}

/// The next sync would revert the change, which may drop a member or downgrade RabbitMQ. Only the
/// user knows when Git has caught up, so pausing and resuming are both up to them.
fn leave_to_git(plan: &mut Plan, sync: GitSync) {
    let export = mqctl!["export", plan.profile_name(), "values"];
    let reminder = format!("Make the same change in Git, and only then resume {}:", sync.object);
    plan.next_steps.extend([
        reminder.into(),
        text!["  ", export.comment("what Git must contain")],
        text!["  ", sync.object.command(false, None)],
    ]);

    if matches!(sync.state, SyncState::Active | SyncState::Unknown) {
        plan.unpaused.push(sync);
    }
}

/// What a plan does to the brokers' StatefulSet.
#[derive(Default)]
struct Course {
    /// For a while, it differs from what's in Git.
    needs_pause: bool,
    starts_brokers: bool,
    /// In the end, no broker is stopped or held back.
    leaves_running: bool,
}

impl Course {
    fn of(plan: &Plan) -> Self {
        let mut course = Self::default();
        let mut holds_brokers = plan.target.has_given_up();

        for action in plan.steps.iter().flat_map(|step| &step.actions) {
            for op in action.ops(&plan.target, &plan.names) {
                let effect = op.effect();
                if effect.involves_stateful_set() {
                    course.needs_pause |= *effect != Effect::StartsBrokers;
                    course.starts_brokers |= *effect == Effect::StartsBrokers;
                    course.leaves_running =
                        matches!(effect, Effect::ChangesStatefulSet | Effect::StartsBrokers);
                }
                holds_brokers |= *effect == Effect::HoldsBrokers;
            }
            course.leaves_running |= matches!(action, Action::Wait(Condition::AllReady));
        }

        course.leaves_running &= !holds_brokers;
        course
    }
}

fn resume(plan: &mut Plan, GitSync { object, is_within_reach, .. }: &GitSync) {
    if !is_within_reach {
        let reminder = format!("If {object} is paused, ask someone with access to resume it:");
        plan.next_steps.extend([reminder.into(), text!["  ", object.command(false, None)]]);
        return;
    }

    let step = Step::changes(Verb::RESUME, object.to_string(), "it will sync from Git again")
        .run(object.set_suspended(&plan.target, false));

    // Resume before the final health check, so that a failed check doesn't leave it suspended.
    let needs_suspension = |step: &Step| {
        let ops = step.ops(&plan.target, &plan.names);
        step.actions.iter().any(|action| matches!(action, Action::Wait(_)))
            || ops.iter().any(|op| op.effect().involves_stateful_set())
    };
    let last = plan.steps.iter().rposition(needs_suspension);
    plan.steps.insert(last.map_or(plan.steps.len(), |last| last + 1), step);
}

/// Protects the volumes before each deletion of the StatefulSet, since earlier steps may have
/// created new ones. A paused controller needs this too: the user may be wrong, or someone may
/// resume it.
fn protect_volumes(plan: &mut Plan) {
    let Plan { steps, target, names, .. } = plan;
    let deletes_set = |action: &Action| {
        let is_deletion =
            |op: &Op| matches!(op.effect(), Effect::DeletesStatefulSet | Effect::Uninstalls { .. });
        action.ops(target, names).iter().any(is_deletion)
    };

    for step in steps {
        if let Some(deletion) = step.actions.iter().position(deletes_set) {
            step.actions.insert(deletion, ForbidPruning.into());
        }
    }
}

/// Refuses the plan if mqctl has seen that a controller is active, and can't suspend it. Warns if
/// it can't tell.
pub(super) fn check(context: &Context, plan: &mut Plan) -> Result<(), Failure> {
    for GitSync { object, state, .. } in &plan.unpaused {
        if *state == SyncState::Active {
            let message = if changes_release(plan) {
                format!("{object} would revert this change unless it's paused")
            } else {
                format!("{object} would undo these steps, and you aren't allowed to pause it")
            };
            return Err(refusal(message).hint(how_to_pause(plan, object)).hint(TRY_AGAIN));
        }
        if !context.globals.gitops_paused {
            let warning = format!("{object} may undo these steps unless it's paused");
            plan.warnings.push(warning.into());
        }
    }
    Ok(())
}

/// Makes the user state that each controller that mqctl can't see is paused. Consent to the plan
/// doesn't imply that.
pub(super) fn require_statement(context: &Context, plan: &Plan) -> Result<()> {
    if context.globals.gitops_paused {
        return Ok(());
    }

    for GitSync { object, .. } in &plan.unpaused {
        let message = format!("mqctl can't tell whether {object} is paused");
        if context.interactivity == Interactivity::NonInteractive {
            let state_it = "once it's paused, run the same command with --gitops-paused";
            return Err(refusal(message).hint(how_to_pause(plan, object)).hint(state_it).into());
        }

        output::print_status_always(text![message, ". To pause it: ", how_to_pause(plan, object)]);
        if !prompt::confirm("Is it paused? [y/N]")? {
            let declined = Failure::new(ErrorKind::Declined, "nothing was changed");
            return Err(declined.hint("pause it, then run the same command again").into());
        }
    }
    Ok(())
}

fn refusal(message: String) -> Failure {
    Failure::before_changes(ErrorKind::Mismatch, message).code(ErrorCode::GitOps)
}

#[derive(Debug)]
struct Suspend(SyncObject);

impl Task for Suspend {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![self.0.set_suspended(target, true)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let (Self(object), target) = (self, &run.plan.target);
        run.require(object.set_suspended(target, true).command())?;

        let get = kubectl::get(target, &[object.subject()]).in_namespace(Some(&object.namespace));
        let mut latest = Value::Null;
        let was_undone = wait::poll(run, PROBATION, || {
            let Some(mut found) = wait::fetch_objects(run, &get)? else { return Ok(None) };
            latest = found.pop().unwrap_or_default();
            Ok(Some(object.state(&latest, target) != SyncState::SuspendedByMqctl))
        })?;
        if !was_undone {
            return Ok(());
        }

        let Metadata { owner_references, .. } =
            objects::parse(&latest["metadata"]).unwrap_or_default();
        let failure = match owner_references.iter().find(|owner| owner.kind == "ApplicationSet") {
            Some(set) => refusal("its ApplicationSet removed the suspension".to_owned())
                .hint(preserve_suspension(run, &object.namespace, &set.name)),
            None => refusal("something removed the suspension".to_owned())
                .hint("pause the Application or Kustomization that deploys it"),
        };
        Err(failure.hint(TRY_AGAIN).into())
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ApplicationSet {
    spec: ApplicationSetSpec,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ApplicationSetSpec {
    preserved_fields: PreservedFields,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct PreservedFields {
    annotations: Vec<String>,
}

/// Source: Argo CD documentation, `ApplicationSet`, "Preserving changes made to an Applications
/// annotations and labels".
fn preserve_suspension(run: &Execution<'_>, namespace: &str, name: &str) -> Text {
    let target = Target { namespace: namespace.to_owned(), ..run.plan.target.clone() };
    let subject = format!("applicationsets.argoproj.io/{name}");

    // A patch replaces the whole list.
    let found = run.read(&kubectl::get(&target, std::slice::from_ref(&subject)));
    let Some(set) = found.typed::<ApplicationSet>().visible().pop() else {
        let annotations = SUSPENSION.join(" and ");
        return format!("have {annotations} added to its `preservedFields.annotations`").into();
    };
    let existing = set.spec.preserved_fields.annotations.iter().map(String::as_str);
    let others = existing.filter(|key| !SUSPENSION.contains(key));
    let annotations: Vec<&str> = others.chain(SUSPENSION).collect();

    let patch = json!({"spec": {"preservedFields": {"annotations": annotations}}}).to_string();
    let command = target.kubectl(&["patch", &subject, "--type", "merge", "--patch", &patch]);
    command.comment("or the same in Git, if it's deployed from there")
}

/// Annotates the pods and all of the StatefulSet's claims, including those of removed brokers.
#[derive(Debug)]
struct ForbidPruning;

impl Task for ForbidPruning {
    fn ops(&self, target: &Target, names: &ResourceNames) -> Vec<Op> {
        let claims: Vec<&str> = names.claims.iter().map(String::as_str).collect();
        vec![kubectl::annotate_claims(target, &claims, &NEVER_PRUNE), annotate_pods(target)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let Plan { target, names, .. } = run.plan;
        let all: Vec<VolumeClaim> = run.context.tools.api(target).list().require()?;

        let claims = all.iter().map(|claim| claim.metadata.name.as_str());
        let own: Vec<&str> = claims.filter(|claim| names.is_any_broker_volume(claim)).collect();
        if !own.is_empty() {
            run.require(kubectl::annotate_claims(target, &own, &NEVER_PRUNE).command())?;
        }

        // Pods come and go during a recovery, and pruning one loses nothing.
        run.run(annotate_pods(target).command()).map(drop)
    }
}

fn annotate_pods(target: &Target) -> Op {
    kubectl::annotate_pods(target, &[&["--overwrite"][..], &NEVER_PRUNE].concat())
}
