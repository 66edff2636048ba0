//! Refuses a plan whose release has changed since the plan was made, and lets the command plan
//! again.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::Result;

use super::{Action, Impact, LocalChange, Plan};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::text::Text;
use crate::ui::output;
use crate::ui::page::Page;

/// Brokers that boot change the state once each, so a command that resumes a rollout may need
/// several attempts.
const MAX_ATTEMPTS: usize = 5;

/// The error for a plan that was not started because the state has changed.
#[derive(Debug)]
pub(crate) struct OutdatedPlan {
    pub(crate) release: String,
    /// What has changed, such as `StatefulSet prodmq`.
    pub(crate) changes: Vec<String>,
}

impl fmt::Display for OutdatedPlan {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let changes = self.changes.join(", ");
        write!(formatter, "`{}` has changed since the plan was made ({changes})", self.release)
    }
}

impl std::error::Error for OutdatedPlan {}

/// Runs a command, and runs it again from the start if its plan was outdated. The new plan needs
/// its own consent.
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
            return Err(Failure::before_changes(ErrorKind::TimedOut, outdated.to_string())
                .hint("run the same command again when the release has settled")
                .into());
        }

        output::print_status_always(format!(
            "{outdated}; that plan did not run, and mqctl plans again"
        ));
        attempt += 1;
    }
}

/// Reads each release that the plan locks once more.
///
/// # Errors
/// [`OutdatedPlan`] if a release has changed, or the error of a read.
pub(crate) fn require_same_state(context: &Context, plan: &Plan) -> Result<()> {
    let Some(request) = plan.lease_request() else { return Ok(()) };
    let additional = request.additional.iter().map(|other| (&other.target, &other.claim));
    let is_destructive = plan.impact() == Impact::Destructive;

    for (target, request) in std::iter::once((&plan.target, request)).chain(additional) {
        let changes = request.baseline.fetch_changes(&context.tools, is_destructive)?;
        if !changes.is_empty() {
            return Err(OutdatedPlan { release: target.release.clone(), changes }.into());
        }
    }
    Ok(())
}

/// Plans once more, and compares the steps with those that the user has agreed to. While the prompt
/// waited, clients may have filled a queue that the plan deletes, or the user may have edited a
/// file that it replaces.
///
/// # Errors
/// [`OutdatedPlan`] if a step differs, or the error of the planner.
pub(crate) fn require_same_effects(
    context: &Context,
    agreed: &Plan,
    plan_again: &dyn Fn() -> Result<Plan>,
) -> Result<()> {
    // The objects give the better reason, and the planner may refuse the new state without saying
    // that it is new.
    require_same_state(context, agreed)?;

    let before = effects(agreed);
    let now = effects(&output::quietly(plan_again)?);
    let mut changed: BTreeSet<&Effect> = now.difference(&before).collect();
    if !changed.is_empty() {
        // A chart may render a random value or the time. Such a line differs in every plan.
        let again = effects(&output::quietly(plan_again)?);
        changed.retain(|effect| again.contains(effect));
    }

    // A step that is gone is a change too.
    changed.extend(before.difference(&now).filter(|effect| effect.line.is_none()));
    if changed.is_empty() {
        return Ok(());
    }

    let steps: BTreeSet<String> =
        changed.iter().map(|effect| format!("the step `{}`", effect.step)).collect();
    let release = agreed.target.release.clone();
    Err(OutdatedPlan { release, changes: Vec::from_iter(steps) }.into())
}

/// One thing that the user agrees to: a step, or a line that it prints or writes to a file.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Effect {
    step: String,
    impact: Impact,
    /// `None` for the step itself.
    line: Option<Text>,
}

fn effects(plan: &Plan) -> BTreeSet<Effect> {
    let mut effects = BTreeSet::new();
    for step in &plan.steps {
        let mut add =
            |line| effects.insert(Effect { step: step.title.clone(), impact: step.impact, line });
        add(None);

        // The numbers of messages and clients change all the time. Which queues and users are
        // affected must not.
        let diff = step.diff.iter().flat_map(Page::texts);
        for line in step.notes.iter().cloned().chain(diff).chain(step.consent_lines()) {
            add(Some(line.without_volatile()));
        }

        for action in &step.actions {
            if let Action::Local(LocalChange::WriteFile { text, .. }) = action {
                add(Some(text.into()));
            }
        }
    }
    effects
}
