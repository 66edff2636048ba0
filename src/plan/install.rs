//! Plans an installation or an upgrade: checks, credentials, Secret, Helm, boot, login. Pure.

use std::path::PathBuf;

use anyhow::Result;
use serde_json::Value;

use super::{
    Action, Condition, ExpectedHealth, Impact, Plan, PlanNotes, Step, default_queue_type, distribution, drift,
    expected_health, expose, notes, object_changes, pending_release, preconditions, protection, reconfigure,
    recreate_statefulset, replaced_secrets, rollout, secret_values, store_credentials, upgrade, upgrade_path, users,
};
use crate::chart::ChartRef;
use crate::cluster::{ClusterState, Pod, PodState, StatefulSet};
use crate::plan::release_change::ReleaseChange;
use crate::profile::exposure::ExposedPort;
use crate::profile::helm::{expected_digest, overrides};
use crate::profile::{Profile, Release, listeners};
use crate::tools::kubectl::annotations::DELETED_BROKERS;
use crate::tools::target::Target;
use crate::tools::units::format_brokers;
use crate::tools::{helm, kubectl};

/// Plans an installation or an upgrade. After an interruption, the next run plans what is left.
///
/// # Errors
/// A check fails: for example, the StorageClass does not exist, the release has another chart, or the external Service
/// has another owner.
pub fn install(change: &ReleaseChange<'_>) -> Result<Plan> {
    preconditions::check_all(change)?;
    if change.awaits_chart() {
        return Ok(before_chart(change));
    }
    let exposing = change.exposing();
    let service = exposing.as_ref().map(expose::apply).transpose()?.flatten();
    let mut steps = change_release(change);
    let by_helm = !steps.is_empty() && !change.opt_ins.without_chart;
    let notes = PlanNotes::new(change, by_helm);
    let outdated_pods = reconfigure::outdated_pods(change, by_helm);
    if !distribution::needs_shutdown(change) {
        steps.extend(withdraw_announcement(&change.release.target, change.state));
    }
    let must_boot = !steps.is_empty()
        || !outdated_pods.is_empty()
        || !change.state.stateful_set.as_ref().is_some_and(StatefulSet::all_ready)
        || !expected_health::is_proven(change)
        || !change.boot_is_noted()
        || change.state.secret_annotations.deleted_brokers.is_some()
        || change.has_pending_password();
    steps.extend(protection::record(change.release, change.state));
    // The Service is created before the wait, so that the load balancer gets its address while the brokers boot.
    steps.extend(service);
    if must_boot {
        if change.has_pending_password() {
            steps.extend(store_credentials::apply_password(&store_credentials::secret_of(change, None), change.state));
        }
        steps.push(boot(change));
    }
    steps.extend(reconfigure::restart_pods(change, &outdated_pods));
    steps.extend(change.import.map(|import| import.step(change)));
    if must_boot {
        steps.push(log_in(change.release));
    }
    steps.extend(users::write(change)?);
    steps.extend(users::delete(change));
    steps.extend(replaced_secrets::delete(change));
    steps.extend(upgrade_path::later_steps(change));
    steps.extend(upgrade::enable_feature_flags(change, !steps.is_empty()));
    steps.extend(recreate_statefulset::enlarge_older_claims(change));
    steps.extend(exposing.as_ref().and_then(expose::reach));
    Ok(Plan { notes, ..plan(change, steps) })
}

/// Plans what must exist before another tool deploys the chart.
fn before_chart(change: &ReleaseChange<'_>) -> Plan {
    let next = format!("deploy the chart, then: mqctl install {} --without-chart", change.release.profile.name);
    Plan {
        no_change_message: format!("the Secrets exist; {next}"),
        next_steps: vec![format!("the Secrets are stored; {next}")],
        ..plan(change, store_credentials::store(change))
    }
}

/// Returns the steps that change the release. There are none if Helm has deployed exactly this already.
fn change_release(change: &ReleaseChange<'_>) -> Vec<Step> {
    if change.opt_ins.without_chart {
        return store_credentials::store(change);
    }
    let values = change.values();
    if is_unchanged(change, &values) {
        return Vec::new();
    }
    let mut steps: Vec<Step> =
        pending_release::clear(&change.release.target, change.state, change.removes_brokers()).into_iter().collect();
    steps.extend(store_credentials::store(change));
    steps.extend(upgrade::before_helm(change));
    steps.extend(replaced_secrets::keep_until_rollout(change));
    steps.extend(reconfigure::note_outdated_pods(change));
    steps.extend(recreate_statefulset::before_helm(change));
    steps.push(recreate_statefulset::after_helm(change, run_helm(change, &values)));
    // As long as the Secret differs from the secrets file, the next run knows that Helm still needs the new values.
    steps.extend(store_values(change));
    steps.extend(replace_stuck(change));
    steps
}

fn store_values(change: &ReleaseChange<'_>) -> Option<Step> {
    secret_values::write_secret(change.release, change.state, &change.credentials.secrets.values)
}

fn plan(change: &ReleaseChange<'_>, steps: Vec<Step>) -> Plan {
    let Release { profile, target, .. } = change.release;
    let release = &target.release;
    let revision = change.state.release.as_ref().map_or(String::new(), |r| format!("revision {}, ", r.revision));
    let mut warnings: Vec<String> = notes::warnings(change).collect();
    warnings.extend(distribution::warnings(change));
    warnings.extend(preconditions::password_warning(change));
    warnings.extend(masked_removal(change));
    warnings.extend(replaced_secrets::warnings(change));
    warnings.extend(users::warning(change));
    warnings.extend(protection::warning(change.release, change.state));
    warnings.extend(change.import.into_iter().flat_map(|import| import.warnings.clone()));
    // Only `mqctl plan` and `--dry-run` get here while another process holds the Lease: other commands wait for it.
    if let Some(lease) = change.state.lease.as_ref().filter(|lease| !lease.is_expired) {
        warnings.push(format!("another mqctl process is changing this release: {lease}"));
    }
    // Another program may keep the cluster stopped on purpose.
    if change.state.stateful_set.as_ref().is_some_and(|set| set.replicas == 0) {
        warnings.push(format!("`{release}` has zero replicas: this plan starts its brokers"));
    }
    Plan {
        summary: about(change.final_profile()),
        changes: change.preview().map_or_else(Vec::new, |p| p.changes.objects.clone()),
        warnings,
        no_change_message: format!("nothing to change ({revision}{} ready)", format_brokers(profile.replicas)),
        next_steps: ways_to_connect(change.release),
        timeout: change.timeout,
        ..Plan::new(change.verb.word(), change.release, change.state, steps)
    }
}

fn ways_to_connect(release: &Release) -> Vec<String> {
    let Release { profile, target, names } = release;
    let name = &profile.name;
    let listeners = listeners::Listeners::from_profile(profile);
    let (amqp, port) = match listeners.amqps().filter(|_| profile.tls_secret().is_some()) {
        Some(port) => (ExposedPort::AMQPS, port),
        None => listeners.amqp(),
    };
    let host = format!("{}.{}.svc", names.client_service(), target.namespace);
    let address = amqp.url(&profile.credentials.username, &host, port);
    let outside =
        if profile.expose.is_some() { "the address above".to_owned() } else { format!("mqctl expose {name}") };
    vec![
        format!("{} is ready.   mqctl status {name}", target.release),
        format!("  inside the cluster   {address}"),
        format!("  from this computer   mqctl connect {name}"),
        format!("  from outside         {outside}"),
        format!("  password             mqctl credentials show {name} --reveal"),
    ]
}

/// `builtin 1.1.0 · RabbitMQ 4.3.6-management · 3 brokers · 8Gi standard`
pub(super) fn about(profile: &Profile) -> String {
    let class = profile.storage.class.as_deref().unwrap_or("default class");
    let brokers = format_brokers(profile.replicas);
    let chart = profile.chart_title();
    format!("{chart} · RabbitMQ {} · {brokers} · {} {class}", profile.image.tag, profile.storage.size)
}

/// Returns whether the plan might change an existing release. Only then does Helm render the next revision.
pub(crate) fn might_change(change: &ReleaseChange<'_>) -> bool {
    let Some(release) = &change.state.release else { return false };
    (!release.pending() || release.is_interrupted_upgrade())
        && !change.opt_ins.without_chart
        && change.release.profile.uses_chart(&release.chart)
        && (change.verb.enables_flags() || !is_unchanged(change, &change.values()))
}

/// Returns whether Helm can compare the last revision with the next one. It cannot if the last operation was
/// interrupted.
pub(crate) fn comparable(change: &ReleaseChange<'_>) -> bool {
    change.state.release.as_ref().is_some_and(|r| !r.pending())
}

/// Returns whether nothing has to change: Helm has deployed this chart with these values, an upgrade would remove no
/// drift, and the secrets file and mqctl's Secret have the credentials.
fn is_unchanged(change: &ReleaseChange<'_>, values: &Value) -> bool {
    change.state.release.as_ref().is_some_and(helm::HelmRelease::deployed)
        && change.state.stateful_set.is_some()
        && !change.scaled()
        && change.credentials.to_generate().is_empty()
        && change.credentials.missing_in_file().is_empty()
        && change.has_complete_secret()
        && store_values(change).is_none()
        && !drift::upgrade_fixes_drift(change.release, change.state)
        && renders_the_same(change, values)
}

/// Returns whether the chart would render the same objects. The built-in chart keeps a digest of its values on the
/// StatefulSet. Other charts have none, so Helm has to compare the manifests.
fn renders_the_same(change: &ReleaseChange<'_>, values: &Value) -> bool {
    match change.release.profile.chart {
        ChartRef::Builtin => {
            let noted = change.state.stateful_set.as_ref().and_then(|s| s.values_digest.as_deref());
            noted == expected_digest(values)
        }
        ChartRef::External(_) => change.preview().is_some_and(|p| p.changes.objects.is_empty() && p.foreign.is_empty()),
    }
}

/// Returns the step that withdraws the announcement of a full shutdown, which an interrupted stop has left on running
/// pods.
pub(super) fn withdraw_announcement(target: &Target, state: &ClusterState) -> Option<Step> {
    let stays = |pod: &Pod| pod.full_stop_announced && pod.state != PodState::Terminating;
    if !state.pods.iter().any(stays) {
        return None;
    }
    let step = Step::changes("withdraw the shutdown notice", "an interrupted stop left it on the pods");
    Some(step.run(kubectl::withdraw_full_stop(target)).done("shutdown notice withdrawn"))
}

fn run_helm(change: &ReleaseChange<'_>, values: &Value) -> Step {
    let stdin = change.release.profile.values_for_stdin(values);
    let call =
        helm::upgrade_install(&change.release.target, &change.chart, stdin, change.release.profile.timeouts.install);
    let exists = change.state.release.as_ref().is_some_and(|r| !r.status.starts_with("pending-install"));
    let (title, done) = if exists { ("helm upgrade", "upgraded") } else { ("helm install", "installed") };
    let (detail, mut notes) = match (change.preview(), &change.release.profile.chart) {
        (Some(preview), _) => (object_changes::count(&preview.changes), object_changes::notes(&preview.changes)),
        (None, ChartRef::Builtin) => (count_objects(&change.release.profile), Vec::new()),
        (None, ChartRef::External(_)) => {
            ("1 StatefulSet, 2 Services, and the other objects of the chart".to_owned(), Vec::new())
        }
    };
    notes.extend(overrides::in_lines(&change.release.profile.overrides(change.parallel())));
    notes.extend(reused_volumes(change));
    notes.extend(notes::unseen(change).map(|one| format!("~ {}", one.message)));
    notes.extend(replaced_secrets::why(change));
    let impact = if masked_removal(change).is_some() { Impact::Destructive } else { Impact::Modifying };
    let mut step = with_chart(Step::new(impact, title, detail).notes(notes), change);
    if let Some(preview) = change.preview() {
        default_queue_type::declare_effects(&mut step, &preview.changes);
    }
    if change.scaled() && !distribution::needs_shutdown(change) {
        // Helm 4 uses server-side apply. It refuses to change a replica count that kubectl has set, unless both numbers
        // are equal.
        step = step.run(kubectl::scale(&change.release.target, change.release.profile.replicas));
    }
    step.run(call).done(format!("helm release {done}"))
}

/// Returns a warning if the next revision removes something that the plan cannot show.
fn masked_removal(change: &ReleaseChange<'_>) -> Option<String> {
    let places = change.preview()?.changes.masked_removals.join(", ");
    (!places.is_empty()).then(|| format!("this upgrade removes content that the plan masks: {places}"))
}

/// Returns a text such as `1 StatefulSet, 2 Services, 4 other objects`.
fn count_objects(profile: &Profile) -> String {
    let objects = profile.chart_objects();
    if profile.uses_operator() {
        return format!("1 RabbitmqCluster, {}", super::count(objects.len() - 1, "other object"));
    }
    let services = objects.iter().filter(|(kind, _)| kind == "Service").count();
    format!("1 StatefulSet, {services} Services, {} other objects", objects.len() - services - 1)
}

/// Returns notes on existing volumes without a StatefulSet: they are used again, with the data of an earlier
/// installation.
fn reused_volumes(change: &ReleaseChange<'_>) -> Vec<String> {
    let claims: Vec<&str> = change.state.claims.iter().map(|claim| claim.metadata.name.as_str()).collect();
    if change.state.stateful_set.is_some() || claims.is_empty() {
        return Vec::new();
    }
    let mut notes = vec![format!("reuses existing volumes with their data: {}", claims.join(", "))];
    notes.extend(change.state.without_volume(&change.release.names));
    notes
}

/// Returns the step that deletes pods which cannot run. Otherwise the StatefulSet controller would replace only the
/// highest one and wait until it is ready, while its broker waits for peers that still have the old template.
/// The controller may replace one of them first. Then its successor is deleted, which has only just started.
fn replace_stuck(change: &ReleaseChange<'_>) -> Option<Step> {
    let stuck = |pod: &&Pod| pod.needs_recreation();
    let pods: Vec<String> = change.state.pods.iter().filter(stuck).map(|pod| pod.name.clone()).collect();
    if pods.is_empty() || distribution::needs_shutdown(change) {
        return None;
    }
    let step = Step::changes("recreate stuck pods", pods.join(", "));
    Some(step.run(kubectl::recovery::delete_pods_and_wait(&change.release.target, &pods)).done("stuck pods recreated"))
}

/// Returns the step that waits for all brokers. It then notes the image that has booted, because the volumes belong to
/// that version from now on.
fn boot(change: &ReleaseChange<'_>) -> Step {
    let (title, detail) = rollout::describe(change);
    let mut step = Step::reads(title, detail)
        .wait(Condition::AllReady)
        .done(format!("{} ready", format_brokers(change.release.profile.replicas)));
    if change.state.secret_annotations.deleted_brokers.is_some() {
        let Release { target, names, .. } = change.release;
        step = step.run(kubectl::remove_annotation(target, &names.secret, DELETED_BROKERS));
    }

    if change.boot_is_noted() || change.import.is_some_and(|import| import.diff.is_none()) {
        step
    } else {
        step.action(note_boot(change))
    }
}

pub(super) fn note_boot(change: &ReleaseChange<'_>) -> Action {
    Action::Run(kubectl::note_boot(
        &change.release.target,
        &change.release.names.secret,
        &change.release.profile.image.tag,
    ))
}

/// Returns the step that checks every broker and logs in.
pub(super) fn log_in(release: &Release) -> Step {
    let expected = ExpectedHealth::of(release);
    let title = format!("login as {}", expected.username);
    let cluster = if release.profile.replicas == 1 { "1 broker" } else { "one cluster" };
    Step::reads(title, "also checks members, alarms and Erlang cookie of each broker")
        .done(format!("{cluster}, no alarm, logged in as {}", expected.username))
        .action(Action::VerifyHealth(expected))
}

/// Lets the step write the built-in chart to the folder that Helm reads it from, if the release uses that chart.
pub(super) fn with_chart(step: Step, change: &ReleaseChange<'_>) -> Step {
    if !change.release.profile.uses_embedded_chart() {
        return step;
    }
    step.action(Action::ExtractChart(change.release.profile.embedded, PathBuf::from(&change.chart.reference)))
}
