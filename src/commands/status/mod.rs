//! `mqctl status NAME`: one page from `helm list`, one `kubectl get` and one question to each broker, all in parallel

mod last_backup;
pub(crate) mod page;
mod queues;

use anyhow::{Result, bail};

use super::watch::watch;
use crate::cli::Status;
use crate::cluster::helm_records::{self, HelmRecords};
use crate::cluster::observe::{StateQuery, fetch_recovery_note};
use crate::cluster::{ClusterState, Pod, PodState, ScaledToZero};
use crate::context::Context;
use crate::credentials;
use crate::doctor::unknown::unknown;
use crate::doctor::unread;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::drift::{self, DriftInput};
use crate::profile::Release;
use crate::profile::definitions::DefinitionsFile;
use crate::terminal::{command_name, output};
use crate::tools::process::CommandOutput;
use crate::tools::rabbitmq::broker_log::{self, LOG_LINES};
use crate::tools::secret::SecretStore;
use crate::tools::target::Target;
use crate::tools::verdict::FailedRead;
use crate::tools::{helm, kubectl, rabbitmq};
use last_backup::LastBackup;
use page::Page;
use queues::Queues;

pub(crate) fn run(args: &Status, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    context.require_tools()?;
    let found = credentials::to_compare(context, &release)?;
    let read = || read_page(context, &release, &found.secrets).map_err(|error| with_next_command(error, &release));
    if args.watch {
        return watch(context, &|| Ok(render(context, &read()?)));
    }
    let page = read()?;
    output::print_result(&render(context, &page));
    Ok(page.verdict().outcome(ExitCode::Failed))
}

fn render(context: &Context, page: &Page<'_>) -> String {
    if context.json() {
        output::to_json_text(&page.to_json())
    } else {
        command_name::localize(&page.to_text()).into_owned()
    }
}

/// Adds a command to an error that names none. An error with a code names `mqctl explain`.
fn with_next_command(mut error: anyhow::Error, release: &Release) -> anyhow::Error {
    if let Some(failure) = error.downcast_mut::<Failure>()
        && failure.code.is_none()
        && !failure.hints.iter().any(|hint| hint.contains("mqctl "))
    {
        failure.hints.push(format!("mqctl status {} -v   # shows each read", release.profile.name));
    }
    error
}

/// Asks Helm, Kubernetes and the brokers in parallel. The pods' names are known beforehand, so no broker waits for a
/// list of pods.
fn fetch(
    context: &Context,
    query: &StateQuery<'_>,
    secrets: &SecretStore,
    status: &rabbitmq::StatusQuery,
) -> Result<Vec<CommandOutput>> {
    let Release { profile, target, names } = query.release;
    let (pods, user) = (names.pods.iter().map(String::as_str), &profile.credentials.username);
    let mut calls = query.calls();
    calls.extend(status.commands(target, pods, user, secrets));
    calls.extend(helm_records::call(query.release));
    context.tools.run_all(&calls, secrets).into_iter().collect()
}

/// Reads the release, and notes each read that failed.
fn read_page<'a>(context: &Context, release: &'a Release, secrets: &'a SecretStore) -> Result<Page<'a>> {
    let Release { profile, target, names } = release;
    let query = StateQuery::new(release, &[]);
    let definitions = DefinitionsFile::readable(profile);
    let status = drift::status_query(profile, definitions.as_ref()).with(rabbitmq::queue_report::DETAILS);
    let replies = fetch(context, &query, secrets, &status)?;
    let [list, objects, others @ ..] = &replies[..] else { bail!("an answer is missing") };
    let (brokers, records) = others.split_at(names.pods.len());

    let (mut state, mut failed) =
        query.read_objects(objects, brokers).map_err(|error| unknown(context, "Status", target, error))?;
    match helm::read_list(list) {
        Ok(release) => {
            state.release = release;
            failed.extend(state.lost_release(target));
        }
        Err(error) => failed.push(FailedRead::from_error("helm list", error)),
    }
    let mut unusable_records = HelmRecords::default();
    if let Some(reply) = records.first() {
        // Without the permission to read the records, the page shows the rest.
        if !kubectl::is_whole_list(reply) {
            failed.push(FailedRead::from_reply("kubectl get secrets", reply));
        }
        unusable_records = helm_records::read(&context.tools, target, reply).unwrap_or_default();
    }
    for (name, reply) in names.pods.iter().zip(brokers) {
        let pod = state.pods.iter().find(|pod| pod.name == *name);
        failed.extend(pod.and_then(|pod| silent_broker(pod, reply)));
    }
    if let Err(error) = fetch_recovery_note(&context.tools, &query, &mut state) {
        failed.push(FailedRead::from_error("kubectl get configmap", error));
    }
    let scaled_to_zero = scaled_to_zero(context, target, &state)?;
    let answers: Vec<_> = brokers.iter().map(rabbitmq::read).collect();
    let mut queues = Queues::from_answers(&answers, &state.expected_pods(names));
    failed.extend(queues.failed.take());
    read_boot_phases(context, target, &mut state.pods)?;
    let answered =
        names.pods.iter().zip(&answers).filter_map(|(pod, answer)| Some((pod.as_str(), answer.as_ref().ok()?)));
    let drift = DriftInput { release, state: &state, answers: answered.collect(), definitions }.differences();
    let last_backup = LastBackup::of(context, target);
    Ok(Page {
        release,
        state,
        records: unusable_records,
        answers,
        queues,
        secrets,
        drift,
        scaled_to_zero,
        failed,
        last_backup,
    })
}

/// Reads from the logs how far the booting brokers have come. Without the logs, their phase is `starting`.
fn read_boot_phases(context: &Context, target: &Target, pods: &mut [Pod]) -> Result<()> {
    if !pods.iter().any(|pod| matches!(pod.state, PodState::Booting(_))) {
        return Ok(());
    }
    let logs = context.tools.run(&kubectl::logs(target, Some(LOG_LINES)), &SecretStore::default())?;
    for Pod { name, state, .. } in pods {
        if let PodState::Booting(phase) = state {
            let log = kubectl::container_lines(&logs.stdout, name, &target.container);
            *phase = rabbitmq::phase(&broker_log::trusted(&log), name);
        }
    }
    Ok(())
}

/// Returns who scaled the release to zero. A recovery does that too, but it has its own line on the page.
fn scaled_to_zero(context: &Context, target: &Target, state: &ClusterState) -> Result<Option<ScaledToZero>> {
    let is_zero = state.stateful_set.as_ref().is_some_and(|set| set.replicas == 0);
    if !is_zero || state.recovery().is_some() {
        return Ok(None);
    }
    let set = context.tools.run(&kubectl::get_with_managers(target), &SecretStore::default())?;
    Ok(kubectl::items(&set).first().and_then(ScaledToZero::read))
}

/// Returns why a broker did not answer. A broker that still boots need not answer.
fn silent_broker(pod: &Pod, reply: &CommandOutput) -> Option<FailedRead> {
    let read = format!("kubectl exec {}", pod.name);
    let is_explained = kubectl::outcome_of(&reply.stderr) != ExitCode::Failed || reply.timed_out;
    match rabbitmq::read(reply) {
        Err(_) if pod.is_running() && (is_explained || reply.success()) => Some(FailedRead::from_reply(&read, reply)),
        Err(error) if unread::must_answer(pod, &error) => Some(unread::silent(pod, &error)),
        Ok(answer) if pod.state == PodState::Ready && !answer.is_whole() => {
            Some(FailedRead::new(read, "the broker's answer is incomplete"))
        }
        _ => None,
    }
}
