//! Starts all brokers together, and recreates pods that can't start on their own.

use serde_json::Value;

use super::{Recovery, RecoveryInput};
use crate::chart::ChartRef;
use crate::diagnosis::outage::evidence::BrokerEvidence;
use crate::diagnosis::outage::evidence::broker_reading::MetadataStore;
use crate::diagnosis::outage::strategy::Strategy;
use crate::engine::{Step, Verb};
use crate::kube::objects::pod::PodSpec;
use crate::live::state::{BrokerPod, PodState};
use crate::operations::brokers::missing_pods::{self, CreateMissingPods};
use crate::operations::brokers::{start, stuck_pods};
use crate::rabbitmq::membership;

/// Whether all brokers can start together without a change to their ordered StatefulSet.
/// `afterward` is that StatefulSet as the recovery has to leave it.
pub(super) fn can_create_missing_pods(input: &RecoveryInput<'_>, afterward: &Value) -> bool {
    let RecoveryInput { release, state, evidence, details, .. } = *input;
    let Some(set) = &state.stateful_set else { return false };

    // The built-in chart is meant to be Parallel, so its StatefulSet is recreated for good.
    let is_ordinary = input.strategy == Strategy::Together
        && details.first.is_empty()
        && input.helper_pods
        && release.profile.chart != ChartRef::Builtin;
    let is_set_intact =
        !set.parallel && set.is_observed() && set.manifest["spec"] == afterward["spec"];

    // A broker whose volume couldn't be read may still be running on an unreachable node.
    let are_all_accounted_for = state.journal.given_up.is_empty()
        && evidence.nodes.iter().all(|node| node.absence.is_none() && !node.is_unknown());

    // During a rollout, only a pod from the older template shows what the missing ones last ran.
    let image_of = |pod: &PodSpec| pod.container(&release.names.container)?.image.clone();
    let is_older_image_known = set.current_revision == set.revision
        || state.pods.iter().any(|pod| pod.revision == set.current_revision);
    let keeps_version = is_older_image_known
        && state.pods.iter().all(|pod| image_of(&pod.object.spec) == image_of(set.pod_spec()))
        && !state.pods.iter().filter_map(BrokerPod::tag).any(|tag| state.is_other_series(tag));

    // Kubernetes creates the first pod by itself. Any other one may be missing, or get deleted.
    let can_create_all = (1..release.names.pods.len())
        .all(|ordinal| missing_pods::can_create(state, &release.names, ordinal));

    is_ordinary && is_set_intact && are_all_accounted_for && keeps_version && can_create_all
}

impl Recovery<'_> {
    pub(super) fn start_together(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        steps.extend(self.remove_leftover_force_load());
        steps.extend(super::publish(self.input.release, self.state));

        let open_gate = self.state.pods_held_back.then(|| self.open_gate());
        match &self.state.stateful_set {
            Some(set)
                if set.parallel && !self.has_leftover_changes() && !self.would_revert_pods() =>
            {
                steps.extend(open_gate);
                steps.extend(self.recreate_stuck_pods());
                if set.replicas < self.state.size() {
                    steps.push(self.scale_up());
                }
            }
            Some(_) if can_create_missing_pods(self.input, &self.afterward) => {
                steps.extend(self.recreate_stuck_pods());

                let detail = "now, instead of one after the other; the StatefulSet is unchanged";
                let create = Step::changes(Verb::CREATE, "the missing pods", detail);
                steps.push(create.action(CreateMissingPods));
            }
            _ => {
                // Remove any leftover force boot from the pods before the gate lets them start.
                steps.push(self.save_progress());
                steps.push(self.recreate_as_parallel());
                steps.extend(open_gate);
            }
        }

        steps.extend(self.wake_khepri_leader());
        steps.push(self.all_ready());
        steps
    }

    /// An idle leader assumes that a stopped member still has the whole log, and sends it nothing.
    /// This isn't needed without a majority, because a newly elected leader checks every member.
    fn wake_khepri_leader(&self) -> Option<Step> {
        let running = self
            .evidence
            .pods_where(|node| node.runs && node.store() == Some(MetadataStore::Khepri));
        let has_leader = 2 * running.len() > self.evidence.nodes.len();
        if !has_leader || self.evidence.healthy() {
            return None;
        }

        let detail = "a no-op write makes it send what the others are missing";
        let step = Step::changes(Verb::WAKE, "the Khepri leader", detail)
            .try_run(membership::write_to_khepri().op(self.target, &running[0]))
            .done("Asked the Khepri leader to send its log");
        Some(step)
    }

    /// Whether an earlier run left a force boot or missing ordinals in the StatefulSet.
    fn has_leftover_changes(&self) -> bool {
        let fields = ["/spec/template", "/spec/ordinals", "/spec/updateStrategy"];
        fields.iter().any(|field| self.has_earlier_run_changed(field))
    }

    /// Recreates the pods together, so that none waits longer than the others.
    fn recreate_stuck_pods(&self) -> Option<Step> {
        let pods = self.pods_where(|pod| {
            // Brokers that could not find each other do not try again.
            let is_isolated =
                self.state.hides_not_ready_pods && matches!(pod.state, PodState::Booting(_));
            pod.needs_recreation() || is_isolated || self.needs_restart(&pod.name)
        });
        if pods.is_empty() {
            return None;
        }

        let list = pods.join(", ");
        let step = Step::changes(Verb::RECREATE, list, "starts RabbitMQ again; volumes are kept");
        Some(stuck_pods::delete(self.state, step, &pods))
    }

    fn needs_restart(&self, pod: &str) -> bool {
        self.needs_repair(pod) || self.evidence.node(pod).is_some_and(BrokerEvidence::is_stopped)
    }

    fn scale_up(&self) -> Step {
        let step = Step::changes(Verb::START, "all brokers", "");
        start::start_first(self.state, step, self.names.pods.len())
    }

    /// The StatefulSet is recreated because `podManagementPolicy` is immutable.
    fn recreate_as_parallel(&self) -> Step {
        let object = format!("StatefulSet {}", self.names.stateful_set);
        let step =
            Step::changes(Verb::RECREATE, object, "as Parallel, so that all pods start together");

        // A waiting broker continues when the others start. Its pod must be recreated if it has a
        // leftover force boot, or if the broker can no longer find its peers.
        let can_continue = !self.has_leftover_changes() && !self.state.hides_not_ready_pods;
        self.recreate_statefulset(step, &self.desired, |pod| {
            can_continue
                && matches!(pod.state, PodState::Booting(_))
                && !self.needs_restart(&pod.name)
        })
    }
}
