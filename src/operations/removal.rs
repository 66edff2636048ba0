//! Uninstalls or rolls back the Helm release, and deletes brokers and volumes for good.

use super::guards::{self, WHEN_DELETED};
use super::kubectl::{self, Grace};
use super::{roll, statefulset};
use crate::engine::{Action, Loss, Step};
use crate::error::Failure;
use crate::helm;
use crate::kube::annotations::BOOTED_TAG;
use crate::kube::kubectl::{delete, remove_annotation};
use crate::kube::objects::Kind;
use crate::profile::Release;
use crate::release::journal::Journal;
use crate::release::live::Live;
use crate::release::state::VolumeClaim;
use crate::system::units::count;

/// Adds `helm uninstall` for a release whose volumes must stay.
///
/// # Errors
/// Kubernetes would delete the volumes with the StatefulSet: exit 78.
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
    steps.extend(delete_volumes(live));
    steps
}

#[expect(clippy::disallowed_methods, reason = "the operations guard this call")]
fn run_uninstall(live: &Live, mut step: Step) -> Step {
    step.actions.insert(0, Action::Do(helm::uninstall(live.target())));
    step.done("release uninstalled")
}

/// Adds the rollback of an interrupted upgrade, which replaces the pods that it has already
/// changed.
#[expect(clippy::disallowed_methods, reason = "the operations guard this call")]
pub(crate) fn roll_back(live: &Live, step: Step) -> Step {
    roll::by_controller(live, step.run(helm::rollback(live.target()).stopping(&live.names().pods)))
}

/// Plans to delete everything except for the Secrets and the Service that mqctl keeps outside the
/// release. Unlike a shutdown, this also works if the brokers are stuck.
pub(crate) fn discard(live: &Live) -> Vec<Step> {
    let Release { target, names, .. } = live.release();

    let mut steps = Vec::from_iter(delete_brokers(live));
    let uninstall = Step::changes("helm uninstall", "keeps the Erlang cookie and the password");
    steps.extend(purge(live, uninstall));

    let notes = [&names.start_gate, &names.evidence].map(|name| Kind::ConfigMap.named(name));
    steps.push(
        Step::changes("reset mqctl's notes", "on the version and the recovery of the old volumes")
            .run(delete(target, &notes))
            .run(remove_annotation(target, &names.secret, BOOTED_TAG))
            .record(target, Journal::forget_volumes)
            .done("notes reset"),
    );
    steps
}

/// Deletes all pods at once. A StatefulSet with `OrderedReady` would not scale down while a pod is
/// not ready, and preStop hooks would wait for a quorum during their whole grace period.
fn delete_brokers(live: &Live) -> Option<Step> {
    let Release { target, names, .. } = live.release();
    if live.stateful_set.is_none() && live.pods.is_empty() {
        return None;
    }

    // A helper pod that a killed recovery has left would block the deletion of its volume.
    let mut pods = [names.pods.clone(), names.volume_readers.clone()].concat();
    let existing = live.pods.iter().map(|pod| &pod.name).chain(&live.helper_pods);
    let others: Vec<String> = existing.filter(|pod| !pods.contains(pod)).cloned().collect();
    pods.extend(others);

    let step = Step::destroys("delete the brokers", "all at once; disconnects all clients")
        .loses([Loss::Everything]);
    let helpers: Vec<_> = names.volume_readers.iter().map(|pod| Kind::Pod.named(pod)).collect();
    let delete = kubectl::delete_pods(target, &pods, Grace::Short).affecting(target, &helpers);
    Some(statefulset::remove(live, step).run(delete).done("brokers deleted"))
}

/// Deletes the volumes, and the ConfigMap with the evidence that was saved from them.
fn delete_volumes(live: &Live) -> Option<Step> {
    let claims = &live.claims;
    if claims.is_empty() {
        return None;
    }

    let mut objects: Vec<_> = claims
        .iter()
        .map(|claim| Kind::PersistentVolumeClaim.named(&claim.metadata.name))
        .collect();
    objects.push(Kind::ConfigMap.named(&live.names().evidence));

    let title = format!("{} ({})", count(claims.len(), "volume"), total_size(claims));
    let step = Step::destroys(&title, "with all messages, queues, users and definitions")
        .loses([Loss::Everything])
        .run(delete(live.target(), &objects))
        .record(live.target(), Journal::forget_volumes)
        .done(format!("{title} deleted"));
    Some(step)
}

/// `24Gi`, or Mi if the size is not a whole number of Gi.
fn total_size(claims: &[VolumeClaim]) -> String {
    const MI: u64 = 1 << 20;
    const GI: u64 = 1 << 30;

    let bytes: u64 = claims.iter().filter_map(VolumeClaim::requested_bytes).sum();
    if bytes.is_multiple_of(GI) { format!("{}Gi", bytes / GI) } else { format!("{}Mi", bytes / MI) }
}
