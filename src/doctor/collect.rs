//! Reads Helm, the Kubernetes objects, the logs and every broker in parallel, for `mqctl doctor`.

use anyhow::Result;

use super::probe_script::script_of_doctor;
use super::read_nodes::{LINES, PodOutput, ProbeOutput, all_pods, probe_held_back_pod};
use super::snapshot::{Snapshot, SnapshotInput};
use super::{long_log, unread};
use crate::cluster::helm_records::{self, HelmRecords};
use crate::cluster::observe::StateQuery;
use crate::cluster::{ClusterState, Pod, PodState};
use crate::context::Context;
use crate::profile::Release;
use crate::tools::kubectl::objects;
use crate::tools::process::{CommandOutput, CommandSpec};
use crate::tools::rabbitmq::character_codes;
use crate::tools::secret::{SecretKind, SecretStore};
use crate::tools::timestamp::Timestamp;
use crate::tools::verdict::FailedRead;
use crate::tools::{helm, kubectl};

/// The release to diagnose, and the secrets that its brokers are compared with.
pub(crate) struct DoctorInput<'a> {
    pub(crate) release: &'a Release,
    /// The secrets from the profile's sources; without a secrets file, those of the Secret in the cluster.
    pub(crate) vault: &'a SecretStore,
}

/// Reads the release once. Starts three child processes and one for each pod, all in parallel, because the names of the
/// pods are known beforehand. Starts more only if a pod is not ready, if the StatefulSet is scaled to zero, or if the
/// Helm record names an API that not every cluster serves.
///
/// # Errors
/// The cluster is unreachable, the permission to read it is missing, or the user presses Ctrl-C.
pub(crate) fn examine(context: &Context, patient: &DoctorInput<'_>) -> Result<Snapshot> {
    let DoctorInput { release, .. } = *patient;
    let Release { target, names, .. } = release;
    let question = StateQuery::new(release, &[]);
    let calls = first_calls(context, patient, &question);
    let replies = context.tools.run_all(&calls, patient.vault).into_iter().collect::<Result<Vec<CommandOutput>>>()?;
    context.stop_if_interrupted()?;
    let [helm, get, logs, probes @ ..] = &replies[..] else { anyhow::bail!("an answer is missing") };
    let (mut observed, mut failed) = question.read_objects(get, probes)?;
    failed.extend(look_at_release(context, patient, helm, &mut observed));
    let pods = all_pods(names, &observed);
    failed.extend(unread::of_logs(logs, &observed.pods, &names.container));
    let mut heard = PodOutput {
        logs: [logs.stdout.to_string(), String::new()],
        probes: pods.iter().zip(probes).map(|(pod, reply)| Some(ProbeOutput::new(pod, reply))).collect(),
        failed,
    };
    let mut objects = kubectl::items(get);
    look_closer(context, patient, &mut observed, &mut heard)?;
    if observed.stateful_set.as_ref().is_some_and(|set| set.replicas == 0) {
        // This copy shows who scaled the StatefulSet. It is first, because the rules use the first object of a name.
        let set = context.tools.run(&kubectl::get_with_managers(target), &SecretStore::default())?;
        objects.splice(0..0, kubectl::items(&set));
    }
    let masked = |text: &str| {
        let secrets = [Some(patient.vault), observed.secret.as_ref()].into_iter().flatten();
        secrets.fold(text.to_owned(), |text, vault| vault.redact(&text))
    };
    long_log::read_on(context, target, &unready(&observed), &masked, &mut heard.logs)?;
    heard.logs = heard.logs.each_ref().map(|log| masked(&character_codes::as_text(log)));
    let material = SnapshotInput { observed, objects, heard, now: Timestamp(context.now().as_second()) };
    Ok(Snapshot { target: target.clone(), ..Snapshot::of(material, &patient.release.profile, names, patient.vault) })
}

/// Returns the call that reads the Helm records of an external chart. They contain what `helm list` prints, and also
/// show whether Helm can use them. Returns `None` for the built-in chart, and if Helm does not store its records in
/// Secrets: then the doctor calls `helm list`.
fn records_of(context: &Context, patient: &DoctorInput<'_>) -> Option<CommandSpec> {
    let elsewhere =
        context.variable("HELM_DRIVER").is_some_and(|driver| !matches!(driver.as_str(), "secret" | "secrets"));
    helm_records::call(patient.release).filter(|_| !elsewhere)
}

/// Adds the Helm release to `observed`, or returns why it could not be read.
fn look_at_release(
    context: &Context,
    patient: &DoctorInput<'_>,
    reply: &CommandOutput,
    observed: &mut ClusterState,
) -> Option<FailedRead> {
    const RECORDS: &str = "kubectl get secrets";
    let (read, records) = match records_of(context, patient) {
        Some(_) if !kubectl::is_whole_list(reply) => return Some(FailedRead::from_reply(RECORDS, reply)),
        Some(_) => (RECORDS, helm_records::read(&context.tools, &patient.release.target, reply)),
        None => ("helm list", helm::read_list(reply).map(|release| HelmRecords { release, ..HelmRecords::default() })),
    };
    match records {
        Ok(records) => {
            (observed.release, observed.unusable_record) = (records.release, records.unusable.into_iter().next());
            observed.lost_release(&patient.release.target)
        }
        Err(error) => Some(FailedRead::from_error(read, error)),
    }
}

fn first_calls(context: &Context, patient: &DoctorInput<'_>, question: &StateQuery<'_>) -> Vec<CommandSpec> {
    let DoctorInput { release, vault } = *patient;
    let Release { profile, target, names } = release;
    let with_login = vault.get(SecretKind::Password).is_some();
    let script = |pod: &String| script_of_doctor(pod, names, &profile.credentials.username, with_login);
    let probe = |pod: &String| kubectl::exec_script(target, pod, &names.container, script(pod));
    let helm = records_of(context, patient).unwrap_or_else(|| helm::list(target));
    let looks = [helm, question.outage_query(), kubectl::logs(target, Some(LINES))];
    looks.into_iter().chain(names.pods.iter().map(probe)).collect()
}

/// Returns the pods that are not ready. Their logs are read completely.
fn unready(observed: &ClusterState) -> Vec<&Pod> {
    observed.pods.iter().filter(|pod| pod.state != PodState::Ready).collect()
}

/// Reads what is only needed if pods are not ready: logs of earlier containers, pods at the start gate, and events.
fn look_closer(
    context: &Context,
    patient: &DoctorInput<'_>,
    observed: &mut ClusterState,
    heard: &mut PodOutput,
) -> Result<()> {
    let pods = all_pods(&patient.release.names, observed);
    let held: Vec<usize> = (0..pods.len()).filter(|&n| pods[n].state == PodState::HeldBack).collect();
    let unready = observed.stateful_set.is_some() && pods.iter().any(|pod| pod.state != PodState::Ready);
    // An earlier container only matters if its pod is not ready now. For a healthy pod, the call would be wasted.
    let again = pods.iter().any(|pod| pod.restarts > 0 && pod.state != PodState::Ready);
    let mut calls: Vec<CommandSpec> = held
        .iter()
        .map(|&n| probe_held_back_pod(&patient.release.target, &patient.release.names, &pods[n].name))
        .collect();
    calls.extend(again.then(|| kubectl::previous_logs(&patient.release.target, Some(LINES))));
    calls.extend((unready || again).then(|| kubectl::list_all(&patient.release.target, "events")));
    let replies =
        context.tools.run_all(&calls, &SecretStore::default()).into_iter().collect::<Result<Vec<CommandOutput>>>()?;
    let mut replies = replies.iter();
    for n in held {
        heard.probes[n] = replies.next().map(|reply| ProbeOutput::new(&pods[n], reply));
    }
    if let Some(logs) = again.then(|| replies.next()).flatten() {
        heard.logs[1] = logs.stdout.to_string();
    }
    for events in replies {
        match objects::read_all(events) {
            Ok(parsed) if kubectl::is_whole_list(events) => observed.events = parsed,
            _ => heard.failed.push(FailedRead::from_reply("kubectl get events", events)),
        }
    }
    Ok(())
}
