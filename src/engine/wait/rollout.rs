//! Reads the progress of a release's pods, once per poll.

use std::collections::BTreeMap;

use anyhow::Result;

use super::fetch_objects;
use crate::engine::Plan;
use crate::engine::execution::Execution;
use crate::kube::objects::Event;
use crate::kube::{kubectl, objects};
use crate::live::MAX_BROKERS;
use crate::live::logs::LogReader;
use crate::live::observe::events;
use crate::live::state::{BrokerPod, BrokerSet, PodState};
use crate::system::character_codes;

/// The StatefulSet and its pods at one point in time.
pub(super) struct Rollout {
    pub(super) stateful_set: Option<BrokerSet>,
    /// Sorted by name. Includes pods that should exist but don't.
    pub(super) pods: Vec<BrokerPod>,
    /// The logs of booting or crashed brokers, keyed by pod name. They may contain secrets.
    pub(super) logs: BTreeMap<String, String>,
}

impl Rollout {
    /// Returns `None` if the API server gave no usable response. `last` is the previous poll's
    /// result.
    pub(super) fn fetch(run: &Execution<'_>, last: Option<&Self>) -> Result<Option<Self>> {
        let Plan { target, names, .. } = run.plan;
        let Some(listed) = fetch_objects(run, &kubectl::list(target, "statefulsets,pods"))? else {
            return Ok(None);
        };

        let mut stateful_set = None;
        let mut pods = Vec::new();
        for object in &listed {
            let name = objects::name(object);
            match objects::kind(object) {
                "StatefulSet" if name == names.stateful_set => {
                    stateful_set = Some(BrokerSet::read(object)?);
                }
                "Pod" if names.is_broker_pod(name) => {
                    pods.push(BrokerPod::read(object, &target.container)?);
                }
                _ => {}
            }
        }

        // Before a scale-down, the StatefulSet has more pods than the plan.
        let replicas = stateful_set.as_ref().map_or(0, |set| set.replicas.min(MAX_BROKERS));
        let more =
            (names.pods.len()..replicas as usize).map(|it| format!("{}-{it}", names.stateful_set));
        for name in names.pods.iter().cloned().chain(more) {
            if !pods.iter().any(|pod| pod.name == name) {
                pods.push(BrokerPod::missing(&name));
            }
        }
        pods.sort_by(|left, right| left.name.cmp(&right.name));

        pods.retain(|pod| !target.given_up.contains(&pod.name));
        if let Some(set) = &mut stateful_set {
            set.leave_out(&target.given_up, &pods);
        }

        let mut logs = LogReader::new(&run.context.tools, target).read_boot_phases(&mut pods);
        for log in logs.values_mut() {
            *log = character_codes::long_log_as_text(log);
        }

        // Most pods get their container between two polls, so only read the events if one didn't.
        let lacked_container = last.is_some_and(|last| last.pods.iter().any(lacks_container));
        if lacked_container && pods.iter().any(lacks_container) {
            explain_by_events(run, &mut pods);
        }
        Ok(Some(Self { stateful_set, pods, logs }))
    }

    /// Whether the pod was created from an earlier template.
    pub(super) fn is_outdated(&self, pod: &BrokerPod) -> bool {
        self.stateful_set.as_ref().is_some_and(|set| set.is_newer_than(pod))
    }
}

fn lacks_container(pod: &BrokerPod) -> bool {
    matches!(pod.state, PodState::Creating(_) | PodState::Rejected(_) | PodState::Missing)
}

/// Uses events to explain why pods aren't starting. A pod with no container yet gets its latest
/// event, such as an image pull or a missing volume. A pod that the API server rejected gets the
/// reason, such as a quota or a policy.
fn explain_by_events(run: &Execution<'_>, pods: &mut [BrokerPod]) {
    let events: Vec<Event> = run.context.tools.api(&run.plan.target).list().visible();

    for pod in pods {
        let state = match pod.state {
            PodState::Creating(_) => {
                events::newest_message(&events, &pod.uid).map(PodState::Creating)
            }
            PodState::Missing => events::pod_rejection(&events, &pod.name).map(PodState::Rejected),
            _ => None,
        };
        if let Some(state) = state {
            pod.state = state;
        }
    }
}
