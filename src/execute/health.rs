//! Checks the health of a release by asking every broker. Ready pods prove nothing: an empty broker is ready, too.

use std::time::Duration;

use anyhow::Result;

use super::wait;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::execute::execution::{Execution, timed_out};
use crate::plan::ExpectedHealth;
use crate::tools::rabbitmq::{self, BrokerStatus};
use crate::tools::secret::SecretStore;

/// The time limit of the check. After a cluster has formed, it may take a moment until every broker sees all others.
const LIMIT: Duration = Duration::from_secs(60);

/// Asks every broker until all of them report a healthy release.
///
/// # Errors
/// A broker still reports a problem or does not answer at the time limit. The exit code depends on the problem.
pub(crate) fn until_healthy(run: &Execution<'_>, expected: &ExpectedHealth) -> Result<()> {
    let pods = expected.pods.iter().map(String::as_str);
    let calls = rabbitmq::StatusQuery::default().commands(&run.plan.target, pods, &expected.username, run.secrets);
    let (mut problem, mut external) = (None, None);
    let is_healthy = wait::poll(run, LIMIT.min(run.plan.timeout), || {
        let replies = run.context.tools.run_all(&calls, run.secrets).into_iter().collect::<Result<Vec<_>>>()?;
        let answers: Vec<_> = replies.iter().map(rabbitmq::read).collect();
        problem = first_problem(expected, &answers, run.secrets);
        external = answers.iter().flatten().find_map(BrokerStatus::external_login);
        // Waiting does not fix a refused login or a wrong Erlang cookie.
        Ok(Some(problem.as_ref().is_none_or(|failure| failure.exit_code == ExitCode::Mismatch)))
    })?;
    if let Some(failure) = problem {
        return Err(failure.into());
    }
    if !is_healthy {
        return Err(timed_out("the brokers did not answer in time").into());
    }
    if let Some(backends) = &external {
        run.progress.message(&rabbitmq::not_tested(backends));
    }
    Ok(())
}

/// Returns the first problem that the answers show, or `None` if the release is healthy.
fn first_problem(
    expected: &ExpectedHealth,
    answers: &[Result<BrokerStatus, String>],
    secrets: &SecretStore,
) -> Option<Failure> {
    expected.pods.iter().zip(answers).find_map(|(pod, answer)| match answer {
        Err(reason) => Some(timed_out(format!("`{pod}` did not answer: {reason}"))),
        Ok(answer) => expected.problem(pod, answer, secrets),
    })
}
