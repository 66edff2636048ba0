//! Keeps the given-up brokers out while the survivors restart or go back to an earlier revision.
//! The engine's gate does the same for a deploy.

use std::sync::Arc;

use anyhow::Result;

use crate::context::Context;
use crate::engine::execution::Execution;
use crate::engine::{Guard, Step, wait};
use crate::helm::hooks::{self, Operation, RevisionHooks};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::objects::pod::PodSpec;
use crate::live::Live;
use crate::live::gate_and_fence::Gap;
use crate::live::journal::SavedStatefulSet;
use crate::live::rendered::RenderedRelease;
use crate::profile::Release;
use crate::text::Text;

/// Guards a step that creates pods from the live template, which anyone may have edited.
pub(super) fn require_in_template(live: &Live, mut step: Step) -> Step {
    if let Some(pod) = live.pod_spec().filter(|_| live.target().has_given_up()) {
        let guard = TemplateGuard { release: live.release().clone(), pod: pod.clone() };
        step.guards.push(Arc::new(guard));
    }
    step
}

/// Makes the step begin by checking the revision that it rolls back to. That can't be a guard,
/// because an automatic rollback is only planned once it's needed.
pub(super) fn require_in_revision(live: &Live, mut step: Step, revision: u64) -> Step {
    if !live.target().has_given_up() {
        return step;
    }

    let release = live.release().clone();
    step = step.then(move |run| match find_gap(run, &release, revision)? {
        Some(gap) => Err(gap.refusal(&release).into()),
        None => Ok(()),
    });
    step.actions.rotate_right(1);
    step
}

/// Adds the action that updates the recovery's copy of the StatefulSet after a rollout. Otherwise,
/// replacing the given-up brokers could bring the old template back.
pub(super) fn save_stateful_set(live: &Live, step: Step) -> Step {
    if !live.target().has_given_up() || live.pod_spec().is_some_and(PodSpec::has_added_gate) {
        return step;
    }

    step.then(|run| {
        let Some(set) = wait::observe(run, &[])?.0 else { return Ok(()) };
        let plan = run.plan;
        run.record(&plan.target.release, &|journal| {
            if let Some(recovery) = &mut journal.recovery {
                recovery.stateful_set = SavedStatefulSet::new(&set.manifest);
            }
        })
    })
}

fn find_gap(run: &Execution<'_>, release: &Release, revision: u64) -> Result<Option<Gap>> {
    let fetch = |revision| {
        let record = RevisionHooks::parse(&run.run(&hooks::status(&release.target, revision))?);
        anyhow::Ok(record.and_then(|it| Some((RenderedRelease::parse(&it.manifest).ok()?, it))))
    };
    let Some(((deployed, _), (next, record))) = fetch(None)?.zip(fetch(Some(revision))?) else {
        return Ok(Some(Gap::Unknown));
    };

    let hooks = Operation::Rollback.hooks(&record.objects);
    Ok(Gap::in_revision(release, [&deployed, &next], &hooks))
}

#[derive(Debug)]
struct TemplateGuard {
    release: Release,
    pod: PodSpec,
}

impl Guard for TemplateGuard {
    fn check(&self, context: &Context) -> Result<Vec<Text>> {
        let Release { target, names, .. } = &self.release;
        let sources = self.pod.volumes.iter().filter_map(|volume| volume.config_map.as_ref());
        let mut wanted = vec![Kind::ConfigMap.named(&names.start_gate).to_string()];
        wanted.extend(sources.map(|source| Kind::ConfigMap.named(source.name()).to_string()));
        wanted.sort();
        wanted.dedup();

        let config_maps = context.tools.read(&kubectl::get(target, &wanted)).require()?;
        match Gap::in_pod(names, &self.pod, &config_maps) {
            Some(gap) => Err(gap.refusal(&self.release).into()),
            None => Ok(Vec::new()),
        }
    }
}
