//! Executes a plan's steps in order. Stops on the first failure or on Ctrl-C.

use super::absent::AbsentBrokers;
use super::execution::Execution;
use super::report::ExecutionReport;
use super::run::complete_step;
use super::{Step, StepId, fallback};

/// Runs the plan's trial, if it has one.
pub(super) fn try_out(run: &mut Execution<'_>) -> ExecutionReport {
    execute_where(run, |step| step.is(StepId::TRIAL))
}

/// Runs the steps between the trial and the data check.
pub(super) fn execute(run: &mut Execution<'_>) -> ExecutionReport {
    run.report.absent = AbsentBrokers::known_to(run.plan);
    execute_where(run, |step| !step.is(StepId::TRIAL) && !step.is(StepId::COMMIT))
}

/// Runs the steps that wait for the data check.
pub(super) fn commit(run: &mut Execution<'_>) -> ExecutionReport {
    for step in run.plan.steps.iter().filter(|step| step.is(StepId::COMMIT)) {
        if run.report.failed.is_none()
            && let Err(error) = complete_step(run, step)
        {
            run.report.failed = Some((step.title(), error));
        }
    }
    std::mem::take(&mut run.report)
}

/// Runs the steps in order until one fails. The steps after it are reported as not reached.
fn execute_where(run: &mut Execution<'_>, is_due: fn(&Step) -> bool) -> ExecutionReport {
    for step in &run.plan.steps {
        if run.report.skipped.iter().any(|id| step.is(*id)) {
            continue;
        }

        if run.report.failed.is_some() {
            run.report.not_reached.push(step.title());
        } else if is_due(step)
            && let Err(error) = complete_step(run, step)
        {
            run.report.failed = Some((step.title(), fallback::run(run, error)));
        }
    }
    std::mem::take(&mut run.report)
}
