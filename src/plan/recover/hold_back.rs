//! Holds brokers back during a recovery: by the start gate of the built-in chart, or by ordinals that the StatefulSet
//! leaves out. Pure.

use serde_json::{Value, json};

use super::{Recovery, RecoveryInput};
use crate::chart::ChartRef;
use crate::cluster::{Pod, PodState};
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::{Impact, Step};
use crate::profile::Release;
use crate::recovery::strategy::{self, Strategy, StrategyDetails};
use crate::terminal::shell;
use crate::tools::kubectl::{self, recovery};
use crate::tools::process::{CommandSpec, StdinPart};

/// Consecutive ordinals of a StatefulSet.
pub(super) struct OrdinalRange {
    start: usize,
    count: usize,
}

/// Returns the error for a missing StatefulSet. Only an installation recreates it, and that starts all brokers
/// together. If this could lose data, the hints say how to hold the brokers back first.
pub(super) fn missing_statefulset_error(input: &RecoveryInput<'_>) -> Failure {
    let Release { profile, target, names } = input.release;
    let (set, name, pods) = (&names.stateful_set, &profile.name, shell::join(&names.pods));
    let failure = |more: &str| {
        let text = format!("StatefulSet `{set}` does not exist, and mqctl has no saved copy{more}");
        Failure::before_changes(ExitCode::Mismatch, text)
    };
    let Err(why) = strategy::evaluate(Strategy::Together, input.evidence, None).details else {
        return failure("").hint(format!("mqctl install {name}   # creates it and starts all brokers together"));
    };
    let failure = failure(&format!(", and an installation {why}"));
    let then = format!("mqctl install {name} --timeout 1m; mqctl recover {name}");
    if profile.chart != ChartRef::Builtin {
        let (setting, first) = (profile.in_order_setting(), &names.pods[0]);
        return failure.hint(format!("{setting}   # in the profile: then only {first} starts")).hint(then);
    }
    let hold = target.kubectl(&["create", "configmap", &names.start_gate]);
    failure
        .hint(format!("printf '%s\\n' {pods} | {hold} --from-file=pods=/dev/stdin   # holds all brokers back"))
        .hint(format!("{then}   # starts the newest first"))
}

impl Recovery<'_> {
    /// Returns the pods that are held back, in the order of their ordinals.
    pub(super) fn held(&self) -> Vec<String> {
        self.names.pods.iter().filter(|pod| !self.input.way.first.contains(pod)).cloned().collect()
    }

    /// Returns whether the chart has a start gate.
    pub(super) fn has_gate(&self) -> bool {
        self.pod_spec.init_containers.iter().any(|container| container.name == "start-gate")
    }

    /// Returns the ordinals of the pods that start first. They must be consecutive, because a StatefulSet cannot leave
    /// out others.
    fn first_ordinals(&self) -> Result<OrdinalRange, Failure> {
        let place = |pod: &String| self.ordinal(pod);
        let places: Vec<usize> = self.input.way.first.iter().filter_map(place).collect();
        let start = places.iter().min().copied().unwrap_or(0);
        let count = places.iter().max().copied().unwrap_or(0) + 1 - start;
        if count == places.len() {
            return Ok(OrdinalRange { start, count });
        }
        let text = format!(
            "{} cannot be held back: this chart has no start gate, and only the first or the last pods can be left out",
            self.held().join(", ")
        );
        Err(Failure::before_changes(ExitCode::Mismatch, text))
    }

    /// Returns whether blank Khepri members start together with the others because they cannot be held back. Without a
    /// start gate, only pods at one end of the ordinals can be left out. It is safe if the first pod has data: only
    /// that pod begins a new cluster if it finds none.
    pub(super) fn cannot_hold_blank_back(&self) -> bool {
        let StrategyDetails { first, .. } = self.input.way;
        let begins = first.contains(&self.names.pods[0]);
        self.input.strategy == Strategy::Together && begins && !self.has_gate() && self.first_ordinals().is_err()
    }

    /// Returns the steps that hold all brokers back except those that start first.
    pub(super) fn hold_back(&self) -> Result<Vec<Step>, Failure> {
        if !self.has_gate() {
            return Ok(vec![self.by_ordinals(&self.first_ordinals()?, self.without_held()?)]);
        }
        let held = self.held();
        let title = format!("hold back {}", held.join(", "));
        let mut step = Step::changes(title, format!("at the start gate, by ConfigMap {}", self.names.start_gate))
            .done(format!("{} held back", held.join(", ")))
            .run(self.close_start_gate(&held));
        let parallel = self.input.state.stateful_set.as_ref().is_some_and(|set| set.parallel);
        step = self.delete_separate_volumes(step);
        step =
            if parallel { self.recreate_pods(step) } else { self.recreate_statefulset(step, &self.desired, |_| false) };
        Ok(std::iter::once(step).chain(self.let_first_through()).collect())
    }

    pub(super) fn close_start_gate(&self, pods: &[String]) -> CommandSpec {
        let object = recovery::start_gate_config_map(&self.names.start_gate, self.target, pods);
        kubectl::apply(self.target, vec![StdinPart::Text(object.to_string())])
    }

    /// Adds the deletion of pods that have already started, so that their successors stop at the closed gate. Pods that
    /// start first are deleted only if they are in back-off or cannot run.
    fn recreate_pods(&self, step: Step) -> Step {
        let first = |pod: &Pod| self.input.way.first.contains(&pod.name);
        let again = self.pods_where(|pod| pod.needs_recreation() || (pod.state != PodState::HeldBack && !first(pod)));
        let mut step = self.delete_pods(step, &again);
        if self.input.state.stateful_set.as_ref().is_some_and(|set| set.replicas < self.replicas()) {
            step = step.run(kubectl::scale(self.target, self.replicas()));
        }
        step
    }

    /// Returns the lost members that the cluster still has to forget. Those that an interrupted run has already let
    /// join again are left out.
    pub(super) fn still_lost(&self) -> Vec<String> {
        let lost = &self.input.way.lost;
        if self.input.noted.is_none() { lost.clone() } else { strategy::still_missing(self.input.evidence, lost) }
    }

    /// Returns the step that holds lost members back until the cluster has forgotten them. The other brokers keep
    /// serving clients.
    pub(super) fn hold_back_lost_pods(&self) -> Result<Step, Failure> {
        let lost = self.still_lost();
        if !self.has_gate() {
            let text = format!(
                "{} cannot be held back while other brokers run: this chart has no start gate",
                lost.join(", ")
            );
            return Err(Failure::before_changes(ExitCode::Mismatch, text));
        }
        let existing = self.pods_where(|pod| lost.contains(&pod.name) && pod.state != PodState::HeldBack);
        let step = Step::changes(format!("hold back {}", lost.join(", ")), "until it is forgotten")
            .done(format!("{} held back", lost.join(", ")))
            .run(self.close_start_gate(&lost));
        Ok(self.delete_pods(self.delete_separate_volumes(step), &existing))
    }

    /// Adds the deletion of the volumes of brokers that started as separate clusters: their data is not part of this
    /// cluster. The claim is deleted first, and Kubernetes removes it when its pod is gone.
    fn delete_separate_volumes(&self, step: Step) -> Step {
        let claim = |pod: &String| self.ordinal(pod).map(|n| &self.names.claims[n]);
        // If an interrupted run has already replaced a volume, the new one stays.
        let is_separate =
            |pod: &&String| self.input.evidence.nodes.iter().any(|node| node.pod == **pod && node.is_separate_broker);
        let claims = self.input.way.separate_brokers.iter().filter(is_separate).filter_map(claim);
        claims.fold(step, |mut step, claim| {
            step.impact = Impact::Destructive;
            step.run(recovery::delete_claim(self.target, claim))
        })
    }

    /// Returns the step that starts those of the first pods that are waiting at the start gate.
    fn let_first_through(&self) -> Option<Step> {
        let pods = self.pods_where(|pod| pod.state == PodState::HeldBack && self.input.way.first.contains(&pod.name));
        if pods.is_empty() {
            return None;
        }
        let step = Step::changes(format!("start {}", pods.join(", ")), "through the start gate");
        Some(self.release_pods(step, &pods).done(format!("{} started", pods.join(", "))))
    }

    /// Returns the StatefulSet for the time in which brokers are held back. Without a start gate it only has the
    /// ordinals of the pods that start first.
    pub(super) fn without_held(&self) -> Result<Value, Failure> {
        let mut part = self.desired.clone();
        if !self.has_gate() {
            let block = self.first_ordinals()?;
            part["spec"]["ordinals"] = json!({"start": block.start});
            part["spec"]["replicas"] = json!(block.count);
        }
        Ok(part)
    }

    /// Returns the step that recreates the StatefulSet with another first ordinal. At first it has no replicas: an API
    /// server that does not know the field `ordinals` would start the pods that must be held back.
    fn by_ordinals(&self, block: &OrdinalRange, mut part: Value) -> Step {
        part["spec"]["replicas"] = json!(0);
        let (target, set) = (self.target, &self.names.stateful_set);
        let title = format!("hold back {}", self.held().join(", "));
        let step = Step::changes(title, format!("StatefulSet {set} recreated from ordinal {} on", block.start));
        let count = u32::try_from(block.count).unwrap_or(u32::MAX);
        self.recreate_statefulset(step, &part, |_| false)
            .run(recovery::require_ordinals(target, set, block.start))
            .run(kubectl::scale(target, count))
            .done(format!("{} held back", self.held().join(", ")))
    }

    pub(super) fn open_gate(&self) -> Step {
        let hold = format!("configmap/{}", self.names.start_gate);
        let step = Step::changes("open the start gate", format!("ConfigMap {} is deleted", self.names.start_gate))
            .run(kubectl::delete(self.target, &[hold]));
        self.release_pods(step, &self.held()).done("the start gate is open")
    }

    /// Adds actions that open the start gate in each of these pods. Without them the pods would wait for up to a
    /// minute, until the kubelet shows them the change of the ConfigMap.
    pub(super) fn release_pods(&self, step: Step, pods: &[String]) -> Step {
        let open = |step: Step, pod: &String| step.try_run(recovery::open_start_gate(self.target, pod));
        pods.iter().fold(step, open)
    }

    /// Returns the step that recreates the StatefulSet with all its ordinals.
    pub(super) fn restore_ordinals(&self) -> Step {
        let (target, set) = (self.target, &self.names.stateful_set);
        let mut whole = self.desired.clone();
        if self.uses_force_boot() {
            // The pod with the force boot must not be replaced before the others have joined its broker.
            whole["spec"]["updateStrategy"] = json!({"type": "OnDelete"});
        }
        Step::changes(format!("StatefulSet {set}"), "recreated with all its ordinals; running pods stay")
            .run(recovery::delete_statefulset_keep_pods(target, set))
            .run(self.apply(&whole))
            .try_run(self.mark())
            .done(format!("StatefulSet {set} has all its ordinals"))
    }
}
