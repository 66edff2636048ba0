//! Checks the health of a release by asking every broker. Ready pods prove nothing: an empty broker
//! is ready, too.

use std::time::Duration;

use anyhow::Result;

use super::execution::{Execution, timed_out};
use super::{ExpectedHealth, StepId, Task, wait};
use crate::chart::ResourceNames;
use crate::error::{ErrorKind, Failure};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::rabbitmq::{self, BrokerStatus, StatusQuery};
use crate::system::secret::SecretStore;

pub(crate) const STEP: StepId = StepId("verify the health");

/// The time limit of the check. After a cluster has formed, it may take a moment until every broker
/// sees all others.
const LIMIT: Duration = Duration::from_secs(60);

/// Asks every broker until all of them report a healthy release. It fails if a broker still reports
/// a problem or does not answer at the time limit. The exit code depends on the problem.
#[derive(Debug)]
pub(crate) struct VerifyHealth(pub(crate) ExpectedHealth);

impl Task for VerifyHealth {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let Self(expected) = self;
        let pods = expected.pods.iter().map(String::as_str);
        let calls = StatusQuery::default().commands(
            &run.plan.target,
            pods,
            &expected.username,
            run.secrets,
        );

        let mut problem = None;
        let mut external_backends = None;
        let is_decided = wait::poll(run, LIMIT.min(run.plan.timeout), || {
            let mut answers = Vec::new();
            for reply in run.context.tools.run_all(&calls, run.secrets) {
                answers.push(rabbitmq::read(&reply?));
            }
            problem = first_problem(expected, &answers, run.secrets);
            external_backends = answers.iter().flatten().find_map(BrokerStatus::external_login);

            // Waiting does not fix a refused login or a wrong Erlang cookie.
            Ok(Some(problem.as_ref().is_none_or(|failure| failure.kind == ErrorKind::Mismatch)))
        })?;

        if let Some(failure) = problem {
            return Err(failure.into());
        }
        if !is_decided {
            return Err(timed_out("the brokers did not answer in time").into());
        }
        if let Some(backends) = &external_backends {
            run.progress.message(&rabbitmq::not_tested(backends));
        }
        Ok(())
    }
}

/// `None` if the release is healthy.
fn first_problem(
    expected: &ExpectedHealth,
    answers: &[Result<BrokerStatus, String>],
    secrets: &SecretStore,
) -> Option<Failure> {
    expected.pods.iter().zip(answers).find_map(|(pod, answer)| match answer {
        Ok(answer) => expected.problem(pod, answer, secrets),
        Err(reason) => Some(timed_out(format!("`{pod}` did not answer: {reason}"))),
    })
}
