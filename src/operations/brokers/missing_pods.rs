//! Creates the pods that an ordered StatefulSet won't create until the ones before them are ready.
//!
//! The StatefulSet stays as it is. So there's nothing to undo after an interruption, and nothing for
//! Argo CD, Flux or the operator to revert.

use anyhow::Result;

use crate::chart::ResourceNames;
use crate::engine::Task;
use crate::engine::execution::Execution;
use crate::error::Failure;
use crate::kube::api::ApiError;
use crate::kube::kubectl;
use crate::kube::objects::{Kind, stateful_set};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::state::ClusterState;
use crate::system::process::StdinPart;

/// Whether the pod that mqctl would create is the one that the controller would, and would find its
/// data. A broker without a volume has nothing to contribute, so it can wait for its turn.
pub(crate) fn can_create(state: &ClusterState, names: &ResourceNames, ordinal: usize) -> bool {
    let Some(set) = &state.stateful_set else { return false };
    let is_in_range = ordinal < set.replicas as usize
        && set.spec.ordinals.as_ref().is_none_or(|ordinals| ordinals.start == 0);

    let has_volume = state.claims.iter().any(|claim| {
        names.claims.get(ordinal) == Some(&claim.metadata.name)
            && claim.status.phase == "Bound"
            && claim.metadata.deletion_timestamp.is_none()
    });

    // During a rollout, the lowest pods come from the older template, which mqctl doesn't have.
    // Source: kubernetes, `newVersionedStatefulSetPod`.
    let strategy = &set.spec.update_strategy;
    let older_pods = if strategy.is_default() {
        state.pods.iter().filter(|pod| pod.revision == set.current_revision).count()
    } else {
        strategy.partition()
    };
    let gets_newest_template = set.current_revision == set.revision || ordinal >= older_pods;

    is_in_range && has_volume && gets_newest_template && !state.pods_held_back
}

/// Creates each missing pod for which [`can_create`] holds, and fails if one is rejected.
#[derive(Debug)]
pub(crate) struct CreateMissingPods;

impl Task for CreateMissingPods {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![kubectl::create(target, Kind::Pod, Vec::new())]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let Some(mut failure) = create(run)?.into_iter().find_map(|(_, outcome)| outcome.err())
        else {
            return Ok(());
        };

        failure.hints.truncate(1);
        let hint = "to have Kubernetes create the pods instead, add --no-helper-pods";
        Err(failure.hint(hint).into())
    }
}

/// Returns the outcome for each pod that it tried to create.
pub(super) fn create(run: &Execution<'_>) -> Result<Vec<(String, Result<(), Failure>)>> {
    let (target, names) = (&run.plan.target, &run.plan.names);
    let mut wanted = vec![Kind::StatefulSet.named(&names.stateful_set).to_string()];
    wanted.extend(names.pods.iter().map(|pod| Kind::Pod.named(pod).to_string()));
    wanted.extend(
        names.claims.iter().map(|claim| Kind::PersistentVolumeClaim.named(claim).to_string()),
    );

    let found = run.read(&kubectl::get(target, &wanted)).require()?;
    let state = ClusterState::from_objects(&found, names)?;
    let Some(set) = found.iter().find(|it| Kind::of(it) == Some(Kind::StatefulSet)) else {
        return Ok(Vec::new());
    };

    let mut outcomes = Vec::new();
    for (ordinal, name) in names.pods.iter().enumerate() {
        let exists = state.pods.iter().any(|pod| pod.name == *name);
        if exists || !can_create(&state, names, ordinal) {
            continue;
        }

        let manifest = vec![StdinPart::Text(stateful_set::pod_of(set, ordinal).to_string())];
        let reply = run.run(kubectl::create(target, Kind::Pod, manifest).command())?;

        // The controller may have been faster.
        let outcome = match kubectl::errors(&reply)[..] {
            [] | [ApiError::AlreadyExists(_)] => Ok(()),
            _ => Err(kubectl::from_output("kubectl create", &reply)),
        };
        outcomes.push((name.clone(), outcome));
    }
    Ok(outcomes)
}
