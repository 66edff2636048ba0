//! Reads Helm, the Kubernetes objects, the logs and every broker in parallel, for `mqctl doctor`.
//!
//! A bundle contains all that passes through `context.tools` here. Other values that depend on this computer or on the time
//! must pass through `remember`.

use anyhow::Result;

use super::probe_script::doctor_script;
use super::read_nodes::{PodOutput, ProbeOutput, all_pods, probe_held_back_pod};
use super::snapshot::{Snapshot, SnapshotInput};
use super::{long_log, unread};
use crate::cluster::helm_records::{self, HelmRecords};
use crate::cluster::observe::StateQuery;
use crate::cluster::{ClusterState, Pod, PodState};
use crate::context::Context;
use crate::profile::Release;
use crate::tools::kubectl::objects;
use crate::tools::process::{CommandOutput, CommandSpec};
use crate::tools::rabbitmq::broker_log::{self, LOG_LINES};
use crate::tools::rabbitmq::character_codes;
use crate::tools::secret::SecretStore;
use crate::tools::timestamp::Timestamp;
use crate::tools::verdict::FailedRead;
use crate::tools::{helm, kubectl};

/// The release to diagnose, and the secrets that its brokers are compared with.
pub(crate) struct DoctorInput<'a> {
    pub(crate) release: &'a Release,
    /// The secrets from the profile's sources; without a secrets file, those of the Secret in the cluster.
    pub(crate) secrets: &'a SecretStore,
}

/// Reads the release once. Starts three child processes and one for each pod, all in parallel, because the names of the
/// pods are known beforehand. Starts more only if a pod is not ready, if the StatefulSet is scaled to zero, or if the
/// Helm record names an API that not every cluster serves.
///
/// # Errors
/// The cluster is unreachable, the permission to read it is missing, or the user presses Ctrl-C.
pub(crate) fn examine(context: &Context, input: &DoctorInput<'_>) -> Result<Snapshot> {
    let DoctorInput { release, .. } = *input;
    let Release { target, names, .. } = release;
    let query = StateQuery::new(release, &[]);
    let calls = first_calls(context, input, &query);
    let replies = context.tools.run_all(&calls, input.secrets).into_iter().collect::<Result<Vec<CommandOutput>>>()?;
    context.stop_if_interrupted()?;
    let [helm, get, logs, probes @ ..] = &replies[..] else { anyhow::bail!("an answer is missing") };
    let (mut state, mut failed) = query.read_objects(get, probes)?;
    if let Some(lease) = &mut state.lease {
        lease.is_expired = context.tools.remember("leaseIsExpired", lease.is_expired);
    }
    failed.extend(read_release(context, input, helm, &mut state));
    let pods = all_pods(names, &state);
    failed.extend(unread::logs_failure(logs, &state.pods, &names.container));
    let mut outputs = PodOutput {
        logs: [logs.stdout.to_string(), String::new()],
        probes: pods.iter().zip(probes).map(|(pod, reply)| Some(ProbeOutput::new(pod, reply))).collect(),
        failed,
    };
    let mut objects = kubectl::items(get);
    fetch_unready_details(context, input, &mut state, &mut outputs)?;
    if state.stateful_set.as_ref().is_some_and(|set| set.replicas == 0) {
        // This copy shows who scaled the StatefulSet. It is first, because the rules use the first object of a name.
        let set = context.tools.run(&kubectl::get_with_managers(target), &SecretStore::default())?;
        objects.splice(0..0, kubectl::items(&set));
    }
    let masked = |text: &str| {
        let secrets = [Some(input.secrets), state.secret.as_ref()].into_iter().flatten();
        secrets.fold(text.to_owned(), |text, secrets| secrets.redact(&text))
    };
    long_log::fetch_complete(context, target, &unready(&state), &masked, &mut outputs.logs)?;
    outputs.logs = outputs.logs.each_ref().map(|logs| {
        // Decoding joins lines. Afterwards their number no longer shows whether a log was cut.
        let logs = without_cut_events(logs, &pods, &names.container);
        masked(&character_codes::long_log_as_text(&logs))
    });
    let now = context.tools.remember("time", Timestamp(context.now().as_second()));
    let answers = SnapshotInput { state, objects, outputs, now };
    Ok(Snapshot { target: target.clone(), ..Snapshot::new(answers, &input.release.profile, names, input.secrets) })
}

fn without_cut_events(logs: &str, pods: &[Pod], container: &str) -> String {
    let of_pod = |pod: &Pod| {
        let prefix = format!("[pod/{}/{container}] ", pod.name);
        let lines: Vec<&str> = logs.lines().filter(|line| line.starts_with(&prefix)).collect();
        broker_log::without_cut_event(&lines.join("\n")).into_owned() + "\n"
    };
    pods.iter().map(of_pod).collect()
}

/// Returns the call that reads the Helm records of an external chart. They contain what `helm list` prints, and also
/// show whether Helm can use them. Returns `None` for the built-in chart, and if Helm does not store its records in
/// Secrets: then the doctor calls `helm list`.
fn records_call(context: &Context, input: &DoctorInput<'_>) -> Option<CommandSpec> {
    let elsewhere =
        context.variable("HELM_DRIVER").is_some_and(|driver| !matches!(driver.as_str(), "secret" | "secrets"));
    helm_records::call(input.release).filter(|_| !context.tools.remember("hasOtherHelmDriver", elsewhere))
}

/// Adds the Helm release to `state`, or returns why it could not be read.
fn read_release(
    context: &Context,
    input: &DoctorInput<'_>,
    reply: &CommandOutput,
    state: &mut ClusterState,
) -> Option<FailedRead> {
    const RECORDS: &str = "kubectl get secrets";
    let (read, records) = match records_call(context, input) {
        Some(_) if !kubectl::is_whole_list(reply) => return Some(FailedRead::from_reply(RECORDS, reply)),
        Some(_) => (RECORDS, helm_records::read(&context.tools, &input.release.target, reply)),
        None => ("helm list", helm::read_list(reply).map(|release| HelmRecords { release, ..HelmRecords::default() })),
    };
    match records {
        Ok(records) => {
            (state.release, state.unusable_record) = (records.release, records.unusable.into_iter().next());
            state.lost_release(&input.release.target)
        }
        Err(error) => Some(FailedRead::from_error(read, error)),
    }
}

fn first_calls(context: &Context, input: &DoctorInput<'_>, query: &StateQuery<'_>) -> Vec<CommandSpec> {
    let DoctorInput { release, secrets } = *input;
    let Release { profile, target, names } = release;
    let script = |pod: &String| doctor_script(pod, names, &profile.credentials.username, secrets);
    let probe = |pod: &String| kubectl::exec_script(target, pod, &names.container, script(pod));
    let helm = records_call(context, input).unwrap_or_else(|| helm::list(target));
    let reads = [helm, query.outage_query(), kubectl::logs(target, Some(LOG_LINES))];
    reads.into_iter().chain(names.pods.iter().map(probe)).collect()
}

/// Returns the pods that are not ready. Their logs are read completely.
fn unready(state: &ClusterState) -> Vec<&Pod> {
    state.pods.iter().filter(|pod| pod.state != PodState::Ready).collect()
}

/// Reads what is only needed if pods are not ready: logs of earlier containers, pods at the start gate, and events.
fn fetch_unready_details(
    context: &Context,
    input: &DoctorInput<'_>,
    state: &mut ClusterState,
    outputs: &mut PodOutput,
) -> Result<()> {
    let pods = all_pods(&input.release.names, state);
    let held: Vec<usize> = (0..pods.len()).filter(|&n| pods[n].state == PodState::HeldBack).collect();
    let unready = state.stateful_set.is_some() && pods.iter().any(|pod| pod.state != PodState::Ready);
    // An earlier container only matters if its pod is not ready now. For a healthy pod, the call would be wasted.
    // A running container may have restarted since its pod was read.
    let needs_previous = pods.iter().any(|pod| pod.state != PodState::Ready && (pod.restarts > 0 || pod.is_running()));
    let mut calls: Vec<CommandSpec> =
        held.iter().map(|&n| probe_held_back_pod(&input.release.target, &input.release.names, &pods[n].name)).collect();
    calls.extend(needs_previous.then(|| kubectl::previous_logs(&input.release.target, Some(LOG_LINES))));
    calls.extend((unready || needs_previous).then(|| kubectl::list_all(&input.release.target, "events")));
    let replies =
        context.tools.run_all(&calls, &SecretStore::default()).into_iter().collect::<Result<Vec<CommandOutput>>>()?;
    let mut replies = replies.iter();
    for n in held {
        outputs.probes[n] = replies.next().map(|reply| ProbeOutput::new(&pods[n], reply));
    }
    if let Some(logs) = needs_previous.then(|| replies.next()).flatten() {
        outputs.logs[1] = logs.stdout.to_string();
    }
    for events in replies {
        match objects::read_all(events) {
            Ok(parsed) if kubectl::is_whole_list(events) => state.events = parsed,
            _ => outputs.failed.push(FailedRead::from_reply("kubectl get events", events)),
        }
    }
    Ok(())
}
