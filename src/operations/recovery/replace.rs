//! Discards one broker's data and has it rejoin the running cluster.
//!
//! The StatefulSet is deleted while the cluster forgets the broker. With any chart, that keeps the
//! pod from coming back while the others keep running.

use super::backup_data::COPY_SECONDS;
use super::queues::repair::RestoreMembers;
use super::{Recovery, RecoveryInput};
use crate::engine::{Condition, Impact, Loss, Plan, Step, Verb};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::Kind;
use crate::kube::op::Effect;
use crate::kube::{kubectl, recovery};
use crate::live::state::PodState;
use crate::operations::brokers::{roll, statefulset};
use crate::rabbitmq::queues::{ClusterQueues, Queue, QueueType};
use crate::rabbitmq::{membership, pod_of};
use crate::system::units::{count, named};
use crate::text::{mqctl, text};

/// `queues` comes from one of the remaining brokers. After an interruption, the plan starts over,
/// since every step is safe to repeat.
///
/// # Errors
/// The other brokers can't continue without this one, or it's still running on an unresponsive
/// node.
pub fn replace(input: &RecoveryInput<'_>, queues: &ClusterQueues) -> Result<Plan, Failure> {
    let recovery = Recovery::new(input)?;
    let pod = input.details.lost.first().map_or("", String::as_str);
    let replacement = Replacement { recovery: &recovery, queues, pod };
    replacement.require_others_healthy()?;

    let mut steps = Vec::new();
    steps.extend(recovery.count_messages());
    steps.extend(recovery.restore_secrets()?);
    steps.push(recovery.save_progress());

    // The broker leaves.
    steps.push(replacement.stop_broker());
    steps.push(replacement.forget());
    steps.push(replacement.empty_volume());

    // It rejoins. From here on, a plain `recover` can finish the job.
    steps.push(replacement.start_broker());
    steps.push(recovery.delete_progress());
    steps.push(replacement.restore_members());
    steps.push(recovery.verify_brokers());
    steps.push(recovery.verify_queues());

    let next_steps = vec![text!["Replaced ", pod, "."]];
    let mut plan = Plan { next_steps, ..recovery.into_plan(steps) };
    plan.warnings.extend(queues.stream_warning());
    Ok(plan)
}

struct Replacement<'a> {
    recovery: &'a Recovery<'a>,
    queues: &'a ClusterQueues,
    /// The pod of the broker being replaced.
    pod: &'a str,
}

impl Replacement<'_> {
    fn require_others_healthy(&self) -> Result<(), Failure> {
        let Self { recovery, queues, pod } = *self;
        let refusal = |why: String| {
            Failure::before_changes(
                ErrorKind::Mismatch,
                format!("cannot replace the broker: {why}"),
            )
            .code(ErrorCode::NotWhole)
            .hint(mqctl!["doctor", recovery.profile.name])
        };
        let runs = |pod: &str| queues.running.iter().any(|broker| pod_of(broker) == pod);

        if let Some(other) = recovery.details.first.iter().find(|other| !runs(other)) {
            return Err(refusal(format!("`{other}` is not responding to the other brokers")));
        }
        if self.is_node_lost() && runs(pod) {
            return Err(refusal(format!(
                "`{pod}` is still running, and only its kubelet is unresponsive"
            )));
        }

        let endangered = self
            .queues_here()
            .filter(|queue| queue.kind != QueueType::Classic && !queue.has_majority_without(pod));
        let endangered: Vec<String> = endangered.map(|queue| format!("`{queue}`")).collect();
        if !endangered.is_empty() {
            return Err(refusal(format!(
                "these queues would have no majority without `{pod}`: {}",
                named(&endangered)
            )));
        }
        Ok(())
    }

    fn stop_broker(&self) -> Step {
        let Self { recovery, pod, .. } = *self;
        let detail = if self.is_node_lost() {
            "by force, so its node must stay off"
        } else {
            "the other pods keep running"
        };

        let step = Step::changes(Verb::DELETE, format!("pod {pod} and the StatefulSet"), detail);
        let step = statefulset::remove(recovery.state, step);
        roll::give_up_pod(recovery.state, step, pod).done(format!("Stopped {pod}"))
    }

    fn forget(&self) -> Step {
        let Self { recovery, pod, .. } = *self;
        let classic = self.queues_here().filter(|queue| queue.kind == QueueType::Classic);
        let lost: Vec<String> = classic.map(|queue| format!("`{queue}`")).collect();
        let is_member = self.queues.brokers.iter().any(|broker| pod_of(broker) == pod);
        let effect = if !is_member && recovery.serves_clients(pod) {
            format!("{pod} is a separate cluster, and all its queues and messages will be lost")
        } else if !is_member {
            format!(
                "Classic queues on {pod} were lost with their messages and bindings when the \
                 cluster forgot it"
            )
        } else if lost.is_empty() {
            format!(
                "{pod} has no classic queues; quorum queues and streams will keep their messages"
            )
        } else {
            format!(
                "Classic queues on {pod} will be deleted with their messages and bindings \
                 ({}): {}",
                lost.len(),
                named(&lost)
            )
        };

        let broker = recovery.evidence.name_of(pod);
        Step::destroys(Verb::FORGET, pod, format!("loses {}", count(lost.len(), "queue")))
            .effects(vec![effect])
            .loses([Loss::Broker(pod.to_owned())])
            .repeat(membership::forget(&broker).op(recovery.target, recovery.earliest_pod()))
    }

    fn empty_volume(&self) -> Step {
        let Self { recovery, pod, .. } = *self;
        if recovery.details.deletes_claim || !recovery.input.helper_pods {
            return self.delete_claim();
        }

        let dir = &recovery.names.data_dir;
        let script = recovery::set_data_aside(dir, pod);
        let step = Step::changes(
            Verb::SET_ASIDE,
            format!("the data on {pod}"),
            format!("it stays on the volume, in {dir}/mqctl-copy-of-{pod}.*"),
        );
        recovery
            .run_in_helper_pods(step, &[(pod.to_owned(), script)], COPY_SECONDS)
            .done(format!("Moved the data on {pod} to {dir}/mqctl-copy-of-{pod}.*"))
    }

    fn delete_claim(&self) -> Step {
        let Recovery { target, names, state, .. } = self.recovery;
        let name = &names.claims[self.recovery.ordinal(self.pod).unwrap_or_default()];
        let claim = state.claims.iter().find(|claim| claim.metadata.name == *name);

        let mut step = Step::new(Impact::Destructive, Verb::DELETE, format!("PVC {name}"), "")
            .loses([Loss::Claim(name.clone())]);
        if let Some(claim) = claim.filter(|claim| !claim.spec.volume_name.is_empty()) {
            let volume = &claim.spec.volume_name;
            step.detail = format!("retains volume {volume} if you're allowed to patch it");
            step = step.try_run(recovery::retain_volume(target, volume));
        }

        let delete = kubectl::delete(target, &[Kind::PersistentVolumeClaim.named(name)]);
        step.run(delete.with_effect(Effect::RecreatesClaim))
    }

    fn start_broker(&self) -> Step {
        let Self { recovery, pod, .. } = *self;
        let peer = recovery.evidence.name_of(recovery.earliest_pod());

        let step =
            Step::changes(Verb::START, format!("{pod} without data"), "it will rejoin the cluster");
        statefulset::apply(recovery.state, step, &recovery.desired)
            .wait(Condition::Booted(vec![pod.to_owned()]))
            .repeat(membership::join(&peer).op(recovery.target, pod))
            .wait(Condition::AllReady)
            .done(format!("{pod} joined the cluster"))
    }

    fn restore_members(&self) -> Step {
        let sizes = self.queues_here().map(|queue| (queue.names(), queue.members.len())).collect();
        RestoreMembers::step(self.recovery.input.release, self.recovery.state, sizes)
    }

    fn queues_here(&self) -> impl Iterator<Item = &Queue> {
        let has_member =
            |queue: &&Queue| queue.members.iter().any(|broker| pod_of(broker) == self.pod);
        self.queues.queues.iter().filter(has_member)
    }

    fn is_node_lost(&self) -> bool {
        let pods = &self.recovery.state.pods;
        pods.iter().any(|pod| pod.name == self.pod && pod.state == PodState::NodeLost)
    }
}
