//! Holds brokers back during a recovery, either with the built-in chart's start gate or by leaving
//! their ordinals out of the StatefulSet.

use serde_json::{Value, json};

use super::Recovery;
use crate::diagnosis::outage::strategy::{self, Strategy};
use crate::engine::{Condition, Danger, Loss, Step, Verb};
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::op::Op;
use crate::live::recovery;
use crate::live::state::PodState;
use crate::operations::brokers::{start, statefulset, stuck_pods};
use crate::operations::raw_objects::{pause_rollout, set_replicas};
use crate::system::process::StdinPart;

/// Consecutive ordinals of a StatefulSet.
struct OrdinalRange {
    start: usize,
    count: usize,
}

impl Recovery<'_> {
    /// Returns the steps that hold all brokers back except those that start first.
    pub(super) fn hold_back(&self) -> Result<Vec<Step>, Failure> {
        if !self.has_gate() {
            return Ok(vec![self.hold_back_by_ordinals()?]);
        }

        let mut steps = vec![self.hold_back_at_gate()];
        steps.extend(self.let_first_through());
        Ok(steps)
    }

    fn hold_back_at_gate(&self) -> Step {
        let held = self.held_pods();
        let list = held.join(", ");

        let detail = format!("at the start gate (ConfigMap {})", self.names.start_gate);
        let step = Step::changes(Verb::HOLD_BACK, list, detail).run(self.close_start_gate(&held));
        let mut step = self.delete_separate_volumes(step);

        if self.state.stateful_set.as_ref().is_some_and(|set| set.parallel) {
            if self.would_revert_pods() {
                step = statefulset::recreate(self.state, step, &[], &self.desired);
            }
            self.recreate_pods(step)
        } else {
            self.recreate_statefulset(step, &self.desired, |_| false)
        }
    }

    /// Recreates the StatefulSet with a different start ordinal. It begins with zero replicas,
    /// because an API server that doesn't support `ordinals` would start the pods that must be held
    /// back.
    fn hold_back_by_ordinals(&self) -> Result<Step, Failure> {
        let OrdinalRange { start, count } = self.first_ordinals()?;
        let mut without_replicas = self.without_held_pods()?;
        set_replicas(&mut without_replicas, 0);

        let set = &self.names.stateful_set;
        let list = self.held_pods().join(", ");
        let detail = format!("recreates StatefulSet {set}, starting at pod {set}-{start}");
        let step = Step::changes(Verb::HOLD_BACK, list, detail);
        let step = self
            .recreate_statefulset(step, &without_replicas, |_| false)
            .run(recovery::require_ordinals(self.target, set, start));
        Ok(start::start_first(self.state, step, count))
    }

    /// Returns the step that holds lost members back until the cluster has forgotten them. The
    /// other brokers keep serving clients.
    pub(super) fn hold_back_lost_pods(&self) -> Step {
        let lost = self.still_lost();
        let names = lost.join(", ");
        if !self.has_gate() {
            let step = Step::changes(
                Verb::HOLD_BACK,
                names,
                "until forgotten, by temporarily deleting the StatefulSet",
            );
            let step = statefulset::remove(self.state, step);
            return stuck_pods::delete(self.state, self.delete_separate_volumes(step), &lost);
        }

        let step = Step::changes(Verb::HOLD_BACK, names, "until forgotten by the cluster")
            .run(self.close_start_gate(&lost));
        let step = self.delete_separate_volumes(step);

        let past_the_gate =
            self.pods_where(|pod| lost.contains(&pod.name) && pod.state != PodState::HeldBack);
        stuck_pods::delete(self.state, step, &past_the_gate)
    }

    /// The pods that are held back, sorted by ordinal.
    pub(super) fn held_pods(&self) -> Vec<String> {
        self.names.pods.iter().filter(|pod| !self.details.first.contains(pod)).cloned().collect()
    }

    pub(super) fn has_gate(&self) -> bool {
        self.pod_spec().has_start_gate()
    }

    /// The ordinals of the pods that start first. They must be consecutive, because a StatefulSet
    /// can't have gaps.
    fn first_ordinals(&self) -> Result<OrdinalRange, Failure> {
        let ordinals: Vec<usize> =
            self.details.first.iter().filter_map(|pod| self.ordinal(pod)).collect();
        let start = ordinals.iter().min().copied().unwrap_or(0);
        let count = ordinals.iter().max().copied().unwrap_or(0) + 1 - start;

        if count != ordinals.len() {
            let message = format!(
                "cannot hold back {}: this chart has no start gate, so only the first or \
                 last pods can be left out",
                self.held_pods().join(", ")
            );
            return Err(Failure::before_changes(ErrorKind::Mismatch, message));
        }
        Ok(OrdinalRange { start, count })
    }

    /// Whether blank Khepri members have to start with the others because they can't be held back.
    /// Without a start gate, only pods at either end of the ordinal range can be left out. This is
    /// safe as long as the first pod has data, since it's the only one that forms a new cluster
    /// when it can't find one.
    pub(super) fn cannot_hold_blank_back(&self) -> bool {
        self.input.strategy == Strategy::Together
            && self.details.first.contains(&self.names.pods[0])
            && !self.has_gate()
            && self.first_ordinals().is_err()
    }

    pub(super) fn close_start_gate(&self, pods: &[String]) -> Op {
        let object = recovery::start_gate_config_map(&self.names.start_gate, self.target, pods);
        kubectl::apply(
            self.target,
            &[Kind::ConfigMap.named(&self.names.start_gate)],
            vec![StdinPart::Text(object.to_string())],
        )
    }

    /// Deletes pods that have already started, so that their replacements stop at the closed gate.
    /// Pods that start first are only deleted if they're in back-off or can't run.
    fn recreate_pods(&self, step: Step) -> Step {
        let recreated = self.pods_where(|pod| {
            let starts_first = self.details.first.contains(&pod.name);
            pod.needs_recreation() || (pod.state != PodState::HeldBack && !starts_first)
        });
        let step = stuck_pods::delete(self.state, step, &recreated);

        let replicas = self.state.size();
        if self.state.stateful_set.as_ref().is_some_and(|set| set.replicas < replicas) {
            return start::start_first(self.state, step, self.names.pods.len());
        }
        step
    }

    /// The lost members that the cluster still has to forget, excluding any that already rejoined
    /// during an interrupted run.
    pub(super) fn still_lost(&self) -> Vec<String> {
        if self.is_resumed() {
            strategy::still_missing(self.evidence, &self.details.lost)
        } else {
            self.details.lost.clone()
        }
    }

    /// Deletes the volumes of brokers that started as separate clusters, since their data isn't
    /// part of this one. The claim is deleted first, and Kubernetes removes it once its pod is
    /// gone.
    fn delete_separate_volumes(&self, mut step: Step) -> Step {
        for pod in &self.details.separate_brokers {
            // If an interrupted run already replaced the volume, keep the new one.
            if self.evidence.is_separate_broker(pod)
                && let Some(ordinal) = self.ordinal(pod)
            {
                let claim = &self.names.claims[ordinal];
                step.add_danger(Danger::DeletesData);
                step.effects.push(
                    format!(
                        "PVC {claim} will be deleted, along with everything {pod} received \
                         as a separate cluster"
                    )
                    .into(),
                );
                step = step.loses([Loss::Claim(claim.clone()), Loss::Broker(pod.clone())]);
                step = step.run(recovery::delete_claim(self.target, claim));
            }
        }
        step
    }

    /// Starts any pods that should go first but are waiting at the start gate.
    pub(super) fn let_first_through(&self) -> Option<Step> {
        let pods = self.pods_where(|pod| {
            pod.state == PodState::HeldBack && self.details.first.contains(&pod.name)
        });
        if pods.is_empty() {
            return None;
        }

        let list = pods.join(", ");
        let step = Step::changes(Verb::START, list, "currently held back at the start gate");
        Some(self.release_pods(step, &pods))
    }

    /// The StatefulSet to use while brokers are held back. Without a start gate, it only covers the
    /// ordinals of the pods that start first.
    pub(super) fn without_held_pods(&self) -> Result<Value, Failure> {
        let mut set = self.desired.clone();
        if !self.has_gate() {
            let OrdinalRange { start, count } = self.first_ordinals()?;
            set["spec"]["ordinals"] = json!({"start": start});
            set_replicas(&mut set, count);
        }
        Ok(set)
    }

    pub(super) fn open_gate(&self) -> Step {
        let gate = &self.names.start_gate;
        let step = Step::changes(Verb::OPEN, "the start gate", format!("deletes ConfigMap {gate}"))
            .run(kubectl::delete(self.target, &[Kind::ConfigMap.named(gate)]));
        self.release_pods(step, &self.held_pods())
    }

    /// Opens the start gate from inside each of these pods. Otherwise, they'd wait up to a minute
    /// for the kubelet to sync the ConfigMap.
    pub(super) fn release_pods(&self, mut step: Step, pods: &[String]) -> Step {
        for pod in pods.iter().filter(|pod| self.absence_of(pod).is_none()) {
            step = step.try_run(recovery::open_start_gate(self.target, pod));
        }
        step
    }

    /// Starts these brokers even if the gate would make them wait for a peer. They must be at the
    /// gate or past it.
    pub(super) fn pass_gate(&self, mut step: Step, pods: &[String]) -> Step {
        if !self.pod_spec().prevents_stale_start() {
            return step;
        }

        for pod in pods {
            step = step.repeat(recovery::pass_start_gate(self.target, pod));
        }
        step.wait(Condition::WaitingForPeers(pods.to_vec()))
    }

    pub(super) fn restore_ordinals(&self) -> Step {
        let mut manifest = self.desired.clone();
        if self.uses_force_boot() {
            // The force-booted pod must not be replaced until the others have joined its broker.
            pause_rollout(&mut manifest);
        }

        let set = &self.names.stateful_set;
        let detail = "with all its replicas; running pods are kept";
        let step = Step::changes(Verb::RECREATE, format!("StatefulSet {set}"), detail);
        statefulset::recreate(self.state, step, &[], &manifest)
    }
}
