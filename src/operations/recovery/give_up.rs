//! Restores service without the brokers that can't start. Their claims stay, and their pods are held
//! back until `replace` gives them empty volumes.

use serde_json::{Value, json};

use super::{Recovery, RecoveryInput, publish};
use crate::diagnosis::outage::evidence::absence::Absence;
use crate::engine::{Condition, Danger, Loss, Plan, Step, Verb};
use crate::error::{ErrorKind, Failure};
use crate::kube::op::{Effect, Op};
use crate::kube::recovery;
use crate::live::state::PodState;
use crate::operations::brokers::{roll, statefulset};
use crate::rabbitmq::queues::{ClusterQueues, Queue};
use crate::rabbitmq::{membership, pod_of};
use crate::text::Text;
use crate::text::plurals::{count, named};

/// Every step is safe to repeat, so the same plan finishes an interrupted run, renews a hold that
/// was lifted, and starts the survivors after a later outage.
///
/// # Errors
/// One of the lost brokers is in fact running.
pub(super) fn give_up(input: &RecoveryInput<'_>) -> Result<Plan, Failure> {
    let recovery = Recovery::new(input)?;
    recovery.require_lost_are_down()?;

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
    steps.push(recovery.boot_survivors());
    steps.push(recovery.take_over_queues());
    steps.push(recovery.record_serving());

    steps.push(recovery.first_ready());
    steps.push(recovery.verify_brokers());
    steps.push(recovery.verify_queues());

    let precaution = recovery.precaution();
    let mut plan = recovery.into_plan(steps);
    plan.warnings.extend(precaution);
    Ok(plan)
}

/// What happens to the queues without the `lost` pods, in one sentence per kind of loss.
pub(crate) fn consequences(queues: &ClusterQueues, lost: &[String]) -> Vec<String> {
    let pods = lost.join(", ");
    if queues.brokers.is_empty() {
        return vec![
            "Quorum queues and streams keep their messages, except perhaps the newest".to_owned(),
            format!("Classic queues on {pods} come back empty"),
        ];
    }

    let emptied = without_copies(queues, lost);
    let in_minority =
        queues.queues.iter().filter(|it| !it.is_majority(surviving_members(it, lost)));
    let behind = in_minority.count() - emptied.len();

    let mut lines = Vec::new();
    if behind > 0 {
        let queues = count(behind, "replicated queue");
        lines.push(format!("{queues} will keep all messages, except perhaps the newest"));
    }
    if !emptied.is_empty() {
        let queues = count(emptied.len(), "queue");
        lines.push(format!("{queues} will come back empty: {}", named(&emptied)));
    }
    if lines.is_empty() {
        lines.push(format!("No known queue depends on {pods}"));
    }
    lines
}

/// The quoted names of the queues that only the `lost` pods have.
fn without_copies(queues: &ClusterQueues, lost: &[String]) -> Vec<String> {
    let orphans = queues.queues.iter().filter(|queue| surviving_members(queue, lost) == 0);
    orphans.map(|queue| format!("`{queue}`")).collect()
}

fn surviving_members(queue: &Queue, lost: &[String]) -> usize {
    queue.members.iter().filter(|broker| !lost.contains(&pod_of(broker))).count()
}

/// These two steps also serve the strategies for a majority of blank volumes.
impl Recovery<'_> {
    pub(super) fn boot_survivors(&self) -> Step {
        let (survivors, lost) = self.survivors_and_lost();
        let (first, others) = (self.first_pod(), &self.details.first[1..]);
        let pass_gate = |step: Step, pod: &str| {
            if self.pod_spec().prevents_stale_start() && !self.is_on_khepri() {
                return step.repeat(recovery::pass_start_gate(self.target, pod));
            }
            step
        };

        let detail = "may lose the newest queues and users";
        let step = Step::destroys(
            Danger::MayLoseData,
            Verb::FORCE_BOOT,
            self.details.first.join(", "),
            detail,
        );
        let step = pass_gate(step, first)
            .repeat(membership::boot_survivors(&survivors, &lost).op(self.target, first));
        others.iter().map(String::as_str).fold(step, pass_gate)
    }

    pub(super) fn take_over_queues(&self) -> Step {
        let (survivors, lost) = self.survivors_and_lost();
        let pods = &self.details.lost;

        let mut result = format!("Forgot {}", pods.join(", "));
        let emptied = without_copies(self.input.queues, pods);
        if !emptied.is_empty() {
            result += &format!("; now empty: {}", named(&emptied));
        }

        Step::destroys(
            Danger::MayLoseData,
            Verb::FORGET,
            pods.join(", "),
            "moves all queues to the survivors",
        )
        .done(result)
        .effects(consequences(self.input.queues, pods))
        .loses(pods.iter().cloned().map(Loss::Broker))
        .loses([Loss::ReplicatedMessages])
        .repeat(membership::take_over_queues(&survivors, &lost).op(self.target, self.first_pod()))
    }

    /// The brokers' names, such as `rabbit@q-0.q-headless`.
    fn survivors_and_lost(&self) -> (Vec<String>, Vec<String>) {
        let names = |pods: Vec<&String>| pods.iter().map(|it| self.evidence.name_of(it)).collect();
        let (lost, survivors) =
            self.names.pods.iter().partition(|pod| self.details.lost.contains(pod));
        (names(survivors), names(lost))
    }
}

impl Recovery<'_> {
    /// Kubernetes also calls a node unreachable if only its kubelet is, and a journal can be forged.
    pub(super) fn require_lost_are_down(&self) -> Result<(), Failure> {
        let is_absent = |pod: &String| self.absence_of(pod).is_some();
        let mut running = self.input.queues.running.iter().map(|broker| pod_of(broker));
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

        // If its node returns, a pod that is past the gate would start its broker again.
        for pod in self.state.pods.iter().filter(|pod| lost.contains(&pod.name)) {
            let is_before_gate =
                matches!(pod.state, PodState::Unschedulable(_) | PodState::HeldBack);
            if !(is_before_gate && pod.object.spec.has_start_gate()) {
                step = self.delete_lost_pod(step, &pod.name);
            }
        }

        step = roll::delete_stuck_pods(self.state, step, &self.stuck_survivors());
        if is_set_usable { step } else { statefulset::apply(self.state, step, &self.with_gate()) }
    }

    /// The ConfigMap repeats the journal's list, in case the journal is lost.
    fn hold(&self, given_up: &[String]) -> Op {
        let name = &self.names.start_gate;
        let mut gate = recovery::start_gate_config_map(name, self.target, &self.details.lost);
        gate["data"][recovery::GIVEN_UP_KEY] = json!(given_up.join("\n"));
        self.apply_start_gate(&gate).with_effect(Effect::HoldsBrokers)
    }

    pub(super) fn delete_lost_pod(&self, step: Step, pod: &str) -> Step {
        roll::give_up_pod(self.state, step, pod, self.is_beyond_reach(pod))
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
        set["spec"]["updateStrategy"] = json!({"type": "OnDelete"});

        let pod = &mut set["spec"]["template"]["spec"];
        let mut containers = pod["containers"].as_array().into_iter().flatten();
        let broker = containers.find(|it| it["name"] == self.names.container).cloned();
        let mut gate = json!({
            "name": "start-gate",
            "command": ["sh", "-c", include_str!("hold.sh")],
            "env": [{"name": "MQCTL_POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
            "volumeMounts": [{"name": "mqctl-hold", "mountPath": "/mqctl/hold"}],
        });

        // Policies and quotas then treat it like the broker, and a probe finds the data.
        let broker = broker.unwrap_or_default();
        for field in ["image", "imagePullPolicy", "resources", "securityContext"] {
            gate[field] = broker[field].clone();
        }
        for list in ["env", "volumeMounts"] {
            append(&mut gate[list], &broker[list]);
        }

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

    /// What mqctl can neither see nor enforce.
    fn precaution(&self) -> Option<Text> {
        let is_node_lost = |pod: &String| {
            self.is_beyond_reach(pod) || self.absence_of(pod).is_some_and(Absence::is_node_lost)
        };

        let warning = "first make sure that every unreachable node is powered off; otherwise the \
             old brokers could serve clients as a second cluster";
        self.details.lost.iter().any(is_node_lost).then(|| warning.into())
    }
}

/// Either list may be null.
fn append(list: &mut Value, items: &Value) {
    *list = [&*list, items].into_iter().filter_map(Value::as_array).flatten().cloned().collect();
}
