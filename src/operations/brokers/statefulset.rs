//! Recreates the StatefulSet without touching its pods or volumes. This is how immutable fields are
//! changed. While the StatefulSet is missing, deleted pods also don't come back.

use anyhow::Context as _;
use serde_json::{Value, json};

use super::kubectl::{self, Grace};
use super::{guards, stuck_pods};
use crate::engine::{Condition, Step, wait};
use crate::kube::kubectl::reclaim_fields;
use crate::kube::op::{Effect, Op};
use crate::live::Live;
use crate::live::journal::{Journal, SavedStatefulSet};

const RETENTION: &str = "persistentVolumeClaimRetentionPolicy";

/// Adds the actions that delete the StatefulSet without its pods. A copy is saved in the journal
/// first, so that any later run can restore it.
pub(crate) fn save_and_remove(live: &Live, step: Step, manifest: &Value) -> Step {
    let saved = SavedStatefulSet::new(manifest);
    let save = move |journal: &mut Journal| journal.saved_stateful_set = Some(saved.clone());
    remove(live, step.record(live.target(), save))
}

/// Like [`save_and_remove`], for a StatefulSet that earlier steps may have changed.
pub(crate) fn save_latest_and_remove(live: &Live, step: Step) -> Step {
    let save = step.then(|run| {
        let set = wait::observe(run, &[])?.0.context("the StatefulSet no longer exists")?;
        let saved = SavedStatefulSet::new(&set.manifest);
        let plan = run.plan;
        run.record(&plan.target.release, &|it| it.saved_stateful_set = Some(saved.clone()))
    });
    remove(live, save)
}

/// Like [`save_and_remove`], for a recovery, which records the copy with its progress.
pub(crate) fn remove(live: &Live, step: Step) -> Step {
    step.run(kubectl::orphan_pods(live.target()))
}

/// Undoes [`save_and_remove`], so that the missing pods start.
pub(crate) fn restore(live: &Live, step: Step, manifest: &Value) -> Step {
    drop_saved_copy(live, step.run(applying(live, manifest).with_effect(Effect::StartsBrokers)))
}

/// Adds the action that deletes the saved copy, once a StatefulSet exists again.
pub(crate) fn drop_saved_copy(live: &Live, step: Step) -> Step {
    step.record(live.target(), |journal| journal.saved_stateful_set = None)
}

/// Adds the actions that replace the StatefulSet during a recovery. The `stuck` pods are deleted in
/// between, so that they come back from the new one.
pub(crate) fn recreate(live: &Live, step: Step, stuck: &[String], manifest: &Value) -> Step {
    let step = stuck_pods::delete(live, remove(live, step), stuck);
    apply(live, step, manifest)
}

/// Adds the action that creates or updates the StatefulSet.
pub(crate) fn apply(live: &Live, step: Step, manifest: &Value) -> Step {
    step.run(applying(live, manifest))
}

fn applying(live: &Live, manifest: &Value) -> Op {
    let mut manifest = manifest.clone();

    // To Kubernetes, a StatefulSet that leaves brokers out has been scaled down. Retain their
    // volumes until the full manifest restores the original policy.
    let spec = &mut manifest["spec"];
    let current = live.stateful_set.as_ref();
    let size = live.size().max(current.map_or(0, |set| set.replicas));
    let leaves_brokers_out = spec["replicas"].as_u64().is_some_and(|it| it < size.into());
    let has_policy = spec[RETENTION].is_object()
        || current.is_some_and(|set| set.spec.deletes_claims(guards::WHEN_SCALED));
    if leaves_brokers_out && has_policy {
        spec[RETENTION][guards::WHEN_SCALED] = json!("Retain");
    }

    // The fields have to belong to the tool that deploys the StatefulSet. Otherwise its next apply
    // would conflict with them, or couldn't remove them.
    let sync = live.git_syncs.first().filter(|_| !live.target().has_operator);
    let manager = sync.map_or("helm", |sync| sync.object.kind.field_manager());
    reclaim_fields(manager, live.target(), manifest.to_string())
}

/// Deletes all pods together, after [`apply`] has scaled the StatefulSet to zero. This is for
/// brokers that can't shut down cleanly because they have no metadata.
pub(crate) fn clear_pods(live: &Live, step: Step) -> Step {
    let pods = &live.names().pods;
    let step = step
        .run(kubectl::begin_deletion(live.target(), pods, Grace::Short))
        .wait(Condition::Deleted(pods.clone()));
    guards::announce_lost_data(live, step)
}
