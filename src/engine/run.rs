//! Executes the steps of a plan in order, stops at the first failure or at Ctrl-C, and records the
//! result of each step.

use std::path::Path;
use std::time::Instant;

use anyhow::Result;

use super::execution::Execution;
use super::report::{CompletedStep, ExecutionReport};
use super::{Action, Plan, Step, hooks, operator, wait};
use crate::error::{ErrorKind, Failure};
use crate::system::atomic_file;

/// Refuses a plan if one of its files cannot be written. Otherwise a rotation could fail halfway:
/// the brokers would have a secret that the secrets file lacks, and no later run could complete the
/// rotation.
///
/// # Errors
/// The first file that cannot be written, with a hint that names an alternative.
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

/// The file that the action must write, and the hint for the error if it cannot be written.
fn file_to_write(action: &Action) -> Option<(&Path, &'static str)> {
    match action {
        Action::Local(change) => {
            Some((change.required_file()?, "use a profile in a folder that you can write to"))
        }
        Action::Task(task) => Some((task.backup_file()?, "add --backup-dir /a/writable/folder")),
        Action::Do(_)
        | Action::Try(_)
        | Action::Repeat(_)
        | Action::RepeatWhileBooting(_)
        | Action::Wait(_)
        | Action::WaitForOperator => None,
    }
}

/// Runs the steps in order until one fails. The steps after it are reported as not reached.
#[expect(clippy::disallowed_methods, reason = "door: the report says how long each step took")]
pub(crate) fn execute(run: &mut Execution<'_>) -> ExecutionReport {
    for step in &run.plan.steps {
        if run.report.failed.is_some() {
            run.report.not_reached.push(step.title.clone());
            continue;
        }

        let begun = Instant::now();
        if let Err(error) = run_step(run, step) {
            run.report.failed = Some((step.title.clone(), error));
            continue;
        }

        if let Some(roll_call) = &mut run.roll_call {
            roll_call.note_step(run.plan, step);
        }

        let seconds = begun.elapsed().as_secs_f64();
        let title = run.done_message.take().unwrap_or_else(|| step.done.clone());
        run.progress.finish_step(&title, seconds);
        run.report.done.push(CompletedStep { title, seconds: (seconds * 10.0).round() / 10.0 });
    }
    std::mem::take(&mut run.report)
}

fn run_step(run: &mut Execution<'_>, step: &Step) -> Result<()> {
    run.progress.start_step(&step.title);

    // In a new namespace, the first step creates the Lease along with the Secret.
    let lock = run.lock;
    if lock.is_held() {
        run.journals.begin(&|| lock.confirm())?;
    }

    for action in &step.actions {
        run.context.stop_if_interrupted()?;
        run.lock.require_held(run)?;
        run_action(run, action)
            .map_err(|error| hooks::explain_failure(run, step, action, error))?;
    }
    run.context.stop_if_interrupted()
}

fn run_action(run: &mut Execution<'_>, action: &Action) -> Result<()> {
    match action {
        Action::Do(op) => run.require(op.command()).map(drop),
        Action::Try(op) => run.run(op.command()).map(drop),
        Action::Repeat(op) => wait::until_succeeds(run, op.command()),
        Action::RepeatWhileBooting(op) => wait::until_accepted(run, op.command()),
        Action::Wait(condition) => wait::wait_for(run, condition),
        Action::Local(change) => change.run(run),
        Action::WaitForOperator => operator::until_reconciled(run),
        Action::Task(task) => task.run(run),
    }
}
