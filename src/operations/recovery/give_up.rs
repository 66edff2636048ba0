//! Restores service without the brokers that can't start. Their claims stay, and they're held back
//! and fenced off until `replace` gives them empty volumes.

use anyhow::Result;
use serde_json::{Value, json};

use super::{Recovery, RecoveryInput, publish};
use crate::diagnosis::outage::evidence::absence::Absence;
use crate::diagnosis::outage::strategy::Strategy;
use crate::engine::helper_pod;
use crate::engine::{Action, Condition, Plan, Step, Verb};
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::op::Op;
use crate::live::Live;
use crate::live::journal::recovery::CutOffBroker;
use crate::live::recovery;
use crate::live::state::{BrokerPod, ClusterState, PodState};
use crate::operations::brokers::{statefulset, stuck_pods};
use crate::operations::raw_objects::{container_mut, pause_rollout};
use crate::profile::Release;
use crate::rabbitmq::pod_of;
use crate::system::timestamp::Timestamp;
use crate::text::{mqctl, text};

/// What the fence can't prevent.
pub(crate) const IF_ONLY_CUT_OFF: &str = "brokers that are only cut off keep their clients and \
     go on confirming messages, which the survivors never get";

/// Every step is safe to repeat, so the same plan finishes an interrupted run, renews a hold that
/// was lifted, and starts the survivors after a later outage.
///
/// # Errors
/// One of the lost brokers is in fact running.
pub(super) fn give_up(input: &RecoveryInput<'_>) -> Result<Plan, Failure> {
    let recovery = Recovery::new(input)?;
    recovery.require_lost_are_down()?;

    if recovery.only_lacks_fence() {
        let steps = vec![recovery.store_fence(), recovery.close_fence()];
        let mut plan = recovery.into_give_up_plan(steps);
        "Close the fence".clone_into(&mut plan.summary);
        return Ok(plan);
    }

    let mut steps = Vec::new();
    steps.extend(recovery.restore_secrets()?);
    steps.extend(publish(input.release, input.state));
    steps.push(recovery.save_progress());

    steps.push(recovery.hold_back_for_good());
    steps.extend(recovery.let_first_through());
    steps.extend(recovery.repair_volumes()?);
    steps.extend(recovery.wait_for_survivors());

    // Up to here, the old cluster could still come back.
    steps.push(recovery.record_given_up());
    steps.push(recovery.store_fence());
    steps.push(recovery.boot_survivors());
    steps.push(recovery.take_over_queues());
    steps.push(recovery.record_serving());

    steps.push(recovery.first_ready());
    steps.push(recovery.verify_brokers());
    steps.push(recovery.verify_queues());

    Ok(recovery.into_give_up_plan(steps))
}

/// Plans to replace a damaged record with the brokers that are in fact held back. The start gate
/// and the fences stay as they are.
pub(crate) fn correct_record(command: &'static str, live: &Live) -> Plan {
    let Release { profile, target, names } = live.release();
    let held = live.journal.given_up.clone();
    let gate = Kind::ConfigMap.named(&names.start_gate);

    // The ConfigMap may not exist.
    let patch = json!({"data": {recovery::GIVEN_UP_KEY: held.join("\n")}});
    let step = Step::changes(Verb::CLEAR, "the damaged record", "no broker starts or stops")
        .try_run(kubectl::merge(target, &gate, &patch))
        .record(target, move |journal| journal.given_up.clone_from(&held));

    Plan {
        summary: "Drop the record of given-up brokers".to_owned(),
        next_steps: vec![text!["Next: ", mqctl!["doctor", profile.name]]],
        ..Plan::new(command, live.release(), live, vec![step])
    }
}

/// The brokers that giving up would leave running if their nodes are only cut off.
pub(crate) fn cut_off_brokers(input: &RecoveryInput<'_>) -> Vec<CutOffBroker> {
    Recovery::new(input).map(|recovery| recovery.cut_off_brokers()).unwrap_or_default()
}

impl Recovery<'_> {
    /// Kubernetes also calls a node unreachable if only its kubelet is, and a journal can be forged.
    pub(super) fn require_lost_are_down(&self) -> Result<(), Failure> {
        let is_absent = |pod: &String| self.absence_of(pod).is_some();
        let mut running =
            self.input.queues.iter().flat_map(|it| &it.running).map(|broker| pod_of(broker));
        let Some(pod) = running.find(|pod| self.details.lost.contains(pod) && is_absent(pod))
        else {
            return Ok(());
        };

        let message = format!("`{pod}` is still running, and the other brokers can reach it");
        Err(Failure::before_changes(ErrorKind::Mismatch, message))
    }

    pub(super) fn absence_of(&self, pod: &str) -> Option<Absence> {
        self.evidence.node(pod)?.absence
    }

    /// Whether the recovery had finished, and a survivor has since restarted without its fence.
    fn only_lacks_fence(&self) -> bool {
        self.state.awaits_replacements()
            && self.details.lost == self.state.journal.given_up
            && self.details.first.iter().all(|pod| self.serves_clients(pod))
    }

    /// `None` if no broker is given up, or the record of when is lost.
    pub(super) fn given_up_at(&self) -> Option<Timestamp> {
        if self.state.journal.given_up.is_empty() {
            return (self.input.strategy == Strategy::GiveUp).then_some(self.evidence.taken);
        }
        self.input.in_progress?.given_up_at
    }

    fn hold_back_for_good(&self) -> Step {
        let lost = &self.details.lost;
        let close_gate = self.hold(&self.state.journal.given_up);
        let detail = "until replaced; no volume is touched";
        let mut step = Step::changes(Verb::HOLD_BACK, lost.join(", "), detail).run(close_gate);

        let is_set_usable = self.state.stateful_set.as_ref().is_some_and(|set| {
            set.parallel && set.replicas == self.state.size() && set.pod_spec().has_start_gate()
        }) && !self.would_revert_pods();
        if !is_set_usable {
            step = statefulset::remove(self.state, step);
        }
        step = stuck_pods::delete(self.state, step, &self.stuck_survivors());
        step = stuck_pods::delete(self.state, step, &self.state.placeholder_pods);
        if !is_set_usable {
            step = statefulset::apply(self.state, step, &self.with_gate());
        }

        // If its node returns, a pod that is past the gate would start its broker again. These go
        // last, because until now someone else may have recreated one from the old template.
        let waits = |pod: &BrokerPod| {
            matches!(pod.state, PodState::Unschedulable(_) | PodState::HeldBack)
                && pod.is_before_gate()
        };
        for name in lost {
            let pod = self.state.pods.iter().find(|pod| pod.name == *name);
            if !(is_set_usable && pod.is_none_or(waits)) {
                step = self.delete_lost_pod(step, name);
            }
        }
        step.action(require_held(lost.clone()))
    }

    fn hold(&self, given_up: &[String]) -> Op {
        recovery::hold(&self.names.start_gate, self.target, &self.details.lost, given_up)
    }

    pub(super) fn delete_lost_pod(&self, step: Step, pod: &str) -> Step {
        stuck_pods::give_up(self.state, step, pod, self.is_beyond_reach(pod))
    }

    /// Whether the pod is on a node where not even a helper pod would run.
    pub(super) fn is_beyond_reach(&self, pod: &str) -> bool {
        self.state.pods.iter().filter(|it| it.name == pod).any(|it| {
            let is_blocked = it.node.is_some() && self.absence_of(pod) == Some(Absence::Blocked);
            it.state == PodState::NodeLost || is_blocked
        })
    }

    fn stuck_survivors(&self) -> Vec<String> {
        self.pods_where(|pod| self.details.first.contains(&pod.name) && pod.needs_recreation())
    }

    /// The StatefulSet with a start gate, which is added if the chart has none. Unlike a range of
    /// ordinals, a gate can hold back any pods. `OnDelete` keeps the survivors from restarting.
    fn with_gate(&self) -> Value {
        let mut set = self.desired.clone();
        if self.has_gate() {
            return set;
        }
        pause_rollout(&mut set);

        let mut gate = json!({
            "name": "start-gate",
            "command": ["sh", "-c", include_str!("hold.sh")],
            "env": [{"name": "MQCTL_POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
            "volumeMounts": [{"name": "mqctl-hold", "mountPath": "/mqctl/hold"}],
        });

        // Policies and quotas then treat it like the broker, and a probe finds the data.
        let broker = helper_pod::container(&self.desired, &self.names.container);
        for field in ["image", "imagePullPolicy", "resources", "securityContext"] {
            gate[field] = broker[field].clone();
        }
        for list in ["env", "volumeMounts"] {
            append(&mut gate[list], &broker[list]);
        }

        // This makes a new pod read the fence file before RabbitMQ starts.
        let flags = format!("-run file eval {}", self.names.fence_file());
        if let Some(broker) = container_mut(&mut set, &self.names.container) {
            prepend_variable(&mut broker["env"], "ERL_AFLAGS", &flags);
        }

        let pod = &mut set["spec"]["template"]["spec"];
        let source = json!({"name": self.names.start_gate, "optional": true});
        append(&mut pod["volumes"], &json!([{"name": "mqctl-hold", "configMap": source}]));

        // It comes last, because mounting a `subPath` creates directories that the chart may want to.
        append(&mut pod["initContainers"], &json!([gate]));
        set
    }

    /// `None` if their Erlang VMs are already up.
    fn wait_for_survivors(&self) -> Option<Step> {
        let starting = self.evidence.pods_where(|node| {
            let has_vm = node.runs || (node.phase.is_some() && node.started.is_none());
            self.details.first.contains(&node.pod) && (!has_vm || self.needs_repair(&node.pod))
        });
        if starting.is_empty() {
            return None;
        }

        let step = Step::reads(Verb::WAIT_FOR, starting.join(", "), "");
        Some(step.wait(if self.is_on_khepri() {
            Condition::LoadingMetadata(starting)
        } else {
            Condition::WaitingForPeers(starting)
        }))
    }

    fn record_given_up(&self) -> Step {
        let lost = self.details.lost.clone();
        Step::changes(Verb::RECORD, "the brokers that are given up", "in the journal")
            .record(self.target, move |journal| journal.given_up.clone_from(&lost))
            .run(self.hold(&self.details.lost))
            .internal()
    }

    fn record_serving(&self) -> Step {
        Step::changes(Verb::RECORD, "the result", "in the journal")
            .record(self.target, |journal| {
                if let Some(recovery) = &mut journal.recovery {
                    recovery.is_serving = true;
                }
            })
            .internal()
    }

    fn into_give_up_plan(self, steps: Vec<Step>) -> Plan {
        let mut warnings = Vec::from_iter(self.fence_warning());
        let may_run = self.cut_off_brokers().iter().any(|broker| !broker.is_gone);
        if may_run && self.evidence.has_lost_node() {
            let warning = format!("power off the unreachable nodes if you can: {IF_ONLY_CUT_OFF}");
            warnings.push(warning.into());
        }

        let mut plan = self.into_plan(steps);
        plan.warnings.extend(warnings);
        plan
    }
}

/// Reads the hold back from the pods themselves.
fn require_held(pods: Vec<String>) -> Action {
    Action::call(move |run| {
        let Plan { target, names, .. } = run.plan;
        let mut wanted = vec![
            Kind::StatefulSet.named(&names.stateful_set).to_string(),
            Kind::ConfigMap.named(&names.start_gate).to_string(),
        ];
        wanted.extend(pods.iter().map(|pod| Kind::Pod.named(pod).to_string()));

        let found = run.read(&kubectl::get(target, &wanted)).require()?;
        let state = ClusterState::from_objects(&found, names)?;
        let Some(pod) = pods.iter().find(|pod| !state.is_held(pod)) else { return Ok(()) };

        let message = format!("something else removed the start gate from `{pod}`");
        Err(Failure::new(ErrorKind::Mismatch, message)
            .hint("pause whatever deploys the StatefulSet, then run the same command again")
            .into())
    })
}

/// Adds the words in front of any value that the variable already has.
fn prepend_variable(variables: &mut Value, name: &str, words: &str) {
    let mut existing = variables.as_array_mut().into_iter().flatten();
    match existing.find(|variable| variable["name"] == name) {
        // A value from a Secret or ConfigMap can't be extended. The probe then reports the gap.
        Some(variable) => {
            if let Some(value) = variable["value"].as_str() {
                variable["value"] = json!(format!("{words} {value}"));
            }
        }
        None => append(variables, &json!([{"name": name, "value": words}])),
    }
}

/// Either list may be null.
fn append(list: &mut Value, items: &Value) {
    *list = [&*list, items].into_iter().filter_map(Value::as_array).flatten().cloned().collect();
}
