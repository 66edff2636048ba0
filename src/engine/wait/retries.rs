//! Tries something until it works, and says in the meantime why it doesn't.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;

use super::not_ready::not_ready;
use super::rollout::Rollout;
use super::{milestones, poll};
use crate::engine::execution::{Execution, timed_out};
use crate::error::ErrorKind;
use crate::kube::kubectl;
use crate::system::clock::Stopwatch;
use crate::system::process::{CommandOutput, CommandSpec};
use crate::system::units::format_duration;
use crate::text::mqctl;
use crate::text::plurals::count;

/// Brokers take a moment to settle after a change, which isn't worth a line.
const SETTLING_TIME: Duration = Duration::from_secs(5);

/// Prints what holds up one wait, once for each reason.
pub(crate) struct Obstacles {
    limit: Duration,
    began: Stopwatch,
    shown: BTreeSet<String>,
}

impl Obstacles {
    pub(crate) fn new(limit: Duration) -> Self {
        Self { limit, began: Stopwatch::start(), shown: BTreeSet::new() }
    }

    /// Shows the reason, unless the wait has only just begun or is about to report it as an error.
    pub(crate) fn show(&mut self, run: &Execution<'_>, reason: &str) {
        if (SETTLING_TIME..self.limit).contains(&self.began.elapsed()) {
            self.print(run, "Waiting", reason);
        }
    }

    fn print(&mut self, run: &Execution<'_>, activity: &str, reason: &str) {
        // A new count or time doesn't make it a new reason.
        if self.shown.insert(reason.replace(|c: char| c.is_ascii_digit(), "")) {
            let (limit, reason) = (format_duration(self.limit), run.secrets.redact(reason));
            run.progress.message(&format!("{activity} for up to {limit}: {reason}"));
        }
    }
}

/// Calls `attempt` until it returns a value instead of an obstacle, and returns its last answer.
///
/// # Errors
/// `attempt` itself fails, or the user presses Ctrl-C.
pub(crate) fn until_clear<T>(
    run: &Execution<'_>,
    limit: Duration,
    mut attempt: impl FnMut() -> Result<Result<T, String>>,
) -> Result<Result<T, String>> {
    let mut obstacles = Obstacles::new(limit);
    let mut answer = Err(String::new());
    poll(run, limit, || {
        answer = attempt()?;
        if let Err(reason) = &answer {
            obstacles.show(run, reason);
        }
        Ok(Some(answer.is_ok()))
    })?;
    Ok(answer)
}

/// Repeats the call until it succeeds. Reports the number of attempts if there was more than one.
pub(crate) fn until_succeeds(run: &Execution<'_>, call: &CommandSpec) -> Result<()> {
    let limit = run.plan.timeout;
    let mut obstacles = Obstacles::new(limit);
    let mut tries: usize = 0;
    let mut problem = String::new();
    let reached = poll(run, limit, || {
        let reply = run.run(call)?;
        tries += 1;
        if !reply.success() {
            problem = reason_to_repeat(run, &reply)?;
            obstacles.print(run, "Retrying", &problem);
        }
        Ok(Some(reply.success()))
    })?;

    if !reached {
        let (tries, limit) = (count(tries, "time"), format_duration(limit));
        let doctor = mqctl!["doctor", run.plan.profile_name()].comment("if that fails again");
        return Err(timed_out(format!("failed {tries} in {limit}: {problem}")).hint(doctor).into());
    }
    if tries > 1 {
        run.progress.message(&format!("Succeeded after {tries} attempts"));
    }
    Ok(())
}

/// Repeats the call until a booting broker accepts it, showing each pod's state in the meantime.
pub(crate) fn until_accepted(run: &Execution<'_>, call: &CommandSpec) -> Result<()> {
    let mut obstacles = Obstacles::new(run.plan.timeout);
    let mut last = None;
    let mut problem = String::new();
    let reached = poll(run, run.plan.timeout, || {
        let reply = run.run(call)?;
        if reply.success() {
            return Ok(Some(true));
        }
        problem = reason_to_repeat(run, &reply)?;
        obstacles.show(run, &problem);

        let Some(rollout) = Rollout::fetch(run, last.as_ref())? else { return Ok(None) };
        for pod in &rollout.pods {
            run.progress.broker(&milestones::update_for(pod));
        }
        last = Some(rollout);
        Ok(Some(false))
    })?;

    run.progress.clear_pods();
    if reached { Ok(()) } else { Err(not_ready(run, last.as_ref()).context(problem)) }
}

/// Returns the failure message of a call that is worth retrying.
///
/// # Errors
/// The user doesn't have permission to make the call, or has cut it off with Ctrl-C.
fn reason_to_repeat(run: &Execution<'_>, reply: &CommandOutput) -> Result<String> {
    run.context.stop_if_interrupted()?;

    let failure = kubectl::from_output("kubectl exec", reply);
    if failure.kind == ErrorKind::PermissionDenied {
        return Err(failure.into());
    }
    Ok(failure.message)
}
