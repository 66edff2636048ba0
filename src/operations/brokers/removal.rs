//! Uninstalls or rolls back the Helm release, and removes its brokers and volumes.

use super::guards::{self, WHEN_DELETED};
use super::kubectl::{self, Grace};
use super::shutdown::{self, Shutdown};
use super::volumes::{BrokerVolume, SetAside};
use super::{hold, old_mounts, statefulset, uninstall};
use crate::engine::helper_pod;
use crate::engine::{Caveat, Danger, Loss, Step, Verb};
use crate::error::Failure;
use crate::helm;
use crate::kube::annotations::BOOTED_TAG;
use crate::kube::kubectl::{delete, remove_annotation};
use crate::kube::objects::Kind;
use crate::live::Live;
use crate::live::journal::Journal;
use crate::live::state::{BrokerSet, VolumeClaim};
use crate::profile::Release;
use crate::text::plurals::count;

/// Adds `helm uninstall` for a release whose volumes must be kept.
///
/// # Errors
/// Kubernetes would delete the volumes along with the StatefulSet (exit code 78).
pub(crate) fn uninstall(live: &Live, step: Step) -> Result<Step, Failure> {
    guards::require_retained_volumes(live, &[WHEN_DELETED])?;
    Ok(guards::announce_lost_data(live, run_uninstall(live, step)))
}

/// Plans `helm uninstall` and the deletion of all volumes. `step` describes the former.
pub(crate) fn purge(live: &Live, step: Step) -> Vec<Step> {
    let mut steps = Vec::new();
    if live.release.is_present() {
        steps.push(run_uninstall(live, step));
    }
    steps.extend(delete_volumes(live, &live.claims).map(|step| drops_fence(live, step)));
    steps
}

#[expect(clippy::disallowed_methods, reason = "the operations guard this call")]
fn run_uninstall(live: &Live, step: Step) -> Step {
    uninstall::prepend(step, live.target(), helm::uninstall(live.target()))
}

/// Rolls back an interrupted upgrade. This replaces any pods that the upgrade already changed.
#[expect(clippy::disallowed_methods, reason = "the operations guard this call")]
pub(crate) fn roll_back(live: &Live, mut step: Step) -> Step {
    if let Some(pending) = live.release.get().and_then(|it| it.revision.parse::<u64>().ok()) {
        let previous = pending.saturating_sub(1);
        step = hold::require_in_revision(live, step, previous);
        step = step.action(old_mounts::make_way_for(live, previous));
    }
    let rollback = helm::rollback(live.target(), None);
    if live.is_rollout_paused() {
        return step.run(rollback);
    }
    guards::announce_lost_data(live, step.run(rollback.stopping(&live.names().pods)))
}

/// Rolls back to a revision. The caller takes care of the pods, unless [`replace`] has removed them.
#[expect(clippy::disallowed_methods, reason = "the operations guard this call")]
pub(crate) fn reinstate(live: &Live, step: Step, revision: u64) -> Step {
    hold::require_in_revision(live, step, revision)
        .action(old_mounts::make_way_for(live, revision))
        .run(helm::rollback(live.target(), Some(revision)))
}

/// What has to survive the removal of a release, so that it can be brought back.
#[derive(Debug, Default)]
pub(crate) struct Kept {
    /// These volumes are set aside. All others are deleted.
    pub(crate) volumes: Vec<BrokerVolume>,
    pub(crate) helm_history: bool,
}

/// Plans to delete everything except for the Secrets and the Service that mqctl keeps outside the
/// release. Unlike a shutdown, this also works if the brokers are stuck.
pub(crate) fn discard(live: &Live) -> Vec<Step> {
    replace(live, &Kept::default())
}

/// Like [`discard`], but keeps what a later plan needs to bring the release back.
pub(crate) fn replace(live: &Live, kept: &Kept) -> Vec<Step> {
    let Release { target, names, .. } = live.release();

    // Kubernetes would release the volume of a deleted claim as soon as its pod is gone.
    let (doomed, safe): (Vec<_>, Vec<_>) = kept.volumes.iter().cloned().partition(|volume| {
        let claim = live.claims.iter().find(|claim| claim.metadata.name == volume.claim);
        claim.is_some_and(|claim| claim.metadata.deletion_timestamp.is_some())
    });
    let mut steps = Vec::from_iter(set_aside(live, &doomed));

    // After an orderly shutdown, the brokers can start again without a recovery.
    let is_ready = live.stateful_set.as_ref().is_some_and(BrokerSet::all_ready);
    match shutdown::shut_down(live, &Shutdown::Uninstall) {
        Ok(in_order) if is_ready && !kept.volumes.is_empty() => steps.extend(in_order),
        _ => steps.extend(delete_brokers(live)),
    }

    // This comes before Helm, because some charts would delete the claims.
    steps.extend(set_aside(live, &safe));
    steps.extend(uninstall_keeping(live, kept));

    let mut others = live.claims.clone();
    others.retain(|claim| !kept.volumes.iter().any(|it| it.claim == claim.metadata.name));
    steps.extend(delete_volumes(live, &others));

    let notes = [&names.start_gate, &names.evidence].map(|name| Kind::ConfigMap.named(name));
    let clear = Step::changes(
        Verb::CLEAR,
        "mqctl's records",
        "version and recovery state of the old volumes",
    )
    .run(delete(target, &notes))
    .run(remove_annotation(target, &names.secret, BOOTED_TAG))
    .record(target, |journal| {
        journal.forget_volumes();
        journal.size_before_shutdown = None;
    })
    .internal();
    steps.push(drops_fence(live, clear));
    steps
}

fn set_aside(live: &Live, volumes: &[BrokerVolume]) -> Option<Step> {
    if volumes.is_empty() {
        return None;
    }

    // A helper pod would keep its claim from being deleted.
    let number = count(volumes.len(), "volume");
    let mut step = Step::changes(Verb::SET_ASIDE, number, "under new PVC names")
        .loses([Loss::Everything])
        .run(helper_pod::delete(live.target(), &live.names().volume_readers));
    for volume in volumes {
        step = step.action(SetAside(volume.clone()));
    }
    Some(step)
}

#[expect(clippy::disallowed_methods, reason = "the operations guard this call")]
fn uninstall_keeping(live: &Live, kept: &Kept) -> Option<Step> {
    let release = live.release.get()?;
    let step = Step::changes(
        Verb::UNINSTALL,
        "the Helm release",
        "keeps the Erlang cookie and the password",
    );
    if !kept.helm_history {
        return Some(run_uninstall(live, step));
    }

    // Helm refuses to uninstall a release twice.
    let step =
        uninstall::prepend(step, live.target(), helm::uninstall_keeping_history(live.target()));
    (release.status != "uninstalled").then_some(step)
}

/// Deletes all pods together. An `OrderedReady` StatefulSet won't scale down while a pod is
/// unready, and preStop hooks would spend their whole grace period waiting for a quorum.
fn delete_brokers(live: &Live) -> Option<Step> {
    let Release { target, names, .. } = live.release();
    if live.stateful_set.is_none() && live.pods.is_empty() {
        return None;
    }

    // A helper pod left behind by a killed recovery would keep its volume from being deleted.
    let mut pods = [names.pods.clone(), names.volume_readers.clone()].concat();
    let existing = live.pods.iter().map(|pod| &pod.name);
    let others: Vec<String> = existing.filter(|pod| !pods.contains(pod)).cloned().collect();
    pods.extend(others);

    let step = Step::destroys(
        Danger::MayLoseData,
        Verb::DELETE,
        "all brokers",
        "disconnects all clients at the same time",
    )
    .loses([Loss::Everything]);
    let helpers: Vec<_> = names.volume_readers.iter().map(|pod| Kind::Pod.named(pod)).collect();
    let delete = kubectl::delete_pods(target, &pods, Grace::Short).affecting(target, &helpers);
    let mut step = statefulset::remove(live, step);

    // No kubelet would ever confirm their deletion.
    let lost = live.lost_pods();
    if !lost.is_empty() {
        let warning = format!(
            "{} will be force-deleted, so make sure that every unreachable node is powered off",
            lost.join(", ")
        );
        step.warnings.push(warning.into());
        step = step.run(kubectl::delete_pods(target, &lost, Grace::Forced));
    }
    Some(step.run(delete))
}

/// Deletes the volumes, and the ConfigMaps that only apply to them.
fn delete_volumes(live: &Live, claims: &[VolumeClaim]) -> Option<Step> {
    if claims.is_empty() {
        return None;
    }

    let mut objects: Vec<_> = claims
        .iter()
        .map(|claim| Kind::PersistentVolumeClaim.named(&claim.metadata.name))
        .collect();
    objects.push(Kind::ConfigMap.named(&live.names().evidence));
    objects.extend(live.pods_held_back.then(|| Kind::ConfigMap.named(&live.names().start_gate)));

    let object = format!("{} ({})", count(claims.len(), "volume"), total_size(claims));
    let step = Step::destroys(
        Danger::DeletesData,
        Verb::DELETE,
        object,
        "including all messages, queues, users and definitions",
    )
    .loses([Loss::Everything])
    .run(delete(live.target(), &objects))
    .record(live.target(), Journal::forget_volumes);
    Some(step)
}

/// The fence against a broker that was given up goes away with the volumes.
fn drops_fence(live: &Live, mut step: Step) -> Step {
    for pod in live.possibly_running_elsewhere() {
        let warning =
            format!("The old {pod} may still be running, so only confirm once its machine is off");
        step.add_caveat(Caveat { reason: "this lifts the fence", lines: vec![warning.into()] });
    }
    step
}

/// `24Gi`, or Mi if the size is not a whole number of Gi.
fn total_size(claims: &[VolumeClaim]) -> String {
    const MI: u64 = 1 << 20;
    const GI: u64 = 1 << 30;

    let bytes: u64 = claims.iter().filter_map(VolumeClaim::requested_bytes).sum();
    if bytes.is_multiple_of(GI) { format!("{}Gi", bytes / GI) } else { format!("{}Mi", bytes / MI) }
}
