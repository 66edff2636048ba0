//! Gives up the data of one broker, and lets it join the running cluster again.
//!
//! The StatefulSet is absent while the cluster forgets the broker. That holds any pod of any chart
//! back, and the other pods keep running.

use super::backup_data::COPY_SECONDS;
use super::queues::repair::RestoreMembers;
use super::{Recovery, RecoveryInput};
use crate::engine::{Condition, Impact, Loss, Plan, Step};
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

/// `queues` is the answer of a broker that stays. After an interruption, the plan repeats all its
/// steps. That is safe for each of them.
///
/// # Errors
/// The other brokers could not go on without this one, or it still runs on a node that does not
/// answer.
pub fn replace(input: &RecoveryInput<'_>, queues: &ClusterQueues) -> Result<Plan, Failure> {
    let recovery = Recovery::new(input)?;
    let pod = input.details.lost.first().map_or("", String::as_str);
    let replacement = Replacement { recovery: &recovery, queues, pod };
    replacement.require_others_whole()?;

    let mut steps = Vec::new();
    steps.extend(recovery.count_messages());
    steps.extend(recovery.restore_secrets()?);
    steps.push(recovery.save_progress());

    // The broker leaves.
    steps.push(replacement.stop_broker());
    steps.push(replacement.forget());
    steps.push(replacement.empty_volume());

    // It returns. From then on, a plain `recover` can finish the rest.
    steps.push(replacement.start_broker());
    steps.push(recovery.delete_progress());
    steps.push(replacement.restore_members());
    steps.push(recovery.verify_brokers());
    steps.push(recovery.verify_queues());

    let name = &input.release.profile.name;
    let next_steps = vec![text![format!("{pod} is replaced.   "), mqctl!["status", name]]];
    let mut plan = Plan { next_steps, ..recovery.into_plan(steps) };
    plan.warnings.extend(queues.stream_warning());
    Ok(plan)
}

struct Replacement<'a> {
    recovery: &'a Recovery<'a>,
    queues: &'a ClusterQueues,
    /// The pod of the broker that is replaced.
    pod: &'a str,
}

impl Replacement<'_> {
    fn require_others_whole(&self) -> Result<(), Failure> {
        let Self { recovery, queues, pod } = *self;
        let refusal = |why: String| {
            Failure::before_changes(ErrorKind::Mismatch, format!("replace is refused: {why}"))
                .code(ErrorCode::NotWhole)
                .hint(mqctl!["doctor", recovery.profile.name])
        };
        let runs = |pod: &str| queues.running.iter().any(|broker| pod_of(broker) == pod);

        if let Some(other) = recovery.details.first.iter().find(|other| !runs(other)) {
            return Err(refusal(format!("`{other}` does not answer the other brokers")));
        }
        if self.is_node_lost() && runs(pod) {
            return Err(refusal(format!(
                "the broker in `{pod}` still runs; only its kubelet is silent"
            )));
        }

        let endangered = self
            .queues_here()
            .filter(|queue| queue.kind != QueueType::Classic && !queue.has_majority_without(pod));
        let endangered: Vec<String> = endangered.map(|queue| format!("`{queue}`")).collect();
        if !endangered.is_empty() {
            return Err(refusal(format!("no majority without `{pod}`: {}", named(&endangered))));
        }
        Ok(())
    }

    fn stop_broker(&self) -> Step {
        let Self { recovery, pod, .. } = *self;
        let detail = if self.is_node_lost() {
            "by force: its node must stay off"
        } else {
            "the other pods keep running"
        };

        let step = Step::changes(format!("delete pod {pod} and the StatefulSet"), detail);
        let step = statefulset::remove(recovery.state, step);
        roll::give_up_pod(recovery.state, step, pod).done(format!("{pod} stopped"))
    }

    fn forget(&self) -> Step {
        let Self { recovery, pod, .. } = *self;
        let classic = self.queues_here().filter(|queue| queue.kind == QueueType::Classic);
        let lost: Vec<String> = classic.map(|queue| format!("`{queue}`")).collect();
        let is_member = self.queues.brokers.iter().any(|broker| pod_of(broker) == pod);
        let effect = if !is_member && recovery.serves_clients(pod) {
            format!("{pod} is a cluster of its own: all its queues and messages are given up")
        } else if !is_member {
            format!(
                "classic queues of {pod} are lost with their messages and bindings: it is forgotten"
            )
        } else if lost.is_empty() {
            format!("{pod} has no classic queue; quorum queues and streams keep their messages")
        } else {
            format!(
                "classic queues of {pod} are deleted with their messages and bindings ({}): {}",
                lost.len(),
                named(&lost)
            )
        };

        let broker = recovery.evidence.name_of(pod);
        Step::destroys(format!("forget {pod}"), format!("loses {}", count(lost.len(), "queue")))
            .effects(vec![effect])
            .loses([Loss::Broker(pod.to_owned())])
            .repeat(membership::forget(&broker).op(recovery.target, recovery.earliest_pod()))
            .done(format!("{pod} forgotten"))
    }

    fn empty_volume(&self) -> Step {
        let Self { recovery, pod, .. } = *self;
        if recovery.details.deletes_claim || !recovery.input.helper_pods {
            return self.delete_claim();
        }

        let folder = &recovery.names.data_dir;
        let script = recovery::set_data_aside(folder, pod);
        let step = Step::changes(
            format!("set the data of {pod} aside"),
            format!("it stays on the volume, in {folder}/mqctl-copy-of-{pod}.*"),
        );
        recovery
            .run_in_helper_pods(step, &[(pod.to_owned(), script)], COPY_SECONDS)
            .done(format!("data of {pod} kept in {folder}/mqctl-copy-of-{pod}.*"))
    }

    fn delete_claim(&self) -> Step {
        let Recovery { target, names, state, .. } = self.recovery;
        let name = &names.claims[self.recovery.ordinal(self.pod).unwrap_or_default()];
        let claim = state.claims.iter().find(|claim| claim.metadata.name == *name);

        let mut step = Step::new(Impact::Destructive, format!("delete claim {name}"), "")
            .loses([Loss::Claim(name.clone())]);
        if let Some(claim) = claim.filter(|claim| !claim.spec.volume_name.is_empty()) {
            let volume = &claim.spec.volume_name;
            step.detail = format!("volume {volume} is retained, if you may patch it");
            step = step.try_run(recovery::retain_volume(target, volume));
        }

        let delete = kubectl::delete(target, &[Kind::PersistentVolumeClaim.named(name)]);
        step.run(delete.with_effect(Effect::RecreatesClaim)).done(format!("claim {name} deleted"))
    }

    fn start_broker(&self) -> Step {
        let Self { recovery, pod, .. } = *self;
        let peer = recovery.evidence.name_of(recovery.earliest_pod());

        let step = Step::changes(format!("start {pod} without data"), "it joins the cluster");
        statefulset::apply(recovery.state, step, &recovery.desired)
            .wait(Condition::Booted(vec![pod.to_owned()]))
            .repeat(membership::join(&peer).op(recovery.target, pod))
            .wait(Condition::AllReady)
            .done(format!("{pod} has joined"))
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
