//! Repairs queues, and reads afterwards whether they run. A failed repair does not stop the others.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;

use super::wait;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::execute::execution::{CONTINUE, Execution};
use crate::plan::recover::repair_queues::QueueCheck;
use crate::tools::process::CommandSpec;
use crate::tools::rabbitmq::{queue_repair, queues};
use crate::tools::units::named;

/// The time limit for elections, and for the stream coordinator, which tries to start a member every ten seconds.
const LIMIT: Duration = Duration::from_secs(60);

/// Runs a repair, and prints the queues that it could not repair.
pub(super) fn repair(run: &mut Execution<'_>, call: &CommandSpec) -> Result<()> {
    let failed = queue_repair::read(&run.require(call)?).map_err(unknown)?;
    let mut names: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for repair in failed {
        names.entry(repair.reason).or_default().push(format!("`{}`", repair.name));
    }
    for (reason, names) in names {
        run.progress.message(&format!("failed for {}: {reason}", named(&names)));
    }
    Ok(())
}

/// Asks a broker until no queue is left that a repair could help.
///
/// # Errors
/// Queues or members do not run, or their state is unknown.
pub(super) fn verify(run: &Execution<'_>, check: &QueueCheck) -> Result<()> {
    let pods = &run.plan.names.pods;
    let question = queues::list(&run.plan.target, &pods[0]);
    let mut answer = Err(String::new());
    wait::poll(run, LIMIT.min(run.plan.timeout), || {
        answer = queues::read(&run.run(&question)?).and_then(|cluster| cluster.require_answers_of(pods));
        Ok(Some(answer.as_ref().is_ok_and(|cluster| !check.has_repairs(cluster))))
    })?;
    let failure =
        check.failure(&answer.map_err(unknown)?, ExitCode::PartialFailure, "the repairs did not cure everything");
    failure.map_or(Ok(()), |failure| Err(failure.into()))
}

fn unknown(reason: String) -> Failure {
    Failure::new(ExitCode::Unreachable, reason + "; the state of the queues is unknown").hint(CONTINUE)
}
