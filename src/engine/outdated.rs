//! Refuses a plan whose release has changed since the plan was made, and lets the command plan
//! again.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use anyhow::Result;

use super::{Action, Impact, LocalChange, Plan};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::system::clock::Stopwatch;
use crate::system::parallel;
use crate::text::Text;
use crate::ui::output;
use crate::ui::page::Page;

/// Each booting broker changes the state once, so a command that resumes a rollout may need several
/// attempts.
const MAX_ATTEMPTS: usize = 5;

/// Helm itself takes about this long between reading a release and changing it.
const MAX_AGE_OF_CHECK: Duration = Duration::from_millis(1500);

/// The error for a plan that wasn't started because the state changed.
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

/// Runs a command, and starts over if its plan turns out to be outdated. The new plan has to be
/// confirmed again.
///
/// # Errors
/// The command's own error, or exit 75 if the release keeps changing.
pub(crate) fn plan_again_if_outdated(command: impl Fn() -> Result<ExitCode>) -> Result<ExitCode> {
    let mut attempt = 1;
    loop {
        let outdated = match command() {
            Ok(exit_code) => return Ok(exit_code),
            Err(error) => error.downcast::<OutdatedPlan>()?,
        };

        if attempt == MAX_ATTEMPTS {
            return Err(Failure::before_changes(ErrorKind::TimedOut, outdated.to_string())
                .hint("run the same command again once the release has settled")
                .into());
        }

        output::print_status_always(format!("{outdated}. That plan didn't run; planning again."));
        attempt += 1;
    }
}

/// Rereads each release that the plan locks.
///
/// # Errors
/// A release has changed ([`OutdatedPlan`]), or a read fails.
pub(crate) fn require_same_state(context: &Context, plan: &Plan) -> Result<()> {
    let Some(request) = plan.lease_request() else { return Ok(()) };
    let additional = request.additional.iter().map(|other| (&other.target, &other.claim));
    let is_destructive = plan.impact().is_destructive();

    for (target, request) in std::iter::once((&plan.target, request)).chain(additional) {
        let changes = request.baseline.fetch_changes(&context.tools, is_destructive)?;
        if !changes.is_empty() {
            return Err(OutdatedPlan { release: target.release.clone(), changes }.into());
        }
    }
    Ok(())
}

/// Does this work, and makes sure that the releases haven't changed until about its end. If the
/// work is quick, the check runs alongside it, which saves several round trips.
pub(super) fn require_same_state_after<T: Send>(
    context: &Context,
    plan: &Plan,
    work: impl FnOnce() -> T + Send,
) -> Result<T> {
    let began = Stopwatch::start();
    let (result, checked) = parallel::both(work, || require_same_state(context, plan));
    checked?;

    if began.elapsed() > MAX_AGE_OF_CHECK {
        require_same_state(context, plan)?;
    }
    Ok(result)
}

/// Plans again, and compares the steps with the ones the user agreed to. While the prompt was open,
/// clients may have filled a queue that the plan deletes, or the user may have edited a file that
/// it replaces.
///
/// # Errors
/// A step differs ([`OutdatedPlan`]), or the planner fails.
pub(crate) fn require_same_effects(
    context: &Context,
    agreed: &Plan,
    plan_again: &dyn Fn() -> Result<Plan>,
) -> Result<()> {
    // Check the objects first, because they give a clearer reason. The planner may reject the new
    // state without mentioning that it changed.
    require_same_state(context, agreed)?;

    let before = effects(agreed);
    let now = effects(&output::quietly(plan_again)?);
    let mut changed: BTreeSet<&Effect> = now.difference(&before).collect();
    if !changed.is_empty() {
        // A chart may render a random value or a timestamp, which differs in every plan.
        let again = effects(&output::quietly(plan_again)?);
        changed.retain(|effect| again.contains(effect));
    }

    // A step that disappeared also counts as a change.
    changed.extend(before.difference(&now).filter(|effect| effect.line.is_none()));
    if changed.is_empty() {
        return Ok(());
    }

    let steps: BTreeSet<String> =
        changed.iter().map(|effect| format!("step \"{}\"", effect.step)).collect();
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
            |line| effects.insert(Effect { step: step.title(), impact: step.impact, line });
        add(None);

        // Message and client counts change all the time, but the set of affected queues and users
        // must not.
        let diff = step.diff.iter().flat_map(Page::texts);
        for line in step.all_notes().iter().cloned().chain(diff).chain(step.consent_lines()) {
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
