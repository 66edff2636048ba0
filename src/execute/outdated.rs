//! Refuses a plan whose release has changed since the plan was made, and lets the command plan again.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::Result;

use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::{Action, Impact, Plan, Step};
use crate::terminal::output;
use crate::tools::pattern::pattern;

/// Brokers that boot change the state once each, so a command that resumes a rollout may need several attempts.
const MAX_ATTEMPTS: usize = 5;

/// The error for a plan that was not started because the state has changed.
#[derive(Debug)]
pub(crate) struct OutdatedPlan {
    pub(super) release: String,
    /// What has changed, such as `StatefulSet prodmq`.
    pub(super) changes: Vec<String>,
}

impl fmt::Display for OutdatedPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` has changed since the plan was made ({})", self.release, self.changes.join(", "))
    }
}

impl std::error::Error for OutdatedPlan {}

/// Reads each release that the plan locks once more.
///
/// # Errors
/// [`OutdatedPlan`] if a release has changed, or the error of a read.
pub(super) fn require_same_state(context: &Context, plan: &Plan) -> Result<()> {
    let Some(request) = plan.lease.as_ref().filter(|_| plan.changes()) else { return Ok(()) };
    let additional = request.additional.iter().map(|other| (&other.target, &other.claim));

    for (target, request) in std::iter::once((&plan.target, request)).chain(additional) {
        let changes = request.baseline.fetch_changes(&context.tools)?;
        if !changes.is_empty() {
            return Err(OutdatedPlan { release: target.release.to_string(), changes }.into());
        }
    }
    Ok(())
}

/// Plans once more, and compares the steps with those that the user has agreed to. While the prompt waited, clients may
/// have filled a queue that the plan deletes, or the user may have edited a file that it replaces.
///
/// # Errors
/// [`OutdatedPlan`] if a step differs, or the error of the planner.
pub(super) fn require_same_effects(
    context: &Context,
    agreed: &Plan,
    plan_again: &dyn Fn() -> Result<Plan>,
) -> Result<()> {
    // The objects give the better reason, and the planner may refuse the new state without saying that it is new.
    require_same_state(context, agreed)?;
    let current = output::quietly(plan_again)?;

    let before: BTreeSet<_> = agreed.steps.iter().map(effect).collect();
    let now: BTreeSet<_> = current.steps.iter().map(effect).collect();
    let titles: BTreeSet<&str> = before.symmetric_difference(&now).map(|effect| effect.title).collect();
    if titles.is_empty() {
        return Ok(());
    }

    let changes = titles.into_iter().map(|title| format!("the step `{title}`")).collect();
    Err(OutdatedPlan { release: agreed.target.release.to_string(), changes }.into())
}

/// What the user agrees to with a step.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Effect<'a> {
    title: &'a str,
    impact: Impact,
    lines: Vec<String>,
    /// The new text of each file that the step writes.
    files: Vec<&'a str>,
}

fn effect(step: &Step) -> Effect<'_> {
    // The numbers of messages and clients change all the time. Which queues and users are affected must not.
    let counts = pattern(r"[0-9][0-9,]* (message|consumer|connection|client)s?");
    let lines = step.notes.iter().chain(&step.diff).cloned().chain(step.consent_lines());
    let lines = lines.map(|line| counts.replace_all(&line, "").into_owned());
    let files = step.actions.iter().filter_map(|action| match action {
        Action::WriteFile { text, .. } => Some(text.as_str()),
        _ => None,
    });
    Effect { title: &step.title, impact: step.impact, lines: lines.collect(), files: files.collect() }
}

/// Runs a command, and runs it again from the start if its plan was outdated. The new plan needs its own consent.
///
/// # Errors
/// The error of the command, or exit 75 if the release keeps changing.
pub(crate) fn plan_again_if_outdated(command: impl Fn() -> Result<ExitCode>) -> Result<ExitCode> {
    let mut attempt = 1;
    loop {
        let outdated = match command() {
            Ok(exit_code) => return Ok(exit_code),
            Err(error) => error.downcast::<OutdatedPlan>()?,
        };

        if attempt == MAX_ATTEMPTS {
            let failure = Failure::before_changes(ExitCode::TimedOut, outdated.to_string());
            return Err(failure.hint("run the same command again when the release has settled").into());
        }
        output::print_status_always(&format!("{outdated}; that plan did not run, and mqctl plans again"));
        attempt += 1;
    }
}
