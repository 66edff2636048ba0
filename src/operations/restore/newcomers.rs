//! The brokers that a backup lacks, because they had been given up. The survivors had already
//! forgotten them, so they join the restored cluster as new members, with empty volumes.

use super::start_gate;
use crate::engine::{Condition, Step, Verb};
use crate::live::state::ClusterState;
use crate::live::{Live, recovery};
use crate::operations::backup::manifest::Manifest;
use crate::operations::backup::volumes;
use crate::operations::brokers::start;
use crate::operations::recovery::queues::members::RestoreMembers;
use crate::profile::Release;
use crate::rabbitmq::membership;

pub(super) struct Newcomers<'a> {
    pub(super) release: &'a Release,
    pub(super) manifest: &'a Manifest,
}

impl Newcomers<'_> {
    /// Needs the helper pods. Even a new claim may have data: a chart without a start gate has
    /// booted on it, and a retained volume can be bound again.
    pub(super) fn empty_volumes(&self) -> impl Iterator<Item = Step> {
        let Release { target, names, .. } = self.release;

        let pods = names.pods.iter().enumerate();
        pods.filter(|(_, pod)| self.manifest.given_up.contains(pod)).map(|(ordinal, pod)| {
            let mount = volumes::helper_mount(self.release, ordinal);
            let script = recovery::set_data_aside(&names.data_dir, pod);
            Step::changes(Verb::CLEAR, format!("{pod}'s new volume"), "sets aside any data on it")
                .wait(Condition::Running(mount.pod.clone()))
                .run(mount.run_script(target, script))
        })
    }

    /// Adds the action that keeps them from forming their own cluster while the survivors boot.
    /// Without a start gate, those that come before a survivor do that, until they join.
    pub(super) fn hold_back(&self, step: Step) -> Step {
        if self.manifest.is_whole() || !start_gate::exists(self.release) {
            return step;
        }
        step.run(start_gate::close(self.release, &self.manifest.given_up))
    }

    /// The survivors must be running. Every step is safe to repeat.
    pub(super) fn join(&self, live: &Live) -> Vec<Step> {
        if self.manifest.is_whole() {
            return Vec::new();
        }
        let Release { target, names, .. } = self.release;
        let pods = &self.manifest.given_up;

        let mut step = Step::changes(Verb::START, pods.join(", "), "with empty volumes");
        if start_gate::exists(self.release) {
            step = step.run(start_gate::open(self.release));
            for pod in pods {
                step = step.try_run(recovery::open_start_gate(target, pod));
            }
        }
        let mut steps = vec![start::start_first(live, step, names.pods.len())];

        let join = membership::join(&self.manifest.newest().node);
        steps.extend(pods.iter().map(|pod| {
            Step::changes(Verb::JOIN, format!("{pod} to the cluster"), "if it started on its own")
                .wait(Condition::Booted(vec![pod.clone()]))
                .repeat(join.op(target, pod))
                .done(format!("{pod} joined the cluster"))
        }));

        let wait = Step::reads(Verb::WAIT_FOR, "the new brokers", "").wait(Condition::AllReady);
        steps.push(wait.done("The new brokers are ready"));

        // The release that the restore replaces has no say in where the members go.
        steps.push(RestoreMembers::step(self.release, &ClusterState::default()));
        steps
    }
}
