//! Queries Helm, Kubernetes, the logs and every broker in parallel for `mqctl doctor`.
//!
//! A bundle records everything that goes through `context.tools` here. Any other value that depends
//! on this machine or the current time must go through `remember`.

use anyhow::Result;
use serde_json::Value;

use super::evidence::probe_script::doctor_script;
use super::evidence::read_brokers::{
    PodOutput, ProbeOutput, all_pods, probe_held_back_pod, run_in_parallel,
};
use super::evidence::{long_log, unread};
use super::health::silent_nodes;
use super::rules::{logged, missing_objects};
use super::snapshot::{Snapshot, SnapshotInput};
use super::user_logins;
use crate::context::Context;
use crate::helm;
use crate::kube::kubectl;
use crate::kube::objects::{self, Event};
use crate::kube::target::Target;
use crate::live::applications::Addresses;
use crate::live::failed_read::{FailedRead, Read};
use crate::live::observe::{StateQuery, fetch_volume_nodes};
use crate::live::preview::render::render_chart;
use crate::live::references::{self, MissingReference, Planned};
use crate::live::state::helm_records::{self, HelmRecords};
use crate::live::state::{BrokerPod, ClusterState, Existence, PodState};
use crate::live::{journal, nodes};
use crate::profile::Release;
use crate::rabbitmq::log::trusted::{self, LOG_LINES};
use crate::system::process::{Batch, CommandOutput, CommandSpec};
use crate::system::secret::SecretStore;
use crate::system::timestamp::Timestamp;
use crate::system::{character_codes, yaml};

/// The release to diagnose, and the secrets to check its brokers against.
pub(crate) struct DoctorInput<'a> {
    pub(crate) release: &'a Release,
    /// The secrets from the profile's sources, or from the cluster's Secret if there's no secrets
    /// file.
    pub(crate) secrets: &'a SecretStore,
}

/// Takes a snapshot of the release. Pod names are known up front, so it runs three child processes
/// plus one per pod in parallel, and then reads the pods' nodes. It makes further calls only if the
/// brokers have clients, a pod isn't ready, the StatefulSet is scaled to zero, or the Helm record
/// uses an API that some clusters don't serve.
///
/// # Errors
/// Fails if the cluster is unreachable, read access is denied, or the user presses Ctrl-C.
pub(crate) fn examine(context: &Context, input: &DoctorInput<'_>) -> Result<Snapshot> {
    let DoctorInput { release, secrets } = *input;
    let Release { target, names, .. } = release;

    let query = StateQuery::new(release, &[]);
    let FirstReplies { helm, objects: get, logs, probes } =
        &run_first_calls(context, input, &query)?;
    context.stop_if_interrupted()?;

    let (mut state, mut failed) = query.read_objects(get, probes)?;
    journal::verify(&context.tools, release, &mut state)?;
    if let Some(release) = &state.with_real_names(release) {
        return examine(context, &DoctorInput { release, secrets });
    }

    state.expire_stale_lease(context.now());
    if let Some(lease) = &mut state.lease {
        lease.is_expired = context.tools.remember("leaseIsExpired", lease.is_expired);
    }
    failed.extend(read_helm_release(context, release, helm, &mut state));
    silent_nodes::mark(&mut state.pods, &names.pods, probes);
    let logs = if state.lost_pods().is_empty() {
        logs
    } else {
        let of_others = kubectl::logs(&state.reachable(target), Some(LOG_LINES));
        &context.tools.run(&of_others)?
    };
    failed.extend(unread::logs_failure(logs, &state.pods, &names.container));

    let pods = all_pods(names, &state);
    let probes = pods.iter().zip(probes).map(|(pod, reply)| Some(ProbeOutput::new(pod, reply)));
    let mut outputs = PodOutput {
        logs: [logs.stdout.to_string(), String::new()],
        probes: probes.collect(),
        failed,
    };
    fetch_unready_details(context, release, &mut state, &mut outputs)?;
    fetch_volume_nodes(&context.tools, release, &mut state)?;

    let mut objects = kubectl::items(get);
    if state.stateful_set.as_ref().is_some_and(|set| set.replicas == 0) {
        // This copy shows who scaled the StatefulSet. It goes first because the rules use the first
        // object with a given name.
        let reply = context.tools.run(&kubectl::get_with_managers(target))?;
        objects.splice(0..0, kubectl::items(&reply));
    }

    long_log::complete(context, target, &state, secrets, &mut outputs.logs)?;
    for logs in &mut outputs.logs {
        // Decoding joins lines, after which the line count no longer reveals a truncated log.
        let whole_events = without_cut_events(logs, &pods, &names.container);
        *logs = state.redact(secrets, &character_codes::long_log_as_text(&whole_events));
    }

    let now = context.tools.remember("time", Timestamp(context.now().as_second()));
    let answers = SnapshotInput { state, objects, outputs, now };
    let mut snapshot = Snapshot::new(answers, release, secrets);
    snapshot.applications.addresses = fetch_addresses(context, &snapshot);
    let fetch = || nodes::fetch_evictions(&context.tools, target, &snapshot.cluster.pods);
    snapshot.evictions = context.tools.remember_only("evictions", fetch);
    if !missing_objects::waiting_brokers(&snapshot).is_empty() {
        // The calls return the contents of Secrets, which must stay out of a bundle.
        let fetch = || fetch_missing_references(context, release, &snapshot.cluster);
        snapshot.missing_references = context.tools.remember_only("missingReferences", fetch);
    }
    let is_unmanaged = release.profile.unmanaged().is_some();
    if is_unmanaged && snapshot.cluster.claims.iter().any(|claim| claim.status.phase == "Pending") {
        let fetch = || fetch_storage_classes(context, target);
        snapshot.storage_classes = context.tools.remember_only("storageClasses", fetch);
    }
    if !release.profile.users.is_empty() {
        // A user who can't read the Secrets should still get all other findings.
        let fetch = || {
            user_logins::find_refused(&context.tools, release, &snapshot.cluster)
                .unwrap_or_default()
        };
        snapshot.refused_users = context.tools.remember_only("refusedUsers", fetch);
    }
    Ok(snapshot)
}

/// Returns an empty list if the user isn't allowed to read them.
fn fetch_storage_classes(context: &Context, target: &Target) -> Vec<String> {
    let reply = context.tools.run(&kubectl::list_all(target, "storageclasses"));
    let mut classes = reply.map(|reply| kubectl::items(&reply)).unwrap_or_default();
    classes.sort_by_key(|class| {
        objects::annotation(class, "storageclass.kubernetes.io/is-default-class") != Some("true")
    });
    classes.iter().map(|class| objects::name(class).to_owned()).collect()
}

/// Runs the same check as an upgrade, so that we never recommend an upgrade that would be refused.
/// If the check fails, Kubernetes' own messages still identify the first missing object.
fn fetch_missing_references(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Vec<MissingReference> {
    let objects = render_profile(context, release, state).unwrap_or_default();
    let rendered = references::rendered_set(release, &objects);
    let Some(set) = rendered.as_ref().or(state.stateful_set_spec()) else { return Vec::new() };

    let planned = Planned::by_deploy(release, &objects, &[]);
    let report = references::check(&context.tools, &release.target, set, &planned);
    report.map(|report| report.missing).unwrap_or_default()
}

fn render_profile(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Option<Vec<Value>> {
    if release.profile.discovered.is_some() {
        return None;
    }
    let reply = render_chart(&context.tools, &context.cache().ok()?, release, state).ok()?;
    reply.success().then(|| yaml::parse_documents(&reply.stdout))
}

/// Looks up the client pods. Unrelated pods are kept out of the bundle.
fn fetch_addresses(context: &Context, snapshot: &Snapshot) -> Addresses {
    let clients = snapshot.applications.traffic.clients.keys();
    let mut addresses: Vec<String> = clients.map(|client| client.address.clone()).collect();
    for broker in snapshot.running() {
        let refusals = logged::refusals(&broker.untrusted_logs[0], snapshot.now);
        addresses.extend(refusals.map(|(address, _)| address));
    }
    if addresses.is_empty() {
        return Addresses::default();
    }

    let fetch = || Addresses::fetch(context, &snapshot.target).only(&addresses);
    context.tools.remember_only("addresses", fetch)
}

struct FirstReplies {
    helm: CommandOutput,
    objects: CommandOutput,
    /// One call reads the logs of all pods.
    logs: CommandOutput,
    /// One per pod.
    probes: Vec<CommandOutput>,
}

/// Abandons calls that hang on an unresponsive node.
fn run_first_calls(
    context: &Context,
    input: &DoctorInput<'_>,
    query: &StateQuery<'_>,
) -> Result<FirstReplies> {
    let DoctorInput { release, secrets } = *input;
    let Release { profile, target, names } = release;

    let mut batch = Batch::default();
    let helm = batch.add(records_call(context, release).unwrap_or_else(|| helm::list(target)));
    let objects = batch.add(query.get());
    let logs = batch.add(kubectl::logs(target, Some(LOG_LINES)));
    let probes = batch.add_all(names.pods.iter().map(|pod| {
        let script = doctor_script(pod, names, &profile.credentials.username, secrets);
        kubectl::exec_script(target, pod, &names.container, script)
    }));

    let mut give_up = |so_far: &[CommandOutput]| {
        let silent =
            silent_nodes::find(&context.tools, target, &names.pods, &so_far[probes.clone()]);
        silent.into_iter().flat_map(|pod| [logs, probes.start + pod]).collect()
    };
    let grace_period = silent_nodes::GRACE_PERIOD;
    let replies = context.tools.run_all_watching(&batch.calls, secrets, grace_period, &mut give_up);

    let replies = replies.into_iter().collect::<Result<Vec<_>>>()?;
    Ok(FirstReplies {
        helm: replies[helm].clone(),
        objects: replies[objects].clone(),
        logs: replies[logs].clone(),
        probes: replies[probes].to_vec(),
    })
}

/// Returns the call that reads an external chart's Helm records, which contain everything `helm
/// list` prints and also show whether Helm can use them. Returns `None` for the built-in chart or
/// if Helm doesn't store its records in Secrets, in which case `doctor` uses `helm list`.
fn records_call(context: &Context, release: &Release) -> Option<CommandSpec> {
    let call = helm_records::call(release)?;

    let has_other_driver = context
        .variable("HELM_DRIVER")
        .is_some_and(|driver| !matches!(driver.as_str(), "secret" | "secrets"));
    if context.tools.remember("hasOtherHelmDriver", has_other_driver) {
        return None;
    }
    Some(call)
}

/// Adds the Helm release to `state`, or returns why it could not be read.
fn read_helm_release(
    context: &Context,
    release: &Release,
    reply: &CommandOutput,
    state: &mut ClusterState,
) -> Option<FailedRead> {
    let (read, records) = if records_call(context, release).is_none() {
        let listed = helm::read_list(reply);
        (Read::HelmList, listed.map(|release| HelmRecords { release, ..HelmRecords::default() }))
    } else if kubectl::is_complete_list(reply) {
        (Read::HelmRecords, helm_records::read(&context.tools, &release.target, reply))
    } else {
        return Some(FailedRead::from_reply(Read::HelmRecords, reply));
    };

    match records {
        Ok(records) => {
            state.release = Existence::read(records.release);
            state.unusable_record = records.unusable.into_iter().next();
            if release.profile.discovered.is_some() {
                // The records in a bundle don't include the chart's default values.
                state.chart_source = context.tools.remember("chartSource", records.chart);
            }
            state.lost_release(&release.target)
        }
        Err(error) => Some(FailedRead::from_error(read, error)),
    }
}

/// Reads what's only needed when pods aren't ready: previous container logs, pods at the start
/// gate, and events.
fn fetch_unready_details(
    context: &Context,
    release: &Release,
    state: &mut ClusterState,
    outputs: &mut PodOutput,
) -> Result<()> {
    let Release { target, names, .. } = release;
    let pods = all_pods(names, state);
    let held_back: Vec<(usize, &BrokerPod)> =
        pods.iter().enumerate().filter(|(_, pod)| pod.state == PodState::HeldBack).collect();
    let unready: Vec<&BrokerPod> = pods.iter().filter(|pod| pod.state != PodState::Ready).collect();
    // The previous container only matters if the pod isn't ready, so skip the call for healthy
    // pods. A running container may have restarted since we read its pod.
    let needs_previous_logs = unready.iter().any(|pod| pod.restarts > 0 || pod.is_running());
    // Once a broker is ready again, only an event can tell whether a probe restarted it.
    let an_hour_ago = Timestamp(context.now().as_second() - 3600);
    let has_just_restarted = pods.iter().any(|pod| {
        pod.restarts > 0 && pod.started.as_deref().and_then(Timestamp::read) > Some(an_hour_ago)
    });
    let needs_events = needs_previous_logs
        || (state.stateful_set.is_some() && !unready.is_empty())
        || context.tools.remember("hasJustRestarted", has_just_restarted);

    let mut calls = Vec::new();
    for (_, pod) in &held_back {
        calls.push(probe_held_back_pod(target, names, &pod.name));
    }
    if needs_previous_logs {
        calls.push(kubectl::previous_logs(&state.reachable(target), Some(LOG_LINES)));
    }
    if needs_events {
        calls.push(kubectl::list_all(target, "events"));
        calls.push(kubectl::list_node_events(target));
    }

    let mut replies = run_in_parallel(context, &calls, &SecretStore::default())?.into_iter();
    for (index, pod) in held_back {
        outputs.probes[index] = replies.next().map(|reply| ProbeOutput::new(pod, &reply));
    }
    if needs_previous_logs && let Some(logs) = replies.next() {
        outputs.logs[1] = logs.stdout.to_string();
    }
    if let Some(reply) = replies.next() {
        match objects::read_all(&reply) {
            Ok(events) if kubectl::is_complete_list(&reply) => state.events = events,
            _ => outputs.failed.push(FailedRead::from_reply(Read::Events, &reply)),
        }
    }
    // Many users can only read their own namespace, so a denial doesn't count as a failed read.
    if let Some(reply) = replies.next() {
        let events = objects::read_all::<Event>(&reply).unwrap_or_default();
        state.events.extend(events.into_iter().filter(Event::is_about_node));
    }
    Ok(())
}

fn without_cut_events(logs: &str, pods: &[BrokerPod], container: &str) -> String {
    let mut whole_events = String::new();
    for pod in pods {
        let prefix = long_log::line_prefix(pod, container);
        let lines: Vec<&str> = logs.lines().filter(|line| line.starts_with(&prefix)).collect();
        whole_events += &trusted::without_cut_event(&lines.join("\n"));
        whole_events.push('\n');
    }
    whole_events
}
