//! Restarts the brokers one at a time, and checks that each serves as well as it did before.
//!
//! With a new revision, Kubernetes would move on as soon as a port is open. So mqctl pauses the
//! StatefulSet before Helm runs, and lets it replace one pod at a time. The pause is a patch on the
//! live object, which Helm neither stores nor undoes.

use anyhow::Result;

use super::guards::{self, ReferenceGuard};
use super::kubectl::{self, Grace, Pace};
use super::{hold, majorities, old_mounts, stuck_pods};
use crate::chart::ResourceNames;
use crate::diagnosis::forecast::drift;
use crate::engine::execution::Execution;
use crate::engine::regression::{self, Intended};
use crate::engine::{Action, Step, Task, wait};
use crate::error::Failure;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::state::PodState;
use crate::live::{Live, MAX_BROKERS};
use crate::profile::Release;

mod pacer;

#[derive(Clone, Debug)]
pub(crate) struct Rollout {
    /// Its size is the number of brokers during the rollout.
    pub(crate) release: Release,
    /// If not, Kubernetes replaces the pods whose template changed, and mqctl judges them afterward.
    pub(crate) is_paced: bool,
    /// The running pods that mqctl expects to restart. The final choice is made at run time.
    pub(crate) announced: Vec<String>,
    /// A queue was already missing a member, so waiting for it may never help.
    pub(crate) was_degraded: bool,
    pub(crate) direction: Direction,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    Forward,
    /// Starts with the broker that changed last, and judges none.
    Back,
    /// There's no new revision. mqctl deletes the pods that the journal's restart lists, and leaves
    /// the StatefulSet alone.
    InPlace,
}

impl Rollout {
    /// Adds the action that records how well the brokers serve now.
    pub(crate) fn measure(&self, step: Step, intended: Intended) -> Step {
        let release = self.release.clone();
        step.then(move |run| record_service_levels(run, &release, &intended))
    }

    /// Adds the action that keeps a new template from reaching the pods.
    pub(crate) fn pause(&self, step: Step) -> Step {
        self.pause_below(step, MAX_BROKERS as usize)
    }

    /// Like [`Self::pause`], but only for the pods below this ordinal.
    pub(crate) fn pause_below(&self, step: Step, ordinal: usize) -> Step {
        self.set_pace(step, Pace::From(ordinal))
    }

    /// Adds the actions that recreate pods right away, from the newest template.
    pub(crate) fn recreate_stuck_pods(&self, live: &Live, step: Step, pods: &[String]) -> Step {
        stuck_pods::delete(live, self.set_pace(step, Pace::OnDelete), pods)
    }

    /// Adds the actions that replace all outdated pods, and then end the pause.
    pub(crate) fn replace_pods(&self, live: &Live, mut step: Step) -> Step {
        if !self.announced.is_empty() || !live.awaiting_rollout().is_empty() {
            step = guards::announce_lost_data(live, step);
        }

        step.is_paced = self.is_paced;
        step = step.action(old_mounts::restore_keys(live));
        step = step.action(self.clone()).action(old_mounts::release(live));
        step = hold::save_stateful_set(live, self.set_pace(step, Pace::Unpaused));
        forget(live.target(), step)
    }

    fn set_pace(&self, step: Step, pace: Pace) -> Step {
        if self.is_paced { step.action(pace) } else { step }
    }
}

/// Adds the actions that restart these pods without changing anything else. They are judged too,
/// because a new pod picks up any edit to its ConfigMaps and Secrets.
///
/// # Errors
/// The brokers would come back without their data (exit code 78).
pub(crate) fn restart(
    live: &Live,
    mut step: Step,
    pods: &[&str],
    is_resumed: bool,
) -> Result<Step, Failure> {
    guards::require_persistent_data(live, "a restart")?;
    step = hold::require_in_template(live, step);
    step.guards.push(ReferenceGuard::new(live));
    step.is_paced = true;

    // A broker that the last run harmed may not rejoin until it has restarted again.
    let is_repair = is_resumed && !drift::awaiting_restart(live).is_empty();
    if !is_repair {
        step.guards.push(majorities::require_spare_broker(live, pods, is_resumed));
    }

    let rollout = Rollout {
        release: live.release().clone(),
        is_paced: false,
        announced: pods.iter().map(|&pod| pod.to_owned()).collect(),
        was_degraded: false,
        direction: Direction::InPlace,
    };
    Ok(rollout.measure(step, Intended::default()).action(rollout))
}

/// Whether the operator, Argo CD or Flux would undo a pause. They're paused themselves for as long
/// as brokers are given up.
pub(crate) fn has_other_owner(live: &Live) -> bool {
    let target = live.target();
    (target.has_operator || !live.git_syncs.is_empty()) && !target.has_given_up()
}

/// Returns the action that leaves the rest of a paused rollout to Kubernetes.
pub(crate) fn unpause() -> Action {
    Pace::Unpaused.into()
}

/// Adds the action that drops the rollout from the journal, along with its way back.
pub(crate) fn forget(target: &Target, step: Step) -> Step {
    step.record(target, |journal| {
        journal.rollout = None;
        journal.last_good = None;
    })
}

impl Task for Rollout {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        let restart = |pod| kubectl::delete_pods(target, &[pod], Grace::Full).restarting(&[pod]);
        self.announced.iter().map(restart).collect()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        pacer::run(self, run)
    }
}

impl Task for Pace {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![kubectl::set_pace(target, *self)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        run.require(kubectl::set_pace(&run.plan.target, *self).command())?;
        run.report.is_paused = *self != Self::Unpaused;
        Ok(())
    }
}

fn record_service_levels(
    run: &mut Execution<'_>,
    release: &Release,
    intended: &Intended,
) -> Result<()> {
    let Release { target, names, .. } = release;
    let earlier = run.journal().rollout;
    let is_resumed = earlier.is_some();
    let mut record = earlier.unwrap_or_default();

    // A broker that an earlier run restarted is still judged by how it served before that.
    let mut pods = wait::observe(run, &names.pods)?.1;
    if is_resumed {
        pods.retain(|pod| record.is_untouched(pod));
    } else {
        let existing = pods.iter().filter(|pod| pod.exists());
        record.pod_uids = existing.map(|pod| pod.uid.clone()).collect();
    }

    let running = pods.iter().filter(|pod| pod.is_running());
    let running: Vec<String> = running.map(|pod| pod.name.clone()).collect();
    let mut now = regression::measure(&run.context.tools, release, &running, run.secrets)?;
    record.before.append(&mut now);

    if !is_resumed {
        pods.retain(|it| it.state != PodState::Ready && !record.before.contains_key(&it.name));
        record.down = pods.into_iter().map(|pod| pod.name).collect();
    }

    record.intended.merge(intended);
    record.is_reversed = false;
    run.record(&target.release, &|journal| journal.rollout = Some(record.clone()))
}
