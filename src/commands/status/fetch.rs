//! The reads of `status`. A read that fails is noted in the report, which shows the rest.

use std::time::Duration;

use anyhow::{Result, bail};

use super::last_backup::LastBackup;
use super::queues::Queues;
use super::report::StatusReport;
use crate::context::Context;
use crate::definitions::{Definitions, DefinitionsFile};
use crate::diagnosis::drift::{self, DriftInput};
use crate::diagnosis::evidence::unread;
use crate::diagnosis::health::{ExpectedHealth, Health, silent_nodes};
use crate::diagnosis::unknown::unknown;
use crate::error::ErrorKind;
use crate::helm;
use crate::kube::kubectl;
use crate::kube::target::Target;
use crate::live::failed_read::FailedRead;
use crate::live::observe::StateQuery;
use crate::live::state::helm_records::{self, HelmRecords};
use crate::live::state::{BrokerPod, ClusterState, Existence, PodState, ScaledToZero};
use crate::live::{discovery, journal};
use crate::profile::Release;
use crate::rabbitmq::log::trusted::{self, LOG_LINES};
use crate::rabbitmq::{self, queue_report};
use crate::system::process::CommandOutput;
use crate::system::secret::SecretStore;
use crate::ui::screen::{InterimPage, Stream};

/// How long a person waits for the brokers before the rest of the page appears.
const PATIENCE: Duration = Duration::from_secs(2);

/// With `shows_interim`, a person sees the page without the brokers while these are slow.
pub(super) fn report<'a>(
    context: &Context,
    release: &Release,
    secrets: &'a SecretStore,
    shows_interim: bool,
) -> Result<StatusReport<'a>> {
    let Release { profile, target, names } = release;
    let query = StateQuery::new(release, &[]);
    let definitions = DefinitionsFile::readable(profile);

    // The names of the pods are known beforehand, so no call to a broker waits for a list of pods.
    let status = drift::status_query(profile, definitions.as_ref()).with(queue_report::DETAILS);
    let pods = names.pods.iter().map(String::as_str);
    let mut calls = vec![helm::list(target), query.get()];
    let first_broker = calls.len();
    calls.extend(status.commands(target, pods, &profile.credentials.username, secrets));
    calls.extend(helm_records::call(release));

    // A broker that hangs must not hide what the others report.
    let mut interim = None;
    let replies = context.tools.run_all_watching(&calls, secrets, PATIENCE, &mut |so_far| {
        if shows_interim {
            interim = show_interim(context, release, secrets, so_far);
        }
        let silent =
            silent_nodes::find(&context.tools, target, &names.pods, &so_far[first_broker..]);
        silent.into_iter().map(|pod| first_broker + pod).collect()
    });
    drop(interim);

    let replies = replies.into_iter().collect::<Result<Vec<_>>>()?;
    let first = from_replies(context, release, secrets, definitions, &replies, true)?;
    match first.state.with_real_names(release) {
        Some(release) => report(context, &release, secrets, shows_interim),
        None => Ok(first),
    }
}

fn show_interim(
    context: &Context,
    release: &Release,
    secrets: &SecretStore,
    replies: &[CommandOutput],
) -> Option<InterimPage> {
    let [helm_list, objects, brokers @ ..] = replies else { return None };
    let is_for_person = Stream::Stdout.is_screen() && !context.json();
    if !is_for_person || context.globals.verbose > 0 || helm_list.timed_out || objects.timed_out {
        return None;
    }

    let pods = release.names.pods.iter().zip(brokers);
    let awaited: Vec<&str> =
        pods.filter(|(_, reply)| reply.timed_out).map(|(pod, _)| pod.as_str()).collect();
    if awaited.is_empty() {
        return None;
    }

    let mut page = from_replies(context, release, secrets, None, replies, false).ok()?.page();
    page.line(format!("still waiting for {}", awaited.join(", ")));
    InterimPage::show(&page)
}

/// `replies` are in the order of the calls in [`report`].
fn from_replies<'a>(
    context: &Context,
    release: &Release,
    secrets: &'a SecretStore,
    definitions: Option<Definitions>,
    replies: &[CommandOutput],
    are_final: bool,
) -> Result<StatusReport<'a>> {
    let Release { target, names, .. } = release;
    let query = StateQuery::new(release, &[]);
    let [helm_list, objects, others @ ..] = replies else { bail!("an answer is missing") };
    let (broker_replies, record_replies) = others.split_at(names.pods.len());

    // Kubernetes and Helm.
    let (mut state, mut failed) = query
        .read_objects(objects, broker_replies)
        .map_err(|error| unknown(context, "Status", target, error))?;
    if state.stateful_set.is_some() {
        // The ConfigMaps only matter if they have the sole copy of the StatefulSet.
        failed.retain(|read| !read.reason.contains("configmaps"));
    }
    match helm::read_list(helm_list) {
        Ok(listed) => {
            state.release = Existence::read(listed);
            failed.extend(state.lost_release(target));
        }
        Err(error) => failed.push(FailedRead::from_error("helm list", error)),
    }

    let mut records = HelmRecords::default();
    if let Some(reply) = record_replies.first() {
        if !kubectl::is_whole_list(reply) {
            failed.push(FailedRead::from_reply("kubectl get secrets", reply));
        }
        records = helm_records::read(&context.tools, target, reply).unwrap_or_default();
    }

    // The brokers.
    if are_final {
        silent_nodes::mark(&mut state.pods, &names.pods, broker_replies);
    }
    let answers: Vec<_> = broker_replies.iter().map(rabbitmq::read).collect();
    for (name, reply) in names.pods.iter().zip(broker_replies) {
        if let Some(pod) = state.pods.iter().find(|pod| pod.name == *name) {
            failed.extend(silent_broker(pod, reply));
        }
    }

    journal::verify(&context.tools, release, &mut state)?;
    state.expire_stale_lease(context.now());

    // Only a release that is not running needs further reads.
    let scaled_to_zero = fetch_scaled_to_zero(context, release, &state)?;
    fetch_boot_phases(context, &state.reachable(target), &mut state.pods)?;

    let mut queues = Queues::from_answers(&answers, &state.expected_pods(names));
    failed.extend(queues.failed.take());

    let answered: Vec<_> = names
        .pods
        .iter()
        .zip(&answers)
        .filter_map(|(pod, answer)| Some((pod.as_str(), answer.as_ref().ok()?)))
        .collect();
    let expected = &ExpectedHealth::of(release);
    let health =
        Health { expected, target, names, state: &state, answers: answered.clone(), secrets };
    let problems = health.problems();
    let drift = DriftInput { release, state: &state, answers: answered, definitions }.differences();

    let correction =
        if state.has_existing_data() { None } else { discovery::correction(context, target) };

    Ok(StatusReport {
        last_backup: LastBackup::of(context, target, &state),
        correction,
        release: release.clone(),
        state,
        records,
        answers,
        queues,
        secrets,
        problems,
        drift,
        scaled_to_zero,
        failed,
    })
}

/// Why a broker did not answer. A broker that still boots need not answer.
fn silent_broker(pod: &BrokerPod, reply: &CommandOutput) -> Option<FailedRead> {
    let read = format!("kubectl exec {}", pod.name);
    let is_explained = kubectl::kind_of(&reply.stderr) != ErrorKind::Failed || reply.timed_out;

    match rabbitmq::read(reply) {
        Err(_) if pod.is_running() && (is_explained || reply.success()) => {
            Some(FailedRead::from_reply(&read, reply))
        }
        Err(error) if unread::must_answer(pod, &error) => Some(unread::silent(pod, &error)),
        Ok(answer) if pod.state == PodState::Ready && !answer.is_whole() => {
            Some(FailedRead::new(read, "the broker's answer is incomplete"))
        }
        _ => None,
    }
}

/// Fetches who scaled the release to zero. An operation that is half done has its own line on the
/// page.
fn fetch_scaled_to_zero(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Result<Option<ScaledToZero>> {
    let is_zero = state.stateful_set.as_ref().is_some_and(|set| set.replicas == 0);
    if !is_zero || state.recovery().is_some() || state.unfinished(&release.profile).is_some() {
        return Ok(None);
    }

    let reply =
        context.tools.run(&kubectl::get_with_managers(&release.target), &SecretStore::default())?;
    Ok(kubectl::items(&reply)
        .first()
        .and_then(|set| ScaledToZero::read(set, state.journal.stop.as_ref())))
}

/// Reads from the logs how far the booting brokers have come. Without the logs, their phase is
/// `starting`.
fn fetch_boot_phases(context: &Context, target: &Target, pods: &mut [BrokerPod]) -> Result<()> {
    if !pods.iter().any(|pod| matches!(pod.state, PodState::Booting(_))) {
        return Ok(());
    }

    let call = kubectl::logs(target, Some(LOG_LINES));
    let logs = context.tools.run(&call, &SecretStore::default())?;
    for BrokerPod { name, state, .. } in pods {
        if let PodState::Booting(phase) = state {
            let log = kubectl::container_lines(&logs.stdout, name, &target.container);
            *phase = rabbitmq::phase(&trusted::trusted(&log), name);
        }
    }
    Ok(())
}
