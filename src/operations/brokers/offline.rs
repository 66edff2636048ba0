//! Takes brokers offline for a while, so that their volumes can be read or replaced.
//!
//! RabbitMQ stops within its pod, as with `rabbitmqctl stop_app`. If the pod must go too, the
//! StatefulSet is absent for that time. That holds back any pod of any chart while the others keep
//! running.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use super::guards::{self, ReferenceGuard};
use super::hold;
use super::kubectl::{self, Grace};
use super::majorities::{self, Awaited, MajorityGuard, SmallQueues};
use super::ordered_start;
use super::statefulset;
use crate::engine::helper_pod;
use crate::engine::{Action, Condition, Step, backlog, scheduling};
use crate::error::Failure;
use crate::live::Live;
use crate::live::refusals::require_running_set;
use crate::rabbitmq::backup;

/// What happens to a broker's pod while the broker is offline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PodHandling {
    Stays,
    /// Frees the volume for a helper pod.
    Deleted,
}

/// A release whose brokers may be taken offline.
pub(crate) struct Offline<'a> {
    live: &'a Live,
    manifest: &'a Value,
    fate: PodHandling,
    guard: Arc<MajorityGuard>,
    references: Arc<ReferenceGuard>,
    watchdog: Option<String>,
}

impl<'a> Offline<'a> {
    /// `action` is the subject of a sentence, such as "a backup".
    ///
    /// # Errors
    /// The release isn't running, or its data isn't on volumes (exit code 78).
    pub(crate) fn new(live: &'a Live, fate: PodHandling, action: &str) -> Result<Self, Failure> {
        let manifest = &require_running_set(live.release(), live)?.manifest;
        match fate {
            PodHandling::Stays => guards::require_volumes(live, action)?,
            PodHandling::Deleted => guards::require_persistent_data(live, action)?,
        }

        let pods: Vec<&str> = live.names().pods.iter().map(String::as_str).collect();
        let guard = Arc::new(MajorityGuard::new(live, &pods, SmallQueues::Pause, Awaited::Nothing));
        Ok(Self {
            live,
            manifest,
            fate,
            guard,
            references: ReferenceGuard::new(live),
            watchdog: None,
        })
    }

    /// Stops a broker only while the watchdog with this ID is there to start it again.
    pub(crate) fn require_watchdog(&mut self, id: &str) {
        self.watchdog = Some(id.to_owned());
    }

    /// Adds the actions that take one broker offline as soon as no queue needs it. `last_actions`
    /// run right before it stops.
    pub(crate) fn take_one(&self, step: Step, pod: &str, last_actions: Vec<Action>) -> Step {
        let name = pod.to_owned();
        let step = step.then(move |run| backlog::wait_until_drained(run, &name).map(drop));
        let mut step =
            majorities::wait_until_safe_to_stop(step, &self.guard, pod, self.live.size());
        step.is_paced = true;

        let name = pod.to_owned();
        step = step.then(move |run| scheduling::require_node(run, &name));
        step.actions.extend(last_actions);
        self.stop(step, &[pod.to_owned()])
    }

    /// Adds the actions that take all brokers offline. `last_actions` run when the clients are gone.
    pub(crate) fn take_all(&self, mut step: Step, last_actions: Vec<Action>) -> Step {
        let pods = &self.live.names().pods;
        for pod in pods {
            step = step.run(backup::disconnect_clients().op(self.live.target(), pod));
        }
        step.actions.extend(last_actions);
        self.stop(step, pods)
    }

    /// The first pod stops last, so that it has the newest metadata.
    fn stop(&self, mut step: Step, pods: &[String]) -> Step {
        let target = self.live.target();
        if self.fate == PodHandling::Deleted {
            step.guards.push(self.references.clone());
            step.needs_same_node = true;
            step = hold::require_in_template(self.live, step);
            step = statefulset::save_and_remove(self.live, step, self.manifest);
        }

        for pod in pods.iter().rev() {
            let call = backup::stop_broker(self.watchdog.as_deref());
            step = step.run(call.op(target, pod).stopping(&[pod]));

            // The broker is already stopped, so its preStop hook has nothing to wait for.
            if self.fate == PodHandling::Deleted {
                step = step.run(kubectl::delete_pods(target, &[pod], Grace::Short));
            }
        }
        step
    }

    /// Adds the actions that bring these brokers back, and waits until they are ready.
    pub(crate) fn bring_back(&self, step: Step, pods: &[String]) -> Step {
        match self.fate {
            PodHandling::Stays => start_in_pods(self.live, step, pods),
            PodHandling::Deleted => {
                recreate_pods(self.live, step, self.manifest).wait(Condition::Ready(pods.to_vec()))
            }
        }
    }
}

/// Adds the actions that bring all brokers back, no matter how far the interrupted run got.
pub(crate) fn bring_all_back(live: &Live, mut step: Step, fate: PodHandling) -> Step {
    if fate == PodHandling::Deleted
        && let Some(manifest) = live.manifest()
    {
        step = recreate_pods(live, step, &manifest);
    }
    start_in_pods(live, step, &live.names().pods)
}

fn recreate_pods(live: &Live, step: Step, manifest: &Value) -> Step {
    // A helper pod may still have the volume mounted.
    let helpers = helper_pod::delete(live.target(), &live.names().volume_readers);
    let mut step = statefulset::restore(live, step.run(helpers), manifest);
    step.actions.extend(ordered_start::after_cold_backup(live, live.names().pods.len()));
    step
}

/// Starts any of these brokers that are stopped inside their pods, and waits for all of them.
fn start_in_pods(live: &Live, mut step: Step, pods: &[String]) -> Step {
    let start = |pod, wait| backup::start_broker(wait).op(live.target(), pod);

    // Start the others without waiting, because each broker may need its peers in order to boot.
    for pod in pods.iter().skip(1) {
        step = step.try_run(start(pod, Duration::ZERO));
    }
    for pod in pods {
        step = step.repeat(start(pod, Duration::from_secs(20)));
    }
    step.wait(Condition::Ready(pods.to_vec()))
}
