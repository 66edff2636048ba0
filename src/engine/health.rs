//! Checks a release's health by querying every broker. Ready pods prove nothing, because an empty
//! broker is ready too.

use std::time::Duration;

use anyhow::Result;

use super::execution::{Execution, timed_out};
use super::{ExpectedHealth, Plan, StepId, Task, wait};
use crate::context::Context;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::health;
use crate::diagnosis::health::fetch::{HealthQuery, HealthReport};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::live::failed_read::FailedRead;
use crate::rabbitmq::{self, BrokerStatus, StatusQuery, alarm};
use crate::system::secret::SecretStore;
use crate::text::printable::one_line;

pub(crate) const STEP: StepId = StepId("verify the health");

/// After a cluster forms, it can take a moment for all the brokers to see each other.
pub(crate) const LIMIT: Duration = Duration::from_secs(60);

/// The problems that keep clients from using the brokers that are up. A missing broker causes most
/// of the others.
const LOCKS_CLIENTS_OUT: [ErrorCode; 5] = [
    ErrorCode::CredMismatch,
    ErrorCode::MissingUser,
    ErrorCode::Listener,
    ErrorCode::MetadataStore,
    ErrorCode::NoEndpoints,
];

/// Polls the brokers until all of them report a healthy release. Fails if one is still unhealthy or
/// unresponsive when time runs out. The exit code depends on the problem.
#[derive(Debug)]
pub(crate) struct VerifyHealth {
    pub(crate) expected: ExpectedHealth,
    /// What the next step will want to know. The answers go into [`Execution::statuses`].
    pub(crate) prefetch: Option<StatusQuery>,
}

impl VerifyHealth {
    pub(crate) fn new(expected: ExpectedHealth) -> Self {
        Self { expected, prefetch: None }
    }
}

impl Task for VerifyHealth {
    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let prefetch = &self.prefetch;
        let is_partial = !run.report.absent.is_empty();
        let mut expected = self.expected.clone();
        expected.pods.retain(|pod| !run.report.absent.contains(pod));

        let Plan { target, names, .. } = run.plan;
        let query = HealthQuery { expected: &expected, target, names, secrets: run.secrets };

        let mut report = HealthReport::default();
        let limit = run.plan.short_timeout(LIMIT);
        let mut obstacles = wait::Obstacles::new(limit);
        wait::poll(run, limit, || {
            report = query.fetch_with(&run.context.tools, prefetch.clone().unwrap_or_default())?;
            if is_partial && report.answers.iter().all(|answer| answer.running == Some(true)) {
                report.problems.retain(|problem| LOCKS_CLIENTS_OUT.contains(&problem.code));
            }

            // Waiting wouldn't clear an old alarm, and it must not hold up the rest of the change.
            let is_alarm = |it: &Finding| matches!(it.code, ErrorCode::Mem | ErrorCode::DiskAlarm);
            report.problems.retain(|problem| !(run.report.had_alarm && is_alarm(problem)));

            if let Some(problem) = report.problems.first() {
                obstacles.show(run, &problem.title);
            } else if let Some(FailedRead { read, reason, .. }) = report.failed.first() {
                obstacles.show(run, &format!("`{read}`: {reason}"));
            }

            let is_healthy = report.problems.is_empty() && report.failed.is_empty();
            Ok(Some(is_healthy || persistent_problem(&report).is_some()))
        })?;

        if let Some(failure) = persistent_problem(&report) {
            return Err(failure.into());
        }
        if let Some(problem) = report.problems.first() {
            return Err(health::to_failure(problem).into());
        }
        if let Some(FailedRead { read, reason, .. }) = report.failed.first() {
            return Err(timed_out(format!("cluster health is unknown: `{read}`: {reason}")).into());
        }

        if let Some(backends) = report.answers.iter().find_map(BrokerStatus::external_login) {
            run.progress.message(&rabbitmq::not_tested(&backends));
        }
        if report.answers.iter().any(BrokerStatus::has_alarm) && !is_partial {
            run.done_message = Some("Checked the brokers, which still have an alarm".to_owned());
        } else if !expected.any_password {
            run.done_message = reduced_result(&expected, &report.answers, is_partial);
        }
        if prefetch.is_some() {
            run.statuses = Some(report.answers);
        }
        Ok(())
    }
}

/// The alarms that are on right now. Any broker knows those of the whole cluster.
pub(super) fn fetch_alarms(context: &Context, plan: &Plan) -> Vec<String> {
    let call = StatusQuery::default().call("", &SecretStore::default());
    let status = call.ask(&context.tools, &plan.target, &plan.target.first_pod());
    let alarms = status.ok().and_then(|status| status.ok()?.alarms);
    alarms.iter().flatten().map(|term| one_line(&alarm::describe(term))).collect()
}

/// Replaces the planned result, which claims both health and a login, unless both were shown.
fn reduced_result(
    expected: &ExpectedHealth,
    answers: &[BrokerStatus],
    is_partial: bool,
) -> Option<String> {
    let username = &expected.username;
    let can_log_in = !answers.is_empty() && answers.iter().all(BrokerStatus::proves_login);
    let cluster = if expected.pods.len() == 1 { "The broker" } else { "The cluster" };

    match (is_partial, can_log_in) {
        (false, true) => None,
        (false, false) => Some(format!("{cluster} is healthy, but no login was tested")),
        (true, true) => Some(format!("`{username}` can log in")),
        (true, false) => Some("Checked the running brokers, but no login was tested".to_owned()),
    }
}

/// A problem that waiting won't fix, such as a rejected login.
fn persistent_problem(report: &HealthReport) -> Option<Failure> {
    report
        .problems
        .iter()
        .map(health::to_failure)
        .find(|failure| failure.kind == ErrorKind::Mismatch)
}
