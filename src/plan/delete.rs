//! Plans a deletion: stop the brokers in order, uninstall the release, and keep the volumes and the Secret. With
//! `--purge` these are deleted too. Pure.

use std::time::Duration;

use super::preconditions::refusal;
use super::{Action, Condition, Plan, Step, expose};
use crate::chart::profile_hint;
use crate::cluster::{ClusterState, VolumeClaim};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::profile::{Profile, Release, tls};
use crate::tools::kubectl::annotations::DELETED_BROKERS;
use crate::tools::kubectl::objects::pod::PodSpec;
use crate::tools::rabbitmq::versions::{LAST_WITH_MNESIA, Series};
use crate::tools::target::Target;
use crate::tools::{helm, kubectl};

/// Refuses to delete a release of another chart: mqctl would neither stop its brokers in order nor protect its volumes.
/// Also refuses to stop the brokers of a RabbitmqCluster that Helm cannot delete afterwards.
pub(crate) fn require_own_release(profile: &Profile, state: &ClusterState) -> Result<(), Failure> {
    if let Some(chart) = state.foreign_chart(profile) {
        let text = format!("the release `{}` has chart `{chart}`, which is not the profile's", profile.release);
        return Err(refusal(ErrorCode::ReleaseTaken, &text).hint(profile_hint(chart)));
    }
    let has_brokers = state.stateful_set.as_ref().is_some_and(|set| set.replicas > 0);
    if has_brokers && state.needs_adoption() { Err(not_adopted(profile)) } else { Ok(()) }
}

pub(super) fn not_adopted(profile: &Profile) -> Failure {
    let Profile { name, release, .. } = profile;
    let text = format!("the StatefulSet of `{release}` belongs to no Helm release, so Helm cannot delete it");
    refusal(ErrorCode::NotInstalled, &text).hint(format!("mqctl install {name} --adopt-objects"))
}

/// Plans a deletion. `state` contains all pods and volume claims of the release, including those beyond the
/// profile's replicas.
pub fn delete(release: &Release, state: &ClusterState, purge: bool, timeout: Duration) -> Plan {
    let Release { target, names, .. } = release;
    let mut steps = stop(target, state);
    if state.release.is_some() {
        steps.push(uninstall(target, state, purge));
    }
    if purge {
        steps.extend(expose::delete_service(release, state));
        steps.extend(delete_volumes(release, state));
        steps.extend(delete_secret(release, state));
        steps.extend(delete_certificate(release, state));
        steps.extend(delete_record_copies(target, state));
    } else if let (Some(first), Some(note)) = (steps.first_mut(), note_brokers(release, state)) {
        first.actions.insert(0, note);
    }
    // A Service of another owner is not deleted.
    let service = match &state.external {
        Some(service) if service.is_managed_by_mqctl() => format!(", Service {}", names.external_service),
        _ => String::new(),
    };
    Plan {
        summary: if purge {
            format!("delete release, volumes, Secret{service}")
        } else {
            format!("delete release; keeps volumes, Secret{service}, profile")
        },
        no_change_message: match state.claims.len() {
            0 => "nothing to delete".to_owned(),
            n => format!("nothing to delete without --purge ({} kept)", super::count(n, "volume")),
        },
        next_steps: next_steps(release, state, purge, &service),
        warnings: stop_order_warning(release, state).filter(|_| !purge).into_iter().collect(),
        timeout,
        ..Plan::new("delete", release, state, steps)
    }
}

/// Records the number of brokers, so that the next installation cannot start only some of them. An interrupted deletion
/// has recorded it already, and has stopped some brokers since.
fn note_brokers(release: &Release, state: &ClusterState) -> Option<Action> {
    let set = state.stateful_set.as_ref()?;
    let brokers = set.stopped.as_ref().map_or(set.replicas, |stop| stop.replicas);
    let notes = &state.secret_annotations;
    if brokers < 2 || !notes.exists || notes.deleted_brokers.is_some() {
        return None;
    }

    // The permission to delete a release need not include that to change its Secret.
    let call = kubectl::annotate_secret(&release.target, &release.names.secret, DELETED_BROKERS, &brokers.to_string());
    Some(Action::RunIgnoringErrors(call))
}

/// Returns the steps that stop the brokers, the highest ordinal first. Pod 0 stops last, so it has the newest metadata.
/// On Mnesia it can then boot without the others.
pub(super) fn stop(target: &Target, state: &ClusterState) -> Vec<Step> {
    let Some(set) = state.stateful_set.as_ref().filter(|set| set.replicas > 0) else { return Vec::new() };
    let announce = Step::changes("announce the shutdown", "so that no broker waits for a quorum")
        .try_run(kubectl::announce_full_stop(target))
        .done("shutdown announced");
    let waits = waits_for_quorum(target, set.pod_spec());
    let each = (0..set.replicas).rev().map(|n| stop_one(target, n, waits));
    std::iter::once(announce).chain(each).collect()
}

/// Returns a warning if broker 0 cannot stop last because it is down already. Only Mnesia depends on that order.
pub(super) fn stop_order_warning(release: &Release, state: &ClusterState) -> Option<String> {
    state.stateful_set.as_ref().filter(|set| set.replicas > 1)?;
    let first = format!("{}-0", release.target.stateful_set);
    let has_khepri = Series::parse(state.volume_image()?).is_some_and(|series| series > LAST_WITH_MNESIA);
    if has_khepri || state.ready().any(|pod| pod == first) {
        return None;
    }
    Some(format!(
        "`{first}` is down and may have old metadata: the next start may hang, or lose the queues that it does not know; \
         to prevent that, first run: mqctl recover {}",
        release.profile.name
    ))
}

/// Returns whether the broker's preStop hook may wait for a quorum. The hooks of external charts wait until no quorum
/// needs the broker. That never happens if all brokers stop, so each pod would use its whole grace period. The built-in
/// chart's hook reads the announcement instead.
pub(super) fn waits_for_quorum(target: &Target, pod_spec: &PodSpec) -> bool {
    let hook = pod_spec.container(&target.container).and_then(|broker| broker.lifecycle.pre_stop.as_ref());
    hook.is_some_and(|hook| !hook.command().contains("/mqctl/scripts/pre-stop.sh"))
}

pub(super) fn stop_one(target: &Target, ordinal: u32, waits: bool) -> Step {
    let pod = format!("{}-{ordinal}", target.stateful_set);
    let detail = if ordinal == 0 { "last, so that it has the newest metadata" } else { "" };
    let mut step = Step::changes(format!("stop {pod}"), detail).run(kubectl::scale(target, ordinal));
    if waits {
        // The container ends with its broker, and the hook with the container. The pod must be terminating by then:
        // otherwise the kubelet would restart the container.
        step = step.run(kubectl::begin_delete(target, &pod)).try_run(kubectl::exec(
            target,
            &pod,
            &["rabbitmqctl", "stop"],
        ));
    }
    step.done(format!("{pod} stopped")).wait(Condition::Deleted(vec![pod]))
}

fn uninstall(target: &Target, state: &ClusterState, purge: bool) -> Step {
    let pods = state.pods.iter().map(|p| p.name.clone()).collect();
    let kept = if purge { "" } else { "; keeps volumes and Secret" };
    let operator = if target.has_operator { "RabbitmqCluster, " } else { "" };
    Step::changes("helm uninstall", format!("deletes {operator}StatefulSet, Services, ConfigMap{kept}"))
        .run(helm::uninstall(target))
        .wait(Condition::Deleted(pods))
        .done("release uninstalled")
}

/// Returns the step that deletes the volumes, and the ConfigMap with the evidence that was saved from them.
pub(super) fn delete_volumes(release: &Release, state: &ClusterState) -> Option<Step> {
    if state.claims.is_empty() {
        return None;
    }
    let mut objects: Vec<String> =
        state.claims.iter().map(|c| format!("persistentvolumeclaim/{}", c.metadata.name)).collect();
    let title = format!("{} ({})", super::count(objects.len(), "volume"), total(state));
    objects.push(format!("configmap/{}", release.names.evidence));
    Some(destroy(&release.target, &title, "with all messages, queues, users and definitions", &objects))
}

fn delete_secret(release: &Release, state: &ClusterState) -> Option<Step> {
    state.secret.as_ref()?;
    let title = format!("Secret {}", release.names.secret);
    let objects = [format!("secret/{}", release.names.secret)];
    Some(destroy(&release.target, &title, "the secrets file beside the profile is kept", &objects))
}

/// Keeps the certificate authority: clients trust it, and would need a new one after the next installation.
fn delete_certificate(release: &Release, state: &ClusterState) -> Option<Step> {
    let name = &state.tls_secret(&tls::generated_secret(&release.target.release))?.name;
    let detail = format!(
        "keeps the certificate authority and its key: Secret {}, and {}.ca.secrets.yaml if it exists",
        release.profile.authority_secret(),
        release.profile.name
    );
    Some(destroy(&release.target, &format!("Secret {name}"), &detail, &[format!("secret/{name}")]))
}

/// Returns the step that deletes the copies of Helm release records, which a repair has kept.
fn delete_record_copies(target: &Target, state: &ClusterState) -> Option<Step> {
    if state.copies.is_empty() {
        return None;
    }
    let objects: Vec<String> = state.copies.iter().map(|name| format!("secret/{name}")).collect();
    Some(destroy(target, "old Helm release records", &state.copies.join(", "), &objects))
}

fn destroy(target: &Target, title: &str, detail: &str, objects: &[String]) -> Step {
    Step::destroys(title, detail).run(kubectl::delete(target, objects)).done(format!("{title} deleted"))
}

/// Returns the total size, such as `24Gi`. It is in Mi if it is not a whole number of Gi.
fn total(state: &ClusterState) -> String {
    let bytes = state.claims.iter().filter_map(VolumeClaim::requested_bytes).sum::<u64>();
    let gi = 1 << 30;
    if bytes % gi == 0 { format!("{}Gi", bytes / gi) } else { format!("{}Mi", bytes / (1 << 20)) }
}

fn next_steps(release: &Release, state: &ClusterState, purge: bool, service: &str) -> Vec<String> {
    let name = &release.profile.name;
    if purge {
        let mut lines = vec![format!(
            "purged. Profile and secrets file are kept: mqctl install {name} creates an empty cluster with the same credentials."
        )];
        if !state.secret_values.is_empty() {
            let secret = &release.names.secret_values;
            lines
                .push(format!("Secret {secret} is kept too: it may have the only copy of the profile's secret values"));
        }
        return lines;
    }
    let volumes: Vec<&str> = state.claims.iter().map(|c| c.metadata.name.as_str()).collect();
    let volumes = if volumes.is_empty() { String::new() } else { format!("volumes {}, ", volumes.join(", ")) };
    vec![
        format!("kept: {volumes}Secret {}{service}, profile", release.names.secret),
        format!("restore with all messages: mqctl install {name}     delete all data: mqctl delete {name} --purge"),
    ]
}
