//! The quick check behind `status` and `list`: the Helm release, the objects and one call per
//! broker, all in parallel. If a read fails, we record that and evaluate the rest.

use std::iter::zip;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::Result;

use super::overdue_backup;
use super::queue_summary::QueueSummary;
use super::unanswered;
use super::verdict::HealthVerdict;
use super::{ExpectedHealth, Health, silent_nodes};
use crate::context::Context;
use crate::diagnosis::finding::Finding;
use crate::error::ErrorKind;
use crate::kube::kubectl;
use crate::live::data_location::require_deployed_names;
use crate::live::failed_read::{FailedRead, Read};
use crate::live::observe::StateQuery;
use crate::live::observe::readable::{Observation, Replies};
use crate::live::state::helm_records::HelmRecords;
use crate::live::state::{BrokerPod, ClusterState, PodState};
use crate::profile::Release;
use crate::rabbitmq::{BrokerStatus, StatusQuery, broker, queue_report};
use crate::system::parallel;
use crate::system::process::CommandOutput;
use crate::system::secret::SecretStore;
use crate::system::timestamp::Timestamp;
use crate::ui::screen::InterimPage;

/// How long to wait for the brokers before showing the rest of the page.
const INTERIM_DELAY: Duration = Duration::from_secs(2);

/// A release's state and its problems.
pub(crate) struct Checkup {
    pub(crate) release: Release,
    pub(crate) state: ClusterState,
    pub(crate) records: HelmRecords,
    /// In pod name order.
    pub(crate) answers: Vec<Result<BrokerStatus, String>>,
    pub(crate) queues: QueueSummary,
    pub(crate) problems: Vec<Finding>,
    pub(crate) failed: Vec<FailedRead>,
    pub(crate) verdict: HealthVerdict,
}

/// Shows partial results while the brokers in these pods are slow to respond.
pub(crate) type ShowInterim<'a> = &'a dyn Fn(Checkup, &[&str]) -> Option<InterimPage>;

/// `status` specifies what to ask the brokers besides their health.
pub(crate) fn fetch(
    context: &Context,
    release: &Release,
    secrets: &SecretStore,
    status: StatusQuery,
    show_interim: Option<ShowInterim<'_>>,
) -> Result<Checkup> {
    let Release { profile, target, names } = release;

    // Pod names are known up front, so the broker calls don't have to wait for a pod list.
    let query = status.clone().with(queue_report::DETAILS);
    let pods = names.pods.iter().map(String::as_str);
    let calls = query.commands(target, pods, &profile.credentials.username, secrets);
    let reads = OnceLock::new();

    // A hung broker must not hide what the others report.
    let mut interim = None;
    let mut meanwhile = |so_far: &[CommandOutput]| {
        let awaited = zip(&names.pods, so_far).filter(|(_, reply)| reply.timed_out);
        let awaited: Vec<&str> = awaited.map(|(pod, _)| pod.as_str()).collect();
        if let (Some(show), Some(reads)) = (show_interim, reads.get())
            && !awaited.is_empty()
            && let Ok(checkup) = judge(context, release, secrets, reads, so_far, false)
        {
            interim = show(checkup, &awaited);
        }
        silent_nodes::find(&context.tools, target, &names.pods, so_far)
    };
    let (reads, replies) = parallel::both(
        || reads.get_or_init(|| StateQuery::new(release, &[]).read(context)),
        || context.tools.run_all_watching(&calls, secrets, INTERIM_DELAY, &mut meanwhile),
    );
    drop(interim);

    let replies = replies.into_iter().collect::<Result<Vec<_>>>()?;
    let checkup = judge(context, release, secrets, reads, &replies, true)?;
    match checkup.state.with_real_names(release) {
        Some(release) => fetch(context, &release, secrets, status, show_interim),
        None => Ok(checkup),
    }
}

fn judge(
    context: &Context,
    release: &Release,
    secrets: &SecretStore,
    reads: &Replies,
    replies: &[CommandOutput],
    are_final: bool,
) -> Result<Checkup> {
    let Release { target, names, .. } = release;

    // Kubernetes and Helm.
    let Observation { mut state, records, mut failed, .. } =
        StateQuery::new(release, &[]).parse(context, reads)?;
    if state.stateful_set.is_some() {
        // The ConfigMaps only matter if they hold the only copy of the StatefulSet.
        failed.retain(|failed| failed.read != Read::ConfigMaps);
    }
    require_deployed_names(release, &state)?;

    // The brokers.
    if are_final {
        silent_nodes::mark(&mut state.pods, &names.pods, replies);
    }
    let answers: Vec<_> = replies.iter().map(broker::read_partial).collect();
    for (pod, answer) in answered(&names.pods, &answers) {
        failed.extend(FailedRead::of_facts(pod, &answer.unavailable));
    }
    for (name, reply) in names.pods.iter().zip(replies) {
        if let Some(pod) = state.pods.iter().find(|pod| pod.name == *name) {
            failed.extend(silent_broker(pod, reply));
        }
    }

    state.drop_spent_record(&answered(&names.pods, &answers));

    let mut queues = QueueSummary::from_answers(&answers, &state.expected_pods(names));
    failed.extend(queues.failed.take());

    let health = Health {
        expected: &ExpectedHealth::of(release),
        target,
        names,
        state: &state,
        answers: answered(&names.pods, &answers),
        secrets,
    };
    let mut problems = health.problems();
    let now = Timestamp(context.now().as_second());
    problems.extend(overdue_backup::find(&release.profile, target, &state, now));

    let verdict = HealthVerdict::new(!problems.is_empty(), &failed);
    let release = state.with_installed_version(release);
    Ok(Checkup { release, state, records, answers, queues, problems, failed, verdict })
}

/// The brokers that responded, by pod.
pub(crate) fn answered<'a>(
    pods: &'a [String],
    answers: &'a [Result<BrokerStatus, String>],
) -> Vec<(&'a str, &'a BrokerStatus)> {
    zip(pods, answers)
        .filter_map(|(pod, answer)| Some((pod.as_str(), answer.as_ref().ok()?)))
        .collect()
}

/// Why a broker didn't respond. A booting broker isn't expected to.
fn silent_broker(pod: &BrokerPod, reply: &CommandOutput) -> Option<FailedRead> {
    let read = Read::Broker(pod.name.clone());
    let is_explained = kubectl::kind_of(reply) != ErrorKind::Failed || reply.timed_out;

    match broker::read_partial::<BrokerStatus>(reply) {
        Err(_) if pod.is_running() && (is_explained || reply.success()) => {
            Some(FailedRead::from_reply(read, reply))
        }
        Err(error) if unanswered::must_answer(pod, &error) => Some(unanswered::silent(pod, &error)),
        Ok(answer) if pod.state == PodState::Ready && !answer.is_complete() => {
            Some(FailedRead::new(read, "the broker's response is incomplete"))
        }
        _ => None,
    }
}
