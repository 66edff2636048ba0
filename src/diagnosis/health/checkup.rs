//! The quick check behind `status` and `list`: one `helm list`, one `kubectl get` and one call per
//! broker, all in parallel. If a read fails, we record that and evaluate the rest.

use std::iter::zip;
use std::time::Duration;

use anyhow::Result;

use super::queue_summary::Queues;
use crate::context::Context;
use crate::diagnosis::evidence::unread;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::health::{ExpectedHealth, Health, silent_nodes};
use crate::diagnosis::verdict::Verdict;
use crate::error::ErrorKind;
use crate::helm;
use crate::kube::kubectl;
use crate::live::failed_read::{FailedRead, Read};
use crate::live::journal;
use crate::live::observe::StateQuery;
use crate::live::state::helm_records::{self, HelmRecords};
use crate::live::state::{BrokerPod, ClusterState, Existence, PodState};
use crate::profile::Release;
use crate::rabbitmq::{self, BrokerStatus, StatusQuery, queue_report};
use crate::system::process::{Batch, CommandOutput};
use crate::system::secret::SecretStore;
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
    pub(crate) queues: Queues,
    pub(crate) problems: Vec<Finding>,
    pub(crate) failed: Vec<FailedRead>,
    pub(crate) verdict: Verdict,
}

/// Shows partial results while the brokers in these pods are slow to respond.
pub(crate) type ShowInterim<'a> = &'a dyn Fn(Checkup, &[&str]) -> Option<InterimPage>;

#[derive(Clone, Copy)]
struct Replies<'a> {
    helm_list: &'a CommandOutput,
    objects: &'a CommandOutput,
    brokers: &'a [CommandOutput],
    helm_records: Option<&'a CommandOutput>,
}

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
    let mut batch = Batch::default();
    let helm_list = batch.add(helm::list(target));
    let objects = batch.add(StateQuery::new(release, &[]).get());
    let brokers =
        batch.add_all(query.commands(target, pods, &profile.credentials.username, secrets));
    let records = helm_records::call(release).map(|call| batch.add(call));

    let judge_replies = |all: &[CommandOutput], are_final| {
        let replies = Replies {
            helm_list: &all[helm_list],
            objects: &all[objects],
            brokers: &all[brokers.clone()],
            helm_records: records.map(|records| &all[records]),
        };
        judge(context, release, secrets, replies, are_final)
    };

    // A hung broker must not hide what the others report.
    let mut interim = None;
    let replies =
        context.tools.run_all_watching(&batch.calls, secrets, INTERIM_DELAY, &mut |so_far| {
            let from_brokers = &so_far[brokers.clone()];
            let awaited = zip(&names.pods, from_brokers).filter(|(_, reply)| reply.timed_out);
            let awaited: Vec<&str> = awaited.map(|(pod, _)| pod.as_str()).collect();

            let has_objects = !so_far[helm_list].timed_out && !so_far[objects].timed_out;
            if let Some(show) = show_interim.filter(|_| has_objects && !awaited.is_empty()) {
                interim =
                    judge_replies(so_far, false).ok().and_then(|so_far| show(so_far, &awaited));
            }

            let silent = silent_nodes::find(&context.tools, target, &names.pods, from_brokers);
            silent.into_iter().map(|pod| brokers.start + pod).collect()
        });
    drop(interim);

    let checkup = judge_replies(&replies.into_iter().collect::<Result<Vec<_>>>()?, true)?;
    match checkup.state.with_real_names(release) {
        Some(release) => fetch(context, &release, secrets, status, show_interim),
        None => Ok(checkup),
    }
}

fn judge(
    context: &Context,
    release: &Release,
    secrets: &SecretStore,
    replies: Replies<'_>,
    are_final: bool,
) -> Result<Checkup> {
    let Release { target, names, .. } = release;

    // Kubernetes and Helm.
    let (mut state, mut failed) =
        StateQuery::new(release, &[]).read_objects(replies.objects, replies.brokers)?;
    if state.stateful_set.is_some() {
        // The ConfigMaps only matter if they hold the only copy of the StatefulSet.
        failed.retain(|failed| failed.read != Read::ConfigMaps);
    }
    match helm::read_list(replies.helm_list) {
        Ok(listed) => {
            state.release = Existence::read(listed);
            failed.extend(state.lost_release(target));
        }
        Err(error) => failed.push(FailedRead::from_error(Read::HelmList, error)),
    }

    let mut records = HelmRecords::default();
    if let Some(reply) = replies.helm_records {
        if !kubectl::is_complete_list(reply) {
            failed.push(FailedRead::from_reply(Read::HelmRecords, reply));
        }
        records = helm_records::read(&context.tools, target, reply).unwrap_or_default();
    }

    // The brokers.
    if are_final {
        silent_nodes::mark(&mut state.pods, &names.pods, replies.brokers);
    }
    let answers: Vec<_> = replies.brokers.iter().map(rabbitmq::read).collect();
    for (name, reply) in names.pods.iter().zip(replies.brokers) {
        if let Some(pod) = state.pods.iter().find(|pod| pod.name == *name) {
            failed.extend(silent_broker(pod, reply));
        }
    }

    journal::verify(&context.tools, release, &mut state)?;
    state.expire_stale_lease(context.now());

    let mut queues = Queues::from_answers(&answers, &state.expected_pods(names));
    failed.extend(queues.failed.take());

    let health = Health {
        expected: &ExpectedHealth::of(release),
        target,
        names,
        state: &state,
        answers: answered(&names.pods, &answers),
        secrets,
    };
    let problems = health.problems();

    let verdict = Verdict::new(!problems.is_empty(), &failed);
    let release = release.clone();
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
    let is_explained = kubectl::kind_of(&reply.stderr) != ErrorKind::Failed || reply.timed_out;

    match rabbitmq::read(reply) {
        Err(_) if pod.is_running() && (is_explained || reply.success()) => {
            Some(FailedRead::from_reply(read, reply))
        }
        Err(error) if unread::must_answer(pod, &error) => Some(unread::silent(pod, &error)),
        Ok(answer) if pod.state == PodState::Ready && !answer.is_complete() => {
            Some(FailedRead::new(read, "the broker's response is incomplete"))
        }
        _ => None,
    }
}
