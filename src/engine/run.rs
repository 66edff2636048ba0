//! Runs one step, and records its result.

use std::path::Path;
use std::time::Instant;

use anyhow::Result;

use super::execution::Execution;
use super::report::CompletedStep;
use super::{
    Action, Condition, Impact, Plan, Step, StepId, backlog, deploy, helm_change, hooks, wait,
};
use crate::error::{ErrorKind, Failure};
use crate::kube::op::Op;
use crate::system::atomic_file;

/// Refuses a plan if any of its files isn't writable. Otherwise a rotation could fail halfway,
/// leaving the brokers with a secret that isn't in the secrets file, and no later run could finish
/// it.
///
/// # Errors
/// Reports the first file that can't be written, and suggests an alternative.
pub(crate) fn require_writable(plan: &Plan) -> Result<()> {
    let actions = plan.steps.iter().flat_map(|step| &step.actions);
    for (path, hint) in actions.filter_map(file_to_write) {
        if let Err(error) = atomic_file::require_writable(path) {
            let failure = Failure::before_changes(ErrorKind::Failed, format!("{error:#}"));
            return Err(failure.hint(hint).into());
        }
    }
    Ok(())
}

/// The file that the action has to write, and the hint to show if it can't.
fn file_to_write(action: &Action) -> Option<(&Path, &'static str)> {
    match action {
        Action::Local(change) => {
            Some((change.required_file()?, "use a profile in a writable directory"))
        }
        Action::Task(task) => {
            Some((task.backup_file()?, "add --backup-dir with a writable directory"))
        }
        Action::Do(_)
        | Action::Deploy(_)
        | Action::Try(_)
        | Action::Repeat(_)
        | Action::RepeatWhileBooting(_)
        | Action::Wait(_) => None,
    }
}

/// Runs a step, and reports it if it succeeds.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: the report times each step")]
pub(super) fn complete_step(run: &mut Execution<'_>, step: &Step) -> Result<()> {
    let begun = Instant::now();
    run_step(run, step).map_err(|error| name_step(run.context.advise(error), step))?;
    if lacks_pod(run, step) {
        run.report.not_reached.push(step.title());
        return Ok(());
    }

    if let Some(roll_call) = &mut run.roll_call {
        roll_call.record_step(run.plan, step);
    }
    let plan = run.plan;
    let ops = step.ops(&plan.target, &plan.names);
    for (pod, _) in plan.running_pods.iter().filter(|(pod, _)| ops.iter().any(|op| op.stops(pod))) {
        backlog::note_stop(run, pod);
    }

    let seconds = begun.elapsed().as_secs_f64();
    let repeats_plan = run.plan.notes.hides_progress && run.done_message.is_none();
    let title = run.done_message.take().unwrap_or_else(|| step.result());
    // Bookkeeping stays out of sight, as it does in the plan. A passed check is worth a line.
    let is_bookkeeping = step.is_internal && step.impact > Impact::ReadOnly;
    if !(is_bookkeeping || repeats_plan) || run.context.globals.verbose > 0 {
        run.progress.finish_step(&title, seconds);
    }
    run.report.done.push(CompletedStep { title, seconds: (seconds * 10.0).round() / 10.0 });
    Ok(())
}

/// Makes an error say what mqctl was doing when it happened.
fn name_step(mut error: anyhow::Error, step: &Step) -> anyhow::Error {
    let activity = format!("{} {}", step.verb.running.to_lowercase(), step.object);

    if let Some(failure) = error.downcast_mut::<Failure>()
        && failure.kind == ErrorKind::Interrupted
    {
        failure.message = format!("{} while {activity}", failure.message);
        return error;
    }

    // "Could not check" would be wrong for a check that ran and found a problem.
    if step.is(StepId::TRIAL) {
        return error;
    }
    if step.impact == Impact::ReadOnly {
        return error.context(format!("failed while {activity}"));
    }
    error.context(format!("could not {} {}", step.verb.planned.to_lowercase(), step.object))
}

fn run_step(run: &mut Execution<'_>, step: &Step) -> Result<()> {
    deploy::require_passed_gate(step, run.plan)?;

    run.progress.start_step(&step.activity());
    if step.impact > Impact::ReadOnly {
        run.statuses = None;
    }

    // In a new namespace, the first step creates the Lease along with the Secret.
    let lock = run.lock;
    if lock.is_held() {
        run.journals.begin(&|| lock.confirm())?;
    }

    for action in &step.actions {
        if lacks_pod(run, step) {
            break;
        }
        run.context.stop_if_interrupted()?;
        run.context.tools.require_leases()?;
        run_action(run, action)
            .map_err(|error| hooks::explain_failure(run, step, action, error))?;
    }
    run.context.stop_if_interrupted()
}

fn lacks_pod(run: &Execution<'_>, step: &Step) -> bool {
    step.needed_pods.iter().any(|pod| run.report.absent.contains(pod))
}

pub(crate) fn run_action(run: &mut Execution<'_>, action: &Action) -> Result<()> {
    match action {
        Action::Do(op) => run_op(run, op, true),
        Action::Deploy(deploy) => run_op(run, &deploy.op, !deploy.passes_on_hotfix()),
        Action::Try(op) => run.run(op.command()).map(drop),
        Action::Repeat(op) => wait::until_succeeds(run, op.command()),
        Action::RepeatWhileBooting(op) => wait::until_accepted(run, op.command()),
        Action::Wait(condition) => {
            wait::wait_for(run, condition)?;
            if *condition == Condition::AllReady && !run.report.absent.is_empty() {
                run.done_message = Some("Enough brokers are ready to serve clients".to_owned());
            }
            Ok(())
        }
        Action::Local(change) => change.run(run),
        Action::Task(task) => task.run(run),
    }
}

fn run_op(run: &mut Execution<'_>, op: &Op, is_own_revision: bool) -> Result<()> {
    match op.effect().helm_release() {
        Some(release) => helm_change::run(run, op, release, is_own_revision),
        None => run.require(op.command()).map(drop),
    }
}
