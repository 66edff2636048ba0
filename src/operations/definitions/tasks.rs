//! Imports definitions and reads them back, because RabbitMQ can report success even though some
//! are missing.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;

use super::backup;
use crate::chart::ResourceNames;
use crate::context::Context;
use crate::definitions::{
    Definitions, DefinitionsDiff, DefinitionsDocument, DefinitionsFile, OtherPasswords,
};
use crate::engine::execution::Execution;
use crate::engine::{Action, Task};
use crate::error::{ErrorKind, Failure, kind_of};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::rabbitmq::definitions::Identity;
use crate::rabbitmq::{self, queues};
use crate::system::clock::interruptible_sleep;
use crate::text::mqctl;
use crate::text::plurals::{count, named};

/// The delay before the first retry. It doubles each time.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const MAX_PAUSE: Duration = Duration::from_secs(8);

/// Runs an import, retrying until the cluster is ready for it.
#[derive(Debug)]
pub(crate) struct ImportDefinitions {
    pub(crate) op: Op,
    pub(crate) definitions: DefinitionsFile,
    pub(crate) pod: String,
}

impl Task for ImportDefinitions {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![self.op.clone()]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        retry_in_plan(run, &mut || import(run, &self.op, &self.definitions, &self.pod).map(drop))
    }
}

/// Checks that all of these definitions exist, and reimports any that don't.
///
/// At most, this repeats an import that's already in the plan.
pub(crate) fn verify_definitions(definitions: DefinitionsFile, pod: String) -> Action {
    Action::call(move |run| {
        let problem = "some definitions were not imported";
        import_until_complete(run, &definitions, &pod, problem, Definitions::missing)
    })
}

/// Checks that importing the file again would be a no-op, and reimports anything that differs.
///
/// At most, this repeats an import that's already in the plan.
pub(crate) fn compare_definitions(definitions: DefinitionsFile, pod: String) -> Action {
    Action::call(move |run| {
        let problem = "some definitions are missing or different after the import";
        import_until_complete(run, &definitions, &pod, problem, |file, exported| {
            Vec::from_iter(DefinitionsDiff::for_restore(file, exported).names())
        })
    })
}

/// Checks that the broker no longer exports these definitions.
pub(super) fn verify_deleted(entries: Vec<Identity>, pod: String) -> Action {
    Action::call(move |run| {
        let exported = backup::fetch(run.context, &run.plan.target, &pod)?;
        let remaining = exported.remaining(&entries);
        if remaining.is_empty() {
            return Ok(());
        }

        let message = format!("the brokers still have {}", named(&remaining));
        let hint = "clients may have redeclared them. Add them to the file, or stop those clients";
        Err(Failure::new(ErrorKind::Failed, message).hint(hint).into())
    })
}

/// Runs the import once. If RabbitMQ rejects an entry, the error says which one.
/// Returns the number of brokers that RabbitMQ expects, if it skipped queues for lack of them.
fn import(run: &Execution<'_>, op: &Op, file: &DefinitionsFile, pod: &str) -> Result<Option<u32>> {
    let error = match run.require(op.command()) {
        Ok(reply) => return Ok(rabbitmq::definitions::awaited_brokers(&reply)),
        Err(error) => error,
    };
    if kind_of(&error) != ErrorKind::Failed {
        return Err(error);
    }

    let search = rabbitmq::definitions::find_refused(file.clone());
    match search.ask(&run.context.tools, &run.plan.target, pod)? {
        Ok(Some(entry)) => Err(file.refusal_of_entry(&entry).into()),
        _ => Err(error),
    }
}

/// The state of the cluster before an import.
struct Attempt {
    /// The number of entries that were left to import.
    remaining: usize,
    were_all_running: bool,
    /// RabbitMQ skipped the queues and bindings, because it expects this many brokers.
    awaited_brokers: Option<u32>,
}

/// Imports the entries returned by `find_remaining` until none are left, because RabbitMQ silently
/// skips quorum queues while brokers are down. Gives up if an import makes no progress with all
/// brokers running. The error starts with `problem` and lists the entries.
fn import_until_complete(
    run: &Execution<'_>,
    file: &DefinitionsFile,
    pod: &str,
    problem: &str,
    find_remaining: fn(&Definitions, &DefinitionsDocument) -> Vec<String>,
) -> Result<()> {
    let target = &run.plan.target;
    let mut last_attempt: Option<Attempt> = None;

    retry_in_plan(run, &mut || {
        loop {
            // To limit peak memory, read the file only after the export buffer has stopped growing
            // and its old allocations are freed.
            let exported = backup::fetch(run.context, target, pod)?;
            let names = find_remaining(&file.read()?, &exported);
            drop(exported);
            if names.is_empty() {
                return Ok(());
            }

            // The last import made no progress. `retry_in_plan` only tries again on `TimedOut`.
            if let Some(last) = last_attempt.take()
                && names.len() >= last.remaining
            {
                let message = format!("{problem}: {}", named(&names));
                if let Some(expected) = last.awaited_brokers {
                    return Err(skipped_import(run, &message, expected).into());
                }
                let failure = if last.were_all_running && are_all_running(run, pod)? {
                    Failure::new(ErrorKind::Failed, message)
                } else {
                    Failure::new(ErrorKind::TimedOut, message + "; not all brokers are running")
                };
                return Err(failure.hint("run the same command again to retry the import").into());
            }

            // Check this first, because a broker that starts during the import doesn't take part in
            // it.
            let (remaining, were_all_running) = (names.len(), are_all_running(run, pod)?);
            let only = Some(Arc::new(names.into_iter().collect()));
            let rest = DefinitionsFile { only, ..file.clone() };
            let awaited_brokers = import(run, &import_op(target, pod, &rest), &rest, pod)?;
            last_attempt = Some(Attempt { remaining, were_all_running, awaited_brokers });
        }
    })
}

fn skipped_import(run: &Execution<'_>, problem: &str, expected: u32) -> Failure {
    let message = format!(
        "{problem}; RabbitMQ skips queues and bindings until the cluster has {} \
         (`cluster_formation.target_cluster_size_hint`)",
        count(expected, "broker")
    );
    if expected as usize <= run.plan.names.pods.len() {
        return Failure::new(ErrorKind::TimedOut, message)
            .hint(mqctl!["doctor", run.plan.profile_name()]);
    }

    let restart = mqctl!["restart", run.plan.profile_name()];
    Failure::new(ErrorKind::Failed, message)
        .hint(restart.comment("makes the brokers read that setting again"))
}

/// Whether all brokers are serving clients. The cluster status isn't enough, because on Mnesia it
/// lists a booting broker as running.
fn are_all_running(run: &Execution<'_>, pod: &str) -> Result<bool> {
    let reply = run.run(&queues::list(&run.plan.target, pod))?;
    Ok(queues::read(&reply).is_ok_and(|cluster| cluster.running == cluster.brokers))
}

/// Calls `retry` with the plan's timeout, for as long as mqctl holds the Lease.
fn retry_in_plan(run: &Execution<'_>, attempt: &mut dyn FnMut() -> Result<()>) -> Result<()> {
    let mut lease = Ok(());
    retry(run.context, run.plan.timeout, &|text| run.progress.message(text), &mut || {
        lease = run.context.tools.require_leases();
        if lease.is_ok() { attempt() } else { Ok(()) }
    })?;
    lease
}

/// Retries on transient errors until `limit` runs out, reporting the reason whenever it changes.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: retries need a deadline")]
pub(crate) fn retry<T>(
    context: &Context,
    limit: Duration,
    report: &dyn Fn(&str),
    attempt: &mut dyn FnMut() -> Result<T>,
) -> Result<T> {
    let began = Instant::now();
    let mut pause = FIRST_PAUSE;
    let mut reported = String::new();

    loop {
        let error = match attempt() {
            Err(error) if kind_of(&error).is_transient() => error,
            result => return result,
        };
        let Some(left) = limit.checked_sub(began.elapsed()) else { return Err(error) };

        if reported != error.to_string() {
            reported = error.to_string();
            report(&format!("retrying for up to {} s: {reported}", left.as_secs() + 1));
        }

        interruptible_sleep(pause.min(left), &|| context.interrupted());
        context.stop_if_interrupted()?;
        pause = (pause * 2).min(MAX_PAUSE);
    }
}

pub(crate) fn import_op(target: &Target, pod: &str, definitions: &DefinitionsFile) -> Op {
    let keeps_passwords = definitions.other_passwords == OtherPasswords::Keep;
    rabbitmq::definitions::import(definitions.clone(), definitions.administrator(), keeps_passwords)
        .op(target, pod)
}
