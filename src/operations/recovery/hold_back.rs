//! Holds brokers back during a recovery: by the start gate of the built-in chart, or by ordinals
//! that the StatefulSet leaves out.

use serde_json::{Value, json};

use super::{Recovery, RecoveryInput};
use crate::chart::ChartRef;
use crate::diagnosis::strategy::{self, Strategy};
use crate::engine::{Impact, Loss, Step};
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::Kind;
use crate::kube::op::Op;
use crate::kube::{kubectl, recovery};
use crate::live::state::PodState;
use crate::operations::brokers::{roll, start, statefulset};
use crate::profile::Release;
use crate::system::process::StdinPart;
use crate::text::{Command, Text, mqctl, text};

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

        let detail = format!("at the start gate, by ConfigMap {}", self.names.start_gate);
        let step = Step::changes(format!("hold back {list}"), detail)
            .run(self.close_start_gate(&held))
            .done(format!("{list} held back"));
        let step = self.delete_separate_volumes(step);

        if self.state.stateful_set.as_ref().is_some_and(|set| set.parallel) {
            self.recreate_pods(step)
        } else {
            self.recreate_statefulset(step, &self.desired, |_| false)
        }
    }

    /// Recreates the StatefulSet with another first ordinal. At first it has no replicas: an API
    /// server that does not know the field `ordinals` would start the pods that must be held back.
    fn hold_back_by_ordinals(&self) -> Result<Step, Failure> {
        let OrdinalRange { start, count } = self.first_ordinals()?;
        let mut without_replicas = self.without_held_pods()?;
        without_replicas["spec"]["replicas"] = json!(0);

        let set = &self.names.stateful_set;
        let list = self.held_pods().join(", ");
        let detail = format!("StatefulSet {set} recreated from ordinal {start} on");
        let step = Step::changes(format!("hold back {list}"), detail);
        let step = self
            .recreate_statefulset(step, &without_replicas, |_| false)
            .run(recovery::require_ordinals(self.target, set, start));
        Ok(start::start_first(self.state, step, count).done(format!("{list} held back")))
    }

    /// Returns the step that holds lost members back until the cluster has forgotten them. The
    /// other brokers keep serving clients.
    pub(super) fn hold_back_lost_pods(&self) -> Step {
        let lost = self.still_lost();
        let names = lost.join(", ");
        if !self.has_gate() {
            let step = Step::changes(
                format!("hold back {names}"),
                "the StatefulSet is absent until it is forgotten",
            )
            .done(format!("{names} held back"));
            let step = statefulset::remove(self.state, step);
            return roll::delete_stuck_pods(self.state, self.delete_separate_volumes(step), &lost);
        }

        let step = Step::changes(format!("hold back {names}"), "until it is forgotten")
            .run(self.close_start_gate(&lost))
            .done(format!("{names} held back"));
        let step = self.delete_separate_volumes(step);

        let past_the_gate =
            self.pods_where(|pod| lost.contains(&pod.name) && pod.state != PodState::HeldBack);
        roll::delete_stuck_pods(self.state, step, &past_the_gate)
    }

    /// Returns the pods that are held back, in the order of their ordinals.
    pub(super) fn held_pods(&self) -> Vec<String> {
        self.names.pods.iter().filter(|pod| !self.details.first.contains(pod)).cloned().collect()
    }

    pub(super) fn has_gate(&self) -> bool {
        self.pod_spec.init_containers.iter().any(|container| container.name == "start-gate")
    }

    /// Returns the ordinals of the pods that start first. They must be consecutive, because a
    /// StatefulSet cannot leave out others.
    fn first_ordinals(&self) -> Result<OrdinalRange, Failure> {
        let ordinals: Vec<usize> =
            self.details.first.iter().filter_map(|pod| self.ordinal(pod)).collect();
        let start = ordinals.iter().min().copied().unwrap_or(0);
        let count = ordinals.iter().max().copied().unwrap_or(0) + 1 - start;

        if count != ordinals.len() {
            let message = format!(
                "{} cannot be held back: this chart has no start gate, and only the first or the \
                 last pods can be left out",
                self.held_pods().join(", ")
            );
            return Err(Failure::before_changes(ErrorKind::Mismatch, message));
        }
        Ok(OrdinalRange { start, count })
    }

    /// Returns whether blank Khepri members start together with the others because they cannot be
    /// held back. Without a start gate, only pods at one end of the ordinals can be left out. It is
    /// safe if the first pod has data: only that pod begins a new cluster if it finds none.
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

    /// Adds the deletion of pods that have already started, so that their successors stop at the
    /// closed gate. Pods that start first are deleted only if they are in back-off or cannot run.
    fn recreate_pods(&self, step: Step) -> Step {
        let recreated = self.pods_where(|pod| {
            let starts_first = self.details.first.contains(&pod.name);
            pod.needs_recreation() || (pod.state != PodState::HeldBack && !starts_first)
        });
        let step = roll::delete_stuck_pods(self.state, step, &recreated);

        let replicas = self.state.size();
        if self.state.stateful_set.as_ref().is_some_and(|set| set.replicas < replicas) {
            return start::start_first(self.state, step, self.names.pods.len());
        }
        step
    }

    /// Returns the lost members that the cluster still has to forget. Those that an interrupted run
    /// has already let join again are left out.
    pub(super) fn still_lost(&self) -> Vec<String> {
        if self.is_resumed() {
            strategy::still_missing(self.evidence, &self.details.lost)
        } else {
            self.details.lost.clone()
        }
    }

    /// Adds the deletion of the volumes of brokers that started as separate clusters: their data is
    /// not part of this cluster. The claim is deleted first, and Kubernetes removes it when its pod
    /// is gone.
    fn delete_separate_volumes(&self, mut step: Step) -> Step {
        for pod in &self.details.separate_brokers {
            // If an interrupted run has already replaced a volume, the new one stays.
            if self.evidence.is_separate_broker(pod)
                && let Some(ordinal) = self.ordinal(pod)
            {
                let claim = &self.names.claims[ordinal];
                step.impact = Impact::Destructive;
                step.effects.push(
                    format!(
                        "claim {claim} is deleted, with all that {pod} got as a cluster of its own"
                    )
                    .into(),
                );
                step = step.loses([Loss::Claim(claim.clone()), Loss::Broker(pod.clone())]);
                step = step.run(recovery::delete_claim(self.target, claim));
            }
        }
        step
    }

    /// Returns the step that starts those of the first pods that are waiting at the start gate.
    fn let_first_through(&self) -> Option<Step> {
        let pods = self.pods_where(|pod| {
            pod.state == PodState::HeldBack && self.details.first.contains(&pod.name)
        });
        if pods.is_empty() {
            return None;
        }

        let list = pods.join(", ");
        let step = Step::changes(format!("start {list}"), "through the start gate");
        Some(self.release_pods(step, &pods).done(format!("{list} started")))
    }

    /// Returns the StatefulSet for the time in which brokers are held back. Without a start gate it
    /// only has the ordinals of the pods that start first.
    pub(super) fn without_held_pods(&self) -> Result<Value, Failure> {
        let mut set = self.desired.clone();
        if !self.has_gate() {
            let OrdinalRange { start, count } = self.first_ordinals()?;
            set["spec"]["ordinals"] = json!({"start": start});
            set["spec"]["replicas"] = json!(count);
        }
        Ok(set)
    }

    pub(super) fn open_gate(&self) -> Step {
        let gate = &self.names.start_gate;
        let step = Step::changes("open the start gate", format!("ConfigMap {gate} is deleted"))
            .run(kubectl::delete(self.target, &[Kind::ConfigMap.named(gate)]));
        self.release_pods(step, &self.held_pods()).done("the start gate is open")
    }

    /// Adds actions that open the start gate in each of these pods. Without them the pods would
    /// wait for up to a minute, until the kubelet shows them the change of the ConfigMap.
    pub(super) fn release_pods(&self, mut step: Step, pods: &[String]) -> Step {
        for pod in pods {
            step = step.try_run(recovery::open_start_gate(self.target, pod));
        }
        step
    }

    pub(super) fn restore_ordinals(&self) -> Step {
        let mut manifest = self.desired.clone();
        if self.uses_force_boot() {
            // The pod with the force boot must not be replaced before the others have joined its
            // broker.
            manifest["spec"]["updateStrategy"] = json!({"type": "OnDelete"});
        }

        let set = &self.names.stateful_set;
        let detail = "recreated with all its ordinals; running pods stay";
        let step = Step::changes(format!("StatefulSet {set}"), detail);
        statefulset::recreate(self.state, step, &[], &manifest)
            .done(format!("StatefulSet {set} has all its ordinals"))
    }
}

/// Returns the error for a missing StatefulSet. Only an installation recreates it, and that starts
/// all brokers together. If this could lose data, the hints say how to hold the brokers back first.
pub(super) fn missing_statefulset_error(input: &RecoveryInput<'_>) -> Failure {
    let Release { profile, target, names } = input.release;
    let name = &profile.name;
    let missing =
        format!("StatefulSet `{}` does not exist, and mqctl has no saved copy", names.stateful_set);

    let Err(why) = strategy::evaluate(Strategy::Together, input.evidence, None).details else {
        return Failure::before_changes(ErrorKind::Mismatch, missing)
            .hint(mqctl!["install", name].comment("creates it and starts all brokers together"));
    };

    let message = format!("{missing}, and an installation {why}");
    let failure = Failure::before_changes(ErrorKind::Mismatch, message);
    let install_and_recover =
        text![mqctl!["install", name, "--timeout", "1m"], "; ", mqctl!["recover", name]];

    if profile.chart == ChartRef::Builtin {
        let print_pods = Command::new(["printf", r"%s\n"]).args(&names.pods);
        let close_gate = target
            .kubectl(&["create", "configmap", &names.start_gate])
            .args(["--from-file=pods=/dev/stdin"]);
        failure
            .hint(text![print_pods, " | ", close_gate].comment("holds all brokers back"))
            .hint(install_and_recover.comment("starts the newest first"))
    } else {
        let effect = format!("in the profile: then only {} starts", names.pods[0]);
        failure
            .hint(Text::setting(profile.in_order_setting()).comment(effect))
            .hint(install_and_recover)
    }
}
