//! Undoes a change that keeps a broker from starting or serving. This happens within the same
//! run, so the lock is still held, and the data check covers both directions.

use std::fmt::Debug;

use anyhow::{Error, Result};

use super::execution::Execution;
use super::report::ExecutionReport;
use super::{Impact, Plan, Step, chart_review, run};
use crate::error::{ErrorKind, Failure, kind_of};
use crate::text::{Text, mqctl, text};

/// A plan's way back. It's only planned once it's needed, since it depends on how far the change
/// got.
pub(crate) trait Fallback: Debug + Send + Sync {
    /// Whether going back is the answer to this failure.
    fn covers(&self, _run: &Execution<'_>, failure: &Failure) -> bool {
        failure.kind == ErrorKind::BrokerFailed
    }

    /// # Errors
    /// Going back isn't safe. The message completes "mqctl didn't roll back, because …".
    fn plan(&self, run: &Execution<'_>, failure: &Failure) -> Result<Vec<Step>>;

    /// What else to do if mqctl won't go back by itself.
    fn alternative(&self, profile: &str) -> Text {
        mqctl!["doctor", profile].comment("shows the fix")
    }

    /// How to try the change again.
    fn way_forward(&self) -> Text {
        "correct the profile, then run the same command again".into()
    }
}

/// The data check's failure, if all steps succeeded and going back may bring the data back.
pub(super) fn reversible_loss(run: &Execution<'_>) -> Option<Failure> {
    let loss = run.report.comparison.as_ref()?.failure(run.plan.profile_name())?;
    let is_covered = run.plan.fallback.as_ref()?.covers(run, &loss);
    (is_covered && run.report.failed.is_none()).then_some(loss)
}

/// A second data check has to follow, and decides whether anything was really lost.
pub(super) fn after_loss(execution: &mut Execution<'_>, loss: Failure) -> ExecutionReport {
    let error = run(execution, Failure { kind: ErrorKind::BrokerFailed, ..loss }.into());
    execution.report.failed = Some(("Check the data".to_owned(), error));
    std::mem::take(&mut execution.report)
}

/// Runs the plan's fallback if `error` calls for it, and adds the outcome to the error.
pub(super) fn run(run: &mut Execution<'_>, mut error: Error) -> Error {
    let Some(failure) = error.downcast_mut::<Failure>() else { return error };

    if let Some(fallback) = &run.plan.fallback
        && fallback.covers(run, failure)
    {
        let is_denied = failure.kind == ErrorKind::PermissionDenied;
        let remedy = failure.hints.first().cloned();

        let outcome = roll_back(run, fallback.as_ref(), failure);
        failure.message += &format!("\n{outcome}");

        // Nothing is wrong with the change, and no other advice works until access is restored.
        if is_denied && failure.kind != ErrorKind::Interrupted {
            failure.kind = ErrorKind::PermissionDenied;
            failure.hints = Vec::from_iter(remedy);
            if !run.report.is_rolled_back {
                let abandon = mqctl!["abandon", run.plan.profile_name()];
                failure
                    .hints
                    .push(text!["then run the same command again, or go back with ", abandon]);
            }
        }
    }

    if run.report.is_paused {
        failure.message += "\nThe rollout is paused, and plain Helm won't finish it";
        if failure.hints.len() < 2 {
            let status = mqctl!["status", run.plan.profile_name()];
            failure.hints.push(status.comment("shows how to resume or reverse it"));
        }
    }
    error
}

/// Returns a sentence about the outcome, and gives `failure` the hints that go with it.
fn roll_back(run: &mut Execution<'_>, fallback: &dyn Fallback, failure: &mut Failure) -> String {
    let name = run.plan.profile_name();
    let abandon = mqctl!["abandon", name];
    let doctor = mqctl!["doctor", name];

    // Other advice is about the failed pod, which is about to go.
    let own_hint = run.report.way_to_insist.take();
    failure.hints = vec![fallback.way_forward()];

    let planned = match run.plan.rollback_obstacle {
        Some(obstacle) => Err(Error::msg(obstacle)),
        None => fallback.plan(run, failure),
    };
    let steps = match planned {
        Ok(steps) => steps,
        Err(reason) => {
            failure.hints.push(own_hint.unwrap_or_else(|| fallback.alternative(name)));
            return format!("mqctl didn't roll back, because {reason:#}");
        }
    };

    let is_approved = match is_approved(run, &steps) {
        Ok(is_approved) => is_approved,
        Err(cause) => {
            pass_on_interruption(&cause, failure);
            failure.hints.insert(0, abandon.comment("tries again"));
            return format!(
                "mqctl didn't roll back, because it couldn't read Helm's history: {cause:#}"
            );
        }
    };
    if !is_approved {
        failure.hints.insert(0, abandon.comment("shows the rollback and asks"));
        return "mqctl didn't roll back, because the previous revision needs a review".to_owned();
    }

    for step in &steps {
        let Err(cause) = run::complete_step(run, step) else { continue };
        pass_on_interruption(&cause, failure);
        failure.hints = vec![doctor.comment("shows what's still wrong")];

        // By the final check, `abandon` has nothing left to undo.
        if step.impact == Impact::ReadOnly {
            return format!("mqctl rolled the change back, but couldn't verify it: {cause:#}");
        }
        failure.hints.insert(0, abandon.comment("tries again"));
        return format!("The rollback didn't finish either: {cause:#}");
    }
    run.report.is_rolled_back = true;
    failure.kind = ErrorKind::BrokerFailed;
    failure.hints.extend(own_hint);
    let brokers = if run.plan.target.has_given_up() { "the survivors" } else { "all brokers" };
    format!("mqctl rolled the change back, and {brokers} are ready again")
}

fn pass_on_interruption(cause: &Error, failure: &mut Failure) {
    if kind_of(cause) == ErrorKind::Interrupted {
        failure.kind = ErrorKind::Interrupted;
    }
}

/// The release name doesn't help here, because it was given for the change and not for its reversal.
fn is_approved(run: &Execution<'_>, steps: &[Step]) -> Result<bool> {
    let Plan { target, names, .. } = run.plan;
    for op in steps.iter().flat_map(|step| step.ops(target, names)) {
        if !chart_review::concerns(run, &op)?.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}
