//! Queries Helm, Kubernetes, the logs and every broker in parallel for `mqctl doctor`.
//!
//! A bundle records everything that goes through `context.tools` here.

use std::sync::LazyLock;

use anyhow::Result;

use crate::context::Context;
use crate::definitions::DefinitionsFile;
use crate::diagnosis::catalog::MESSAGES;
use crate::diagnosis::doctor::rules::{self, missing_objects};
use crate::diagnosis::doctor::snapshot::{Snapshot, SnapshotInput};
use crate::diagnosis::health::silent_nodes;
use crate::diagnosis::outage::evidence::probe_script::doctor_script;
use crate::diagnosis::outage::evidence::read_brokers::{
    PodOutput, ProbeOutput, all_pods, probe_held_back_pod,
};
use crate::diagnosis::symptoms;
use crate::error::{ErrorKind, kind_of};
use crate::helm;
use crate::kube::kubectl;
use crate::kube::objects::manifest::{Manifest, Unreadable};
use crate::kube::objects::pod::{Pod, PodSpec};
use crate::kube::objects::{self, Kind};
use crate::kube::read::Objects;
use crate::kube::target::Target;
use crate::live::applications::{PodScan, Wanted};
use crate::live::boot_definitions::BootDefinitions;
use crate::live::client_path::ClientPath;
use crate::live::credentials::old_passwords::{Holder, PasswordChange, find_holders};
use crate::live::failed_read::{FailedRead, Read};
use crate::live::logs::LogReader;
use crate::live::nodes;
use crate::live::observe::events::EventScope;
use crate::live::observe::readable::{Observation, Replies};
use crate::live::observe::{StateQuery, fetch_volume_nodes, storage_classes};
use crate::live::preview::render::render_chart;
use crate::live::redactor::Redactor;
use crate::live::references::{self, MissingReference, Planned};
use crate::live::state::{BrokerPod, ClusterState, PodState};
use crate::live::stored_revision;
use crate::profile::Release;
use crate::rabbitmq::BrokerStatus;
use crate::rabbitmq::log::Logs;
use crate::system::parallel;
use crate::system::process::CommandOutput;
use crate::system::secret::SecretStore;
use crate::system::timestamp::Timestamp;
use user_logins::Logins;

mod history;
mod user_logins;

/// The release to diagnose, and the secrets to check its brokers against.
pub(crate) struct DoctorInput<'a> {
    pub(crate) release: &'a Release,
    /// The secrets from the profile's sources, or from the cluster's Secret if there's no secrets
    /// file.
    pub(crate) secrets: &'a SecretStore,
}

/// Takes a snapshot of the release. Pod names are known up front, so it reads the objects and every
/// broker in parallel, and then the logs and the pods' nodes. It makes further calls only if a
/// broker or a client is failing, or the Helm record uses an API that some clusters don't serve.
///
/// # Errors
/// Fails if the cluster is unreachable, read access is denied, or the user presses Ctrl-C.
pub(crate) fn examine(context: &Context, input: &DoctorInput<'_>) -> Result<Snapshot> {
    let DoctorInput { release, secrets } = *input;
    let Release { target, names, .. } = release;

    let query = StateQuery::new(release, &[]);
    let FirstReplies { cluster, probes, mut redactor, mut client_path, scan } =
        run_first_calls(context, input, &query)?;
    context.stop_if_interrupted()?;

    let Observation { mut state, objects, records, mut failed } = query.parse(context, &cluster)?;
    if let Some(release) = &state.with_real_names(release) {
        return examine(context, &DoctorInput { release, secrets });
    }

    let release = &state.with_installed_version(release);
    failed.extend(records.chart.as_ref().and_then(|chart| chart.unread_services.clone()));
    silent_nodes::mark(&mut state.pods, &names.pods, &probes);

    let pods = all_pods(names, &state);
    redactor.add_credentials(state.secret.as_ref());
    let (logs, unread_log) = fetch_logs(context, target, &pods, &probes, &redactor);
    failed.extend(unread_log);

    let probes = pods.iter().zip(&probes).map(|(pod, reply)| Some(ProbeOutput::new(pod, reply)));
    let mut outputs = PodOutput { logs, probes: probes.collect(), failed };
    fetch_unready_details(context, release, &mut state, &mut outputs)?;
    fetch_volume_nodes(&context.tools, release, &mut state);

    symptoms::redact_messages(&mut state.pods, state.events.as_mut_slice(), |text| {
        redactor.redact(text)
    });

    let now = Timestamp(context.now().as_second());
    let answers = SnapshotInput { state, objects, outputs, now };
    let mut snapshot = Snapshot::new(answers, release, secrets);
    snapshot.records = records;
    snapshot.applications.traffic.redact(|user| redactor.redact(user));

    let mut seen = Wanted::clients(&snapshot.applications.traffic);
    for broker in &snapshot.brokers {
        seen.add_mentioned(&broker.untrusted_logs.current);
    }
    snapshot.applications.addresses = client_path.add_pods(context, scan, &seen);
    snapshot.add_failed_reads(&redactor.failed_reads());
    snapshot.add_failed_reads(&client_path.failed);
    snapshot.client_path = client_path;

    let (boot_definitions, failed) = fetch_boot_definitions(context, &snapshot);
    snapshot.boot_definitions = boot_definitions;
    snapshot.add_failed_reads(&failed);

    let fetch = || nodes::fetch_evictions(&context.tools, target, &snapshot.cluster.pods);
    snapshot.evictions = context.tools.local.unrecorded(fetch);
    if !missing_objects::waiting_brokers(&snapshot).is_empty() {
        // The calls return the contents of Secrets, which must stay out of a bundle.
        let fetch = || fetch_missing_references(context, release, &snapshot.cluster);
        match context.tools.local.unrecorded(fetch) {
            Ok(missing) => snapshot.missing_references = missing,
            Err(unreadable) => add_unreadable(&mut snapshot, "helm template", unreadable),
        }
    }
    let is_unmanaged = release.profile.unmanaged().is_some();
    if is_unmanaged && snapshot.cluster.claims.iter().any(|claim| claim.status.phase == "Pending") {
        let fetch = || storage_classes(&context.tools, target);
        snapshot.cluster.storage_classes = context.tools.local.unrecorded(fetch);
    }
    if !release.profile.users.is_empty() {
        let fetch = || user_logins::test(&context.tools, release, &snapshot.cluster);
        match context.tools.local.unrecorded(fetch) {
            Ok(Logins { refused, marked }) => {
                snapshot.refused_users = refused;
                snapshot.marked_users.extend(marked);
            }
            Err(error)
                if matches!(kind_of(&error), ErrorKind::TimedOut | ErrorKind::Unreachable) =>
            {
                let read = Read::Other("the login test for `users`".to_owned());
                snapshot.add_failed_reads(&[FailedRead::from_error(read, error)]);
            }
            // A user who can't read the Secrets should still get all other findings.
            Err(_) => {}
        }
    }

    snapshot.misread_definitions = DefinitionsFile::misread_in(&release.profile);
    snapshot.password_changes = PasswordChange::all(release, &snapshot.cluster);
    let fetch = || fetch_old_passwords(context, release, &snapshot);
    for holder in context.tools.local.unrecorded(fetch) {
        match holder.unlisted.as_ref().map(|reason| FailedRead::of_optional("pods", reason)) {
            Some(failed) => snapshot.add_failed_reads(failed.as_slice()),
            None => snapshot.old_passwords.push(holder),
        }
    }

    investigate_trouble(context, &mut redactor, &mut snapshot);

    // This comes last, because the fixes depend on everything else.
    for revision in rules::proposed_rollbacks(&snapshot) {
        let check = || stored_revision::check_rollback(&context.tools, target, revision.into());
        snapshot.rollback_reviews.insert(revision, context.tools.local.unrecorded(check));
    }
    Ok(snapshot)
}

/// Makes no call once every broker has restarted since a change, unless that user is refused.
fn fetch_old_passwords(context: &Context, release: &Release, snapshot: &Snapshot) -> Vec<Holder> {
    let clients = &snapshot.applications.traffic.clients;
    let mut changes = snapshot.password_changes.clone();
    changes.retain(|change| {
        let is_refused =
            clients.iter().any(|(id, it)| id.user == change.user && it.refused_logins > 0);
        is_refused || change.is_since_boot(release, &snapshot.cluster)
    });
    find_holders(context, &release.target, &snapshot.applications.brokers, &changes, |_| true)
}

/// Reads the remaining symptoms and the last change. This makes no calls while clients are served.
fn investigate_trouble(context: &Context, redactor: &mut Redactor, snapshot: &mut Snapshot) {
    // A release that is stopped on purpose has problems too, but no broker to be in trouble.
    let is_impaired = !snapshot.problems.is_empty() && snapshot.running().next().is_some();
    let has_broker_in_trouble = snapshot.in_trouble().next().is_some();
    if !is_impaired && !has_broker_in_trouble && !rules::is_anything_failing(snapshot) {
        return;
    }

    let (last_change, unreadable) = history::last_change(&context.tools, snapshot, redactor);
    snapshot.last_change = last_change;
    if let Some(unreadable) = unreadable {
        add_unreadable(snapshot, "helm get manifest", unreadable);
    }
    if has_broker_in_trouble {
        snapshot.manual_edits = history::manual_edits(&context.tools, snapshot, redactor);
    }

    for index in 0..snapshot.brokers.len() {
        let broker = &snapshot.brokers[index];
        if broker.is_in_trouble(snapshot) {
            let details = snapshot.observed(broker).fetch_details(&context.tools, redactor);
            snapshot.add_failed_reads(&details.failed);
            snapshot.brokers[index].details = details;
        }
    }

    // A pod may still be using the secrets of an earlier revision.
    snapshot.redact(|text| redactor.redact(text));
}

fn add_unreadable(snapshot: &mut Snapshot, command: &str, unreadable: Unreadable) {
    let read = Read::Other(command.to_owned());
    snapshot.add_failed_reads(&[FailedRead::from_failure(read, unreadable.into())]);
}

fn fetch_boot_definitions(
    context: &Context,
    snapshot: &Snapshot,
) -> (Vec<BootDefinitions>, Vec<FailedRead>) {
    let has_refusals =
        snapshot.applications.traffic.clients.values().any(|it| it.refused_logins > 0);
    let may_be_cause = |status: &BrokerStatus| {
        let has_closed_vhost =
            status.serving.as_ref().is_some_and(|it| !it.closed_vhosts.is_empty());
        status.login == Some(false)
            || has_closed_vhost
            || has_refusals
            || snapshot.open_users().is_some_and(|(_, users)| !users.is_empty())
    };

    for (broker, status) in snapshot.in_service() {
        if status.accounts.as_ref().is_some_and(|it| it.imports_definitions) && may_be_cause(status)
        {
            return BootDefinitions::fetch(
                &context.tools,
                &snapshot.target,
                &broker.pod.object.spec,
            );
        }
    }
    (Vec::new(), Vec::new())
}

/// Runs the same check as an upgrade, so that we never recommend an upgrade that would be refused.
/// If the check fails, Kubernetes' own messages still identify the first missing object.
fn fetch_missing_references(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Result<Vec<MissingReference>, Unreadable> {
    let manifest = render_profile(context, release, state).transpose()?.unwrap_or_default();
    let rendered = references::rendered_set(release, manifest.objects());
    let Some(set) = rendered.as_ref().or(state.stateful_set_spec()) else { return Ok(Vec::new()) };

    let planned = Planned::by_deploy(release, manifest.objects(), &[]);
    let report = references::check(&context.tools, &release.target, set, &planned);
    Ok(report.map(|report| report.missing).unwrap_or_default())
}

fn render_profile(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Option<Result<Manifest, Unreadable>> {
    if release.profile.discovered.is_some() {
        return None;
    }
    let reply = render_chart(&context.tools, &context.cache().ok()?, release, state).ok()?;
    reply.success().then(|| Manifest::parse(helm::printed(&reply)))
}

struct FirstReplies {
    cluster: Replies,
    /// One per pod.
    probes: Vec<CommandOutput>,
    redactor: Redactor,
    client_path: ClientPath,
    scan: PodScan,
}

/// Abandons calls that hang on an unresponsive node.
fn run_first_calls(
    context: &Context,
    input: &DoctorInput<'_>,
    query: &StateQuery<'_>,
) -> Result<FirstReplies> {
    let DoctorInput { release, secrets } = *input;
    let Release { profile, target, names } = release;

    let probe = |pod: &String| {
        let script = doctor_script(pod, names, &profile.credentials.username, secrets);
        kubectl::exec_script(target, pod, &names.container, script)
    };
    let calls: Vec<_> = names.pods.iter().map(probe).collect();

    let mut give_up =
        |so_far: &[CommandOutput]| silent_nodes::find(&context.tools, target, &names.pods, so_far);
    let grace_period = silent_nodes::GRACE_PERIOD;

    // The brokers take the longest to respond, which leaves time for everything else.
    let read_release = || {
        let cluster = query.read(context);
        let redactor =
            Redactor::fetch(&context.tools, target, &pod_specs(&cluster.objects), [secrets]);
        LazyLock::force(&MESSAGES);
        (cluster, redactor)
    };
    let read_cluster = || parallel::both(read_release, || ClientPath::fetch(context, target));
    let (((cluster, redactor), (client_path, scan)), replies) =
        parallel::both(read_cluster, || {
            context.tools.run_all_watching(&calls, secrets, grace_period, &mut give_up)
        });

    let probes = replies.into_iter().collect::<Result<Vec<_>>>()?;
    Ok(FirstReplies { cluster, probes, redactor, client_path, scan })
}

fn pod_specs(objects: &Objects) -> Vec<PodSpec> {
    let found = objects.clone().visible();
    let pods = found.iter().filter(|object| Kind::of(object) == Some(Kind::Pod));
    pods.filter_map(|pod| Some(objects::read::<Pod>(pod).ok()?.spec)).collect()
}

/// Returns the masked logs in pod order, and the first failure.
fn fetch_logs(
    context: &Context,
    target: &Target,
    pods: &[BrokerPod],
    probes: &[CommandOutput],
    redactor: &Redactor,
) -> (Vec<Logs>, Option<FailedRead>) {
    // If no node responded, none counts as lost, but asking for their logs would hang all the same.
    let mut pods = pods.to_vec();
    let mut skipped = None;
    for (pod, reply) in pods.iter_mut().zip(probes) {
        if pod.state != PodState::NodeLost && silent_nodes::is_silent(reply) {
            pod.state = PodState::NodeLost;
            skipped = Some(FailedRead::from_reply(Read::Logs, reply));
        }
    }

    // Previous containers only matter while a broker is failing.
    let now = Timestamp(context.now().as_second());
    let is_failing = pods.iter().any(|pod| pod.may_be_failing(now));
    let reader = LogReader::new(&context.tools, target).with_previous(is_failing);

    let (logs, failed) = reader.read_for_diagnosis(&pods, redactor);
    let masked = logs.iter().map(|logs| logs.map(|log| redactor.redact(log)));
    (masked.collect(), failed.or(skipped))
}

/// Reads what's only needed when pods aren't ready: pods at the start gate, and events.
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

    let now = Timestamp(context.now().as_second());
    let is_failing =
        pods.iter().any(|pod| pod.may_be_failing(now) && (pod.restarts > 0 || pod.is_running()));

    // Once a broker is ready again, only an event can tell whether a probe restarted it.
    let has_just_restarted = pods.iter().any(|pod| pod.has_restarted_since(now.plus(-3600)));
    let is_silent = pods.iter().zip(&outputs.probes).any(|(pod, output)| {
        let failed = output.as_ref().and_then(|output| output.failed_read(pod, true));
        failed.is_some_and(|failed| failed.missing_permission().is_none())
    });
    let is_installed = state.stateful_set.is_some() || state.rabbitmq_cluster.is_some();
    let needs_events = is_failing
        || (is_installed && !pods.iter().all(BrokerPod::gets_traffic))
        || has_just_restarted
        || is_silent;

    let mut calls = Vec::new();
    for (_, pod) in &held_back {
        calls.push(probe_held_back_pod(target, names, &pod.name));
    }

    let mut replies = context.tools.run_all(&calls).into_iter();
    for (index, pod) in held_back {
        outputs.probes[index] =
            replies.next().transpose()?.map(|reply| ProbeOutput::new(pod, &reply));
    }
    if needs_events {
        outputs.failed.extend(state.fetch_events(&context.tools, target, EventScope::WithNodes));
    }
    Ok(())
}
