//! Imports definitions and reads them back, because RabbitMQ may report a successful import although definitions are
//! missing.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{Failure, outcome_of};
use crate::execute::backup;
use crate::execute::execution::Execution;
use crate::profile::definitions::{Definitions, DefinitionsDiff, DefinitionsFile, Document};
use crate::tools::pause::interruptible_sleep;
use crate::tools::process::CommandSpec;
use crate::tools::rabbitmq::{self, definitions::Identity, queues};
use crate::tools::units::named;

/// The pause after the first attempt. Each further pause is twice as long.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(8);

/// Repeats the attempt while it fails with exit code 69 or 75, until the time limit. Reports each new reason.
#[expect(clippy::disallowed_methods, reason = "door: the repetition has a limit")]
pub(crate) fn retry<T>(
    context: &Context,
    limit: Duration,
    report: &dyn Fn(&str),
    attempt: &mut dyn FnMut() -> Result<T>,
) -> Result<T> {
    let (begun, mut pause, mut reported) = (Instant::now(), FIRST_PAUSE, String::new());
    loop {
        let error = match attempt() {
            Err(error) if matches!(outcome_of(&error), ExitCode::TimedOut | ExitCode::Unreachable) => error,
            result => return result,
        };
        let Some(left) = limit.checked_sub(begun.elapsed()) else { return Err(error) };
        if reported != error.to_string() {
            reported = error.to_string();
            report(&format!("trying again for up to {} s: {reported}", left.as_secs() + 1));
        }
        interruptible_sleep(pause.min(left), &|| context.interrupted());
        context.stop_if_interrupted()?;
        pause = (pause * 2).min(LONGEST_PAUSE);
    }
}

/// Calls `retry` with the time limit of the plan, as long as mqctl holds the Lease.
fn retry_in_plan(run: &Execution<'_>, attempt: &mut dyn FnMut() -> Result<()>) -> Result<()> {
    let mut lease = Ok(());
    retry(run.context, run.plan.timeout, &|text| run.progress.message(text), &mut || {
        lease = run.lock.require_held();
        if lease.is_ok() { attempt() } else { Ok(()) }
    })?;
    lease
}

/// Runs the import, and repeats it while the cluster is not ready for it.
///
/// # Errors
/// The time limit is reached, or RabbitMQ refuses an entry. The error names this entry.
pub(super) fn import(run: &Execution<'_>, call: &CommandSpec, file: &DefinitionsFile, pod: &str) -> Result<()> {
    retry_in_plan(run, &mut || send(run, call, file, pod))
}

fn send(run: &Execution<'_>, call: &CommandSpec, file: &DefinitionsFile, pod: &str) -> Result<()> {
    let Err(error) = run.require(call) else { return Ok(()) };
    if outcome_of(&error) != ExitCode::Failed {
        return Err(error);
    }
    let reply = run.run(&rabbitmq::definitions::find_refused(&run.plan.target, pod, file.clone()))?;
    match rabbitmq::broker::read(&reply) {
        Ok(Some(entry)) => Err(file.refusal_of_entry(&entry).into()),
        _ => Err(error),
    }
}

/// Checks that the broker exports all definitions that were to be imported.
///
/// # Errors
/// Definitions are missing. The error names them.
pub(super) fn verify(run: &Execution<'_>, file: &DefinitionsFile, pod: &str) -> Result<()> {
    complete(run, file, pod, "not all definitions were imported; missing", Definitions::missing)
}

/// Checks that the broker has all definitions of the file, with the same values.
///
/// # Errors
/// Definitions are missing or different. The error names them.
pub(super) fn compare(run: &Execution<'_>, file: &DefinitionsFile, pod: &str) -> Result<()> {
    complete(run, file, pod, "missing or different after the import", |content, exported| {
        Vec::from_iter(DefinitionsDiff::for_restore(content, exported).names())
    })
}

/// Imports the entries that `find` returns until there are none. While brokers are missing, RabbitMQ skips quorum
/// queues without an error. mqctl gives up if an import into a complete cluster brings no progress.
fn complete(
    run: &Execution<'_>,
    file: &DefinitionsFile,
    pod: &str,
    problem: &str,
    find: fn(&Definitions, &Document) -> Vec<String>,
) -> Result<()> {
    let (target, mut last_import) = (&run.plan.target, None);
    retry_in_plan(run, &mut || {
        loop {
            // The buffer for the export grows in steps, so the file is read when those copies are freed.
            let exported = backup::fetch(run.context, target, pod)?;
            let names = find(&file.read()?, &exported);
            drop(exported);
            if names.is_empty() {
                return Ok(());
            }
            let failure = |code, reason| {
                Failure::new(code, format!("{problem}: {}{reason}", named(&names)))
                    .hint("run the same command again to repeat the import")
            };
            if let Some((_, were_all_running)) = last_import.take().filter(|(count, _)| names.len() >= *count) {
                let (code, reason) = if were_all_running && are_all_running(run, pod)? {
                    (ExitCode::Failed, "")
                } else {
                    (ExitCode::TimedOut, "; not all brokers are running")
                };
                return Err(failure(code, reason).into());
            }
            // A broker that starts during the import has not taken part in it.
            let before = (names.len(), are_all_running(run, pod)?);
            let rest = DefinitionsFile { only: Some(Arc::new(names.into_iter().collect())), ..file.clone() };
            send(run, &rabbitmq::import(target, pod, rest.clone()), &rest, pod)?;
            last_import = Some(before);
        }
    })
}

/// Returns whether all brokers serve clients. The status is not enough: on Mnesia, it lists a booting broker as running.
fn are_all_running(run: &Execution<'_>, pod: &str) -> Result<bool> {
    let reply = run.run(&queues::list(&run.plan.target, pod))?;
    Ok(queues::read(&reply).is_ok_and(|cluster| cluster.running == cluster.brokers))
}

/// Checks that the broker exports none of these entries.
///
/// # Errors
/// Some of them still exist. The error names them.
pub(super) fn verify_deleted(run: &Execution<'_>, entries: &[Identity], pod: &str) -> Result<()> {
    let remaining = backup::fetch(run.context, &run.plan.target, pod)?.remaining(entries);
    if remaining.is_empty() {
        return Ok(());
    }
    let text = format!("the brokers still have {}", named(&remaining));
    let hint = "clients may have declared them again: add them to the file, or stop these clients";
    Err(Failure::new(ExitCode::Failed, text).hint(hint).into())
}
