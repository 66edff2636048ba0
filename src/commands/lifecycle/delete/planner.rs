//! Plans a deletion: stop the brokers in order, uninstall the release, and keep the volumes and the
//! Secret. With `--purge` these are deleted too.

use std::cmp::Reverse;
use std::time::Duration;

use crate::chart::profile_hint;
use crate::commands::deploy::preconditions::refusal;
use crate::commands::expose;
use crate::engine::{Action, Condition, Plan, Step};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::helm;
use crate::kube::annotations::DELETED_BROKERS;
use crate::kube::kubectl;
use crate::kube::objects::pod::PodSpec;
use crate::kube::objects::{Kind, ObjectName};
use crate::kube::target::Target;
use crate::profile::{Profile, Release, tls};
use crate::rabbitmq::versions::{LAST_WITH_MNESIA, Series};
use crate::release::state::{BrokerPod, ClusterState, VolumeClaim};
use crate::system::units;
use crate::text::{Text, mqctl, text};

/// Plans a deletion. `state` contains all pods and volume claims of the release, including those
/// beyond the profile's replicas.
pub fn delete(release: &Release, state: &ClusterState, purge: bool, timeout: Duration) -> Plan {
    let Release { target, names, .. } = release;
    let mut steps = stop(target, state);
    if state.release.is_some() {
        steps.extend(stop_orphans(target, state));
        steps.push(uninstall(target, state, purge));
    }

    if purge {
        steps.extend(expose::planner::delete_service(release, state));
        steps.extend(delete_volumes(release, state));
        steps.extend(delete_secret(release, state));
        steps.extend(delete_certificate(release, state));
        steps.extend(delete_record_copies(target, state));
    } else if let Some(first) = steps.first_mut()
        && let Some(record) = record_brokers(release, state)
    {
        first.actions.insert(0, record);
    }

    // A Service of another owner is not deleted.
    let and_service = match &state.external {
        Some(service) if service.is_managed_by_mqctl() => {
            format!(", Service {}", names.external_service)
        }
        _ => String::new(),
    };
    let no_change = match state.claims.len() {
        0 => "nothing to delete".to_owned(),
        kept => {
            format!("nothing to delete without --purge ({} kept)", units::count(kept, "volume"))
        }
    };

    let mut plan = Plan {
        no_change_message: no_change.into(),
        timeout,
        ..Plan::new("delete", release, state, steps)
    };
    if purge {
        plan.summary = format!("delete release, volumes, Secret{and_service}");
    } else {
        plan.summary = format!("delete release; keeps volumes, Secret{and_service}, profile");
        plan.warnings.extend(stop_order_warning(release, state));
        plan.next_steps = after_delete(release, state, &and_service);
    }
    plan
}

/// Refuses to delete a release of another chart: mqctl would neither stop its brokers in order nor
/// protect its volumes. Also refuses to stop the brokers of a RabbitmqCluster that Helm cannot
/// delete afterwards.
pub(crate) fn require_own_release(profile: &Profile, state: &ClusterState) -> Result<(), Failure> {
    if let Some(chart) = state.foreign_chart(profile) {
        let message = format!(
            "the release `{}` has chart `{chart}`, which is not the profile's",
            profile.release
        );
        return Err(refusal(ErrorCode::ReleaseTaken, &message).hint(profile_hint(chart)));
    }

    let has_brokers = state.stateful_set.as_ref().is_some_and(|set| set.replicas > 0);
    if has_brokers && state.needs_adoption() {
        return Err(not_adopted(profile));
    }
    Ok(())
}

pub(crate) fn not_adopted(profile: &Profile) -> Failure {
    let Profile { name, release, .. } = profile;
    let message = format!(
        "the StatefulSet of `{release}` belongs to no Helm release, so Helm cannot delete it"
    );
    refusal(ErrorCode::NotInstalled, &message).hint(mqctl!["install", name, "--adopt-objects"])
}

/// Records the number of brokers, so that the next installation cannot start only some of them. An
/// interrupted deletion has recorded it already, and has stopped some brokers since.
fn record_brokers(release: &Release, state: &ClusterState) -> Option<Action> {
    let Release { target, names, .. } = release;
    let set = state.stateful_set.as_ref()?;
    let brokers = set.stopped.as_ref().map_or(set.replicas, |stop| stop.replicas);
    let annotations = &state.secret_annotations;
    if brokers < 2 || !annotations.exists || annotations.deleted_brokers.is_some() {
        return None;
    }

    // The permission to delete a release need not include that to change its Secret.
    let op = kubectl::annotate_secret(target, &names.secret, DELETED_BROKERS, &brokers.to_string());
    Some(Action::Try(op))
}

/// The steps that stop the brokers, the highest ordinal first. Pod 0 stops last, so it has the
/// newest metadata. On Mnesia it can then boot without the others.
pub(crate) fn stop(target: &Target, state: &ClusterState) -> Vec<Step> {
    let Some(set) = state.stateful_set.as_ref().filter(|set| set.replicas > 0) else {
        return Vec::new();
    };

    let hook_waits = waits_for_quorum(target, set.pod_spec());

    let mut steps = vec![announce(target)];
    for ordinal in (0..set.replicas).rev() {
        steps.push(stop_one(target, ordinal, hook_waits));
    }
    steps
}

/// The steps that stop pods whose StatefulSet is gone, in the order of [`stop`]. Helm would leave
/// them running.
fn stop_orphans(target: &Target, state: &ClusterState) -> Vec<Step> {
    if state.stateful_set.is_some() || state.pods.is_empty() {
        return Vec::new();
    }
    let mut pods: Vec<&BrokerPod> = state.pods.iter().collect();
    pods.sort_by_key(|pod| Reverse(pod.ordinal()));

    let mut steps = vec![announce(target)];
    for BrokerPod { name, object, .. } in pods {
        let mut step = Step::changes(format!("stop {name}"), "its StatefulSet is gone")
            .run(kubectl::begin_delete(target, name));
        if waits_for_quorum(target, &object.spec) {
            step = step.try_run(kubectl::exec(target, name, &["rabbitmqctl", "stop"]));
        }
        steps.push(
            step.done(format!("{name} stopped")).wait(Condition::Deleted(vec![name.clone()])),
        );
    }
    steps
}

fn announce(target: &Target) -> Step {
    Step::changes("announce the shutdown", "so that no broker waits for a quorum")
        .try_run(kubectl::announce_full_stop(target))
        .done("shutdown announced")
}

/// Stops the broker with the highest ordinal. `hook_waits` is the result of [`waits_for_quorum`].
pub(crate) fn stop_one(target: &Target, ordinal: u32, hook_waits: bool) -> Step {
    let pod = format!("{}-{ordinal}", target.stateful_set);
    let detail = if ordinal == 0 { "last, so that it has the newest metadata" } else { "" };
    let mut step =
        Step::changes(format!("stop {pod}"), detail).run(kubectl::scale(target, ordinal));

    // The container ends with its broker, and the hook with the container. The pod must be
    // terminating by then: otherwise the kubelet would restart the container.
    if hook_waits {
        step = step.run(kubectl::begin_delete(target, &pod));
        step = step.try_run(kubectl::exec(target, &pod, &["rabbitmqctl", "stop"]));
    }

    step.done(format!("{pod} stopped")).wait(Condition::Deleted(vec![pod]))
}

/// Whether the broker's preStop hook may wait for a quorum. The hooks of external charts wait until
/// no quorum needs the broker. That never happens if all brokers stop, so each pod would use its
/// whole grace period. The built-in chart's hook reads the announcement instead.
pub(crate) fn waits_for_quorum(target: &Target, pod_spec: &PodSpec) -> bool {
    let hook =
        pod_spec.container(&target.container).and_then(|broker| broker.lifecycle.pre_stop.as_ref());
    hook.is_some_and(|hook| !hook.command().contains("/mqctl/scripts/pre-stop.sh"))
}

/// Warns if broker 0 cannot stop last because it is down already. Only Mnesia depends on that
/// order.
pub(crate) fn stop_order_warning(release: &Release, state: &ClusterState) -> Option<Text> {
    let has_peers = state.stateful_set.as_ref()?.replicas > 1;
    let has_khepri =
        Series::parse(state.volume_image()?).is_some_and(|series| series > LAST_WITH_MNESIA);
    let first = format!("{}-0", release.target.stateful_set);
    if !has_peers || has_khepri || state.ready().any(|pod| pod == first) {
        return None;
    }

    let risk = format!(
        "`{first}` is down and may have old metadata: \
         the next start may hang, or lose the queues that it does not know"
    );
    Some(text![risk, "; to prevent that, first run: ", mqctl!["recover", release.profile.name]])
}

fn uninstall(target: &Target, state: &ClusterState, purge: bool) -> Step {
    let operator = if target.has_operator { "RabbitmqCluster, " } else { "" };
    let kept = if purge { "" } else { "; keeps volumes and Secret" };
    let detail = format!("deletes {operator}StatefulSet, Services, ConfigMap{kept}");
    let pods = state.pods.iter().map(|pod| pod.name.clone()).collect();

    Step::changes("helm uninstall", detail)
        .run(helm::uninstall(target))
        .wait(Condition::Deleted(pods))
        .done("release uninstalled")
}

/// Deletes the volumes, and the ConfigMap with the evidence that was saved from them.
pub(crate) fn delete_volumes(release: &Release, state: &ClusterState) -> Option<Step> {
    let claims = &state.claims;
    if claims.is_empty() {
        return None;
    }

    let mut objects: Vec<_> = claims
        .iter()
        .map(|claim| Kind::PersistentVolumeClaim.named(&claim.metadata.name))
        .collect();
    objects.push(Kind::ConfigMap.named(&release.names.evidence));

    let title = format!("{} ({})", units::count(claims.len(), "volume"), total_size(claims));
    let detail = "with all messages, queues, users and definitions";
    Some(destroy(&release.target, &title, detail, &objects))
}

/// `24Gi`, or Mi if the size is not a whole number of Gi.
fn total_size(claims: &[VolumeClaim]) -> String {
    const MI: u64 = 1 << 20;
    const GI: u64 = 1 << 30;

    let bytes: u64 = claims.iter().filter_map(VolumeClaim::requested_bytes).sum();
    if bytes.is_multiple_of(GI) { format!("{}Gi", bytes / GI) } else { format!("{}Mi", bytes / MI) }
}

fn delete_secret(release: &Release, state: &ClusterState) -> Option<Step> {
    state.secret.as_ref()?;

    let title = format!("Secret {}", release.names.secret);
    let objects = [Kind::Secret.named(&release.names.secret)];
    Some(destroy(&release.target, &title, "with the Erlang cookie and the password", &objects))
}

/// Keeps the certificate authority: clients trust it, and would need a new one after the next
/// installation.
fn delete_certificate(release: &Release, state: &ClusterState) -> Option<Step> {
    let target = &release.target;
    let name = &state.tls_secret(&tls::generated_secret(&target.release))?.name;

    Some(destroy(
        target,
        &format!("Secret {name}"),
        "the certificate, without its authority",
        &[Kind::Secret.named(name)],
    ))
}

/// Deletes the copies of Helm release records, which a repair has kept.
fn delete_record_copies(target: &Target, state: &ClusterState) -> Option<Step> {
    if state.copies.is_empty() {
        return None;
    }

    let objects: Vec<_> = state.copies.iter().map(|name| Kind::Secret.named(name)).collect();
    Some(destroy(target, "old Helm release records", &state.copies.join(", "), &objects))
}

fn destroy(target: &Target, title: &str, detail: &str, objects: &[ObjectName]) -> Step {
    Step::destroys(title, detail)
        .run(kubectl::delete(target, objects))
        .done(format!("{title} deleted"))
}

fn after_delete(release: &Release, state: &ClusterState, and_service: &str) -> Vec<Text> {
    let name = &release.profile.name;
    let claims: Vec<&str> = state.claims.iter().map(|claim| claim.metadata.name.as_str()).collect();
    let volumes =
        if claims.is_empty() { String::new() } else { format!("volumes {}, ", claims.join(", ")) };

    vec![
        format!("kept: {volumes}Secret {}{and_service}, profile", release.names.secret).into(),
        text![
            "restore with all messages: ",
            mqctl!["install", name],
            "     delete all data: ",
            mqctl!["delete", name, "--purge"],
        ],
    ]
}
