//! Checks the release's health before and after a backup, the same way `status` does.

use anyhow::Result;

use crate::context::Context;
use crate::diagnosis::finding::{Finding, Fix};
use crate::diagnosis::health::fetch::{HealthQuery, HealthReport};
use crate::diagnosis::health::{self, queue_faults};
use crate::engine::execution::Execution;
use crate::engine::health::LIMIT as SETTLING;
use crate::engine::{ExpectedHealth, Plan, Step, Verb, report, wait};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::live::Live;
use crate::live::failed_read::FailedRead;
use crate::profile::Release;
use crate::rabbitmq::BrokerStatus;
use crate::system::secret::SecretStore;
use crate::text::{Text, mqctl};

/// An alarm only blocks publishers, and a full disk is a good reason to want a backup.
fn is_alarm(problem: &Finding) -> bool {
    matches!(problem.code, ErrorCode::DiskAlarm | ErrorCode::Mem)
}

/// Returns a report in which every broker responded and the only problems are alarms.
///
/// # Errors
/// Fails before changing anything if the release is degraded or its health is unknown.
pub(crate) fn require_healthy(
    context: &Context,
    live: &mut Live,
    secrets: &SecretStore,
) -> Result<HealthReport> {
    let release = &live.release().clone();
    let Release { profile, target, names } = release;
    let query = HealthQuery { expected: &ExpectedHealth::of(release), target, names, secrets };
    let mut report = query.ask_brokers(&context.tools, live)?;
    context.stop_if_interrupted()?;

    // The hold itself is no obstacle, but old brokers that can reconnect may overwrite the data.
    if !report.answers.iter().any(|answer| answer.has_open_fence(&target.given_up)) {
        report.problems.retain(|it| !(it.code == ErrorCode::GivenUp && target.has_given_up()));
    }

    let problem = report.problems.iter().find(|problem| !is_alarm(problem)).cloned();
    if let Some(problem) = problem.or_else(|| missing_members(release, &report)) {
        return Err(refusal(problem).into());
    }
    if let Some(FailedRead { read, reason, .. }) = report.failed.first() {
        let message = format!(
            "a backup needs a healthy release, but its health is unknown: `{read}`: {reason}"
        );
        let failure = Failure::before_changes(ErrorKind::Unreachable, message);
        return Err(failure.hint(mqctl!["doctor", profile.name]).into());
    }
    Ok(report)
}

/// `status` only warns about these queues, but they may not survive a broker being stopped.
fn missing_members(release: &Release, report: &HealthReport) -> Option<Finding> {
    let cluster = report.answers.iter().find_map(BrokerStatus::impaired_queues)?;
    let faults = queue_faults::find(cluster, &release.names.pods);
    let too_small: Vec<_> = faults.iter().filter(|fault| fault.is_too_small()).collect();
    if too_small.is_empty() {
        return None;
    }

    let title = queue_faults::describe_missing_copies(&too_small);
    let finding = Finding::error(ErrorCode::QqMembers, title)
        .evidence_lines(queue_faults::describe(too_small))
        .fix(Fix::operation(mqctl!["recover", release.profile.name]));
    Some(finding)
}

fn refusal(mut problem: Finding) -> Failure {
    problem.title = format!("a backup needs a healthy release: {}", problem.title);
    if !problem.risk.is_empty() {
        problem.evidence.push(format!("risk of the fix: {}", problem.risk));
    }
    Failure { kind: ErrorKind::Mismatch, unchanged: true, ..health::to_failure(&problem) }
}

/// The backup is already complete by this step, so any problem is only a warning.
pub(super) fn check_afterwards(release: &Release) -> Step {
    let expected = ExpectedHealth::of(release);
    let result = match release.target.given_up[..] {
        [] => "The release is healthy",
        _ => "The survivors are healthy, and the fence is closed",
    };
    Step::reads(Verb::CHECK, "the release's health", "members, alarms and queues on each broker")
        .done(result)
        .then(move |run| {
            let problem = await_health(run, &expected)
                .unwrap_or_else(|error| Some(format!("its health is unknown: {error:#}")));
            if let Some(problem) = problem {
                run.done_message = Some("The release needs attention".to_owned());
                run.report.set(RemainingProblem(problem));
            }
            Ok(())
        })
}

/// Gives the restarted brokers time to settle, and returns any problem that persists.
fn await_health(run: &Execution<'_>, expected: &ExpectedHealth) -> Result<Option<String>> {
    let Plan { target, names, timeout, .. } = run.plan;
    let query = HealthQuery { expected, target, names, secrets: run.secrets };

    let mut report = HealthReport::default();
    let limit = SETTLING.min(*timeout);
    let mut obstacles = wait::Obstacles::new(limit);
    wait::poll(run, limit, || {
        report = query.fetch(&run.context.tools)?;
        if let Some(problem) = report.problems.iter().find(|problem| !is_alarm(problem)) {
            obstacles.show(run, &problem.title);
        } else if let Some(FailedRead { read, reason, .. }) = report.failed.first() {
            obstacles.show(run, &format!("`{read}`: {reason}"));
        }
        Ok(Some(report.problems.iter().all(is_alarm) && report.failed.is_empty()))
    })?;

    let problem = report.problems.iter().min_by_key(|problem| is_alarm(problem));
    Ok(match (problem, report.failed.first()) {
        (Some(problem), _) => Some(problem.title.clone()),
        (None, Some(FailedRead { read, reason, .. })) => {
            Some(format!("its health is unknown: `{read}`: {reason}"))
        }
        (None, None) => None,
    })
}

struct RemainingProblem(String);

impl report::TaskOutput for RemainingProblem {
    fn warnings(&self) -> Vec<String> {
        vec![format!("the backup is complete, but the release needs attention: {}", self.0)]
    }

    fn hint(&self, profile: &str) -> Option<Text> {
        Some(mqctl!["doctor", profile].into())
    }
}
