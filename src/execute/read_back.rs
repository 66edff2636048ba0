//! Compares a release with its profile after a change, by the same rules as `plan` and `status`. The exit code of Helm
//! proves only that the API server has accepted the objects.

use std::time::Duration;

use anyhow::Result;

use super::execution::{Execution, timed_out};
use super::wait;
use crate::cluster::ClusterState;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::drift::{Difference, DriftInput};
use crate::profile::Release;
use crate::tools::kubectl;
use crate::tools::rabbitmq::{self, BrokerStatus};
use crate::tools::secret::SecretStore;

/// The time limit for the answers of brokers that have just passed the health check.
const ANSWER_LIMIT: Duration = Duration::from_secs(60);

/// # Errors
/// The release differs from the profile (exit 78), or a volume or an address is still pending at the time limit, or a
/// broker does not answer (exit 75).
pub(super) fn compare_with_profile(run: &mut Execution<'_>, release: &Release) -> Result<()> {
    let state = wait_for_objects(run, release)?;
    let answers = ask_brokers(run, release)?;

    let by_pod = release.names.pods.iter().map(String::as_str).zip(&answers).collect();
    let differences = DriftInput { release, state: &state, answers: by_pod, definitions: None }.unmet();
    if !differences.is_empty() {
        return Err(mismatch(release, &differences).into());
    }

    let has_settings = release.profile.broker_settings().has_settings();
    if has_settings && answers.iter().any(|answer| answer.differing_settings.is_none()) {
        run.done_message = Some("compared with the profile, except for the settings".to_owned());
        run.progress.message("warning: the brokers did not report their settings");
    }
    Ok(())
}

/// Reads the objects until no controller has work left on them: volumes grow, and load balancers get their addresses,
/// some time after the request.
fn wait_for_objects(run: &Execution<'_>, release: &Release) -> Result<ClusterState> {
    let names = &release.names;
    let mut objects = vec![format!("statefulset/{}", names.stateful_set)];
    objects.extend(names.services.iter().chain([&names.external_service]).map(|name| format!("service/{name}")));
    objects.extend(names.pods.iter().map(|name| format!("pod/{name}")));
    objects.extend(names.claims.iter().map(|name| format!("persistentvolumeclaim/{name}")));
    let get = kubectl::get(&release.target, &objects);

    let (mut last, mut announced) = (None, None);
    wait::poll(run, run.plan.timeout, || {
        let Some(found) = wait::fetch_objects(run, &get)? else { return Ok(None) };
        let state = ClusterState::from_objects(&found, names)?;
        // An empty answer has no differences either.
        if state.stateful_set.is_none() {
            return Ok(Some(false));
        }

        let unmet = DriftInput { release, state: &state, answers: Vec::new(), definitions: None }.unmet();
        let pending = unmet.into_iter().find(Difference::is_pending).map(|difference| difference.message);
        if let Some(message) = pending.as_ref().filter(|_| pending != announced) {
            run.progress.message(&format!("waiting: {message}"));
        }

        (last, announced) = (Some(state), pending);
        Ok(Some(announced.is_none()))
    })?;
    last.ok_or_else(|| timed_out("mqctl could not read the objects of the release").into())
}

/// Returns the answer of each broker, in the order of the pods.
fn ask_brokers(run: &Execution<'_>, release: &Release) -> Result<Vec<BrokerStatus>> {
    let Release { profile, target, names } = release;
    // The login is tested already, so the question needs no password.
    let no_secrets = SecretStore::default();
    let query = rabbitmq::StatusQuery::default().comparing(profile.broker_settings());
    let calls =
        query.commands(target, names.pods.iter().map(String::as_str), &profile.credentials.username, &no_secrets);

    let mut answers = Err(String::new());
    wait::poll(run, ANSWER_LIMIT.min(run.plan.timeout), || {
        let replies = run.context.tools.run_all(&calls, &no_secrets).into_iter().collect::<Result<Vec<_>>>()?;
        let read = |(pod, reply)| match rabbitmq::read(reply) {
            Ok(answer) if answer.running == Some(true) => Ok(answer),
            Ok(_) => Err(format!("`{pod}` has not booted")),
            Err(reason) => Err(format!("`{pod}` did not answer: {reason}")),
        };
        answers = names.pods.iter().zip(&replies).map(read).collect();
        Ok(Some(answers.is_ok()))
    })?;
    answers.map_err(|reason| timed_out(reason).into())
}

fn mismatch(release: &Release, differences: &[Difference]) -> Failure {
    let messages: Vec<&str> = differences.iter().map(|difference| difference.message.as_str()).collect();
    let text = format!("`{}` differs from its profile: {}", release.name(), messages.join("; "));
    let exit_code =
        if differences.iter().all(Difference::is_pending) { ExitCode::TimedOut } else { ExitCode::Mismatch };

    let mut hints: Vec<String> = differences.iter().map(|difference| difference.remedy.to_string()).collect();
    hints.dedup();
    hints.into_iter().take(2).fold(Failure::new(exit_code, text), Failure::hint)
}
