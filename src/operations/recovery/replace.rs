//! Discards the data of one broker, or of all that were given up, and has them rejoin the cluster.
//!
//! The StatefulSet is deleted while the cluster forgets the broker. With any chart, that keeps the
//! pod from coming back while the others keep running.

use anyhow::Result;

use super::backup_data::COPY_SECONDS;
use super::queues::members::RestoreMembers;
use super::{Recovery, RecoveryInput};
use crate::chart::ResourceNames;
use crate::diagnosis::outage::evidence::absence::Absence;
use crate::diagnosis::outage::evidence::read_brokers::all_pods;
use crate::diagnosis::outage::strategy::Strategy;
use crate::engine::execution::Execution;
use crate::engine::{Condition, Danger, Loss, Plan, Step, Task, Verb};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::api::ApiError;
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::op::{Effect, Op};
use crate::kube::target::Target;
use crate::live::recovery;
use crate::live::state::{ClusterState, PodState};
use crate::operations::brokers::statefulset;
use crate::operations::raw_objects::pause_rollout;
use crate::rabbitmq::queues::{ClusterQueues, Queue, QueueType};
use crate::rabbitmq::{membership, pod_of};
use crate::text::plurals::{count, named};
use crate::text::{Text, mqctl, text};

/// After an interruption, the plan starts over, since every step is safe to repeat.
///
/// # Errors
/// The other brokers can't continue without this one, or it's still running on an unresponsive
/// node.
pub fn replace(input: &RecoveryInput<'_>) -> Result<Plan, Failure> {
    let recovery = Recovery::new(input)?;
    recovery.require_lost_are_down()?;
    if !input.state.journal.given_up.is_empty() {
        return replace_given_up(recovery);
    }

    let queues = recovery.require_queues("cannot replace the broker")?;
    let pod = input.details.lost.first().map_or("", String::as_str);
    let replacement = Replacement { recovery: &recovery, queues, pod };
    replacement.require_others_healthy()?;

    let mut steps = Vec::new();
    steps.extend(recovery.count_messages());
    steps.extend(recovery.restore_secrets()?);
    steps.push(recovery.save_progress());

    // The broker leaves.
    steps.push(recovery.once_old_brokers_are_gone(replacement.stop_broker()));
    steps.push(replacement.forget());
    steps.push(replacement.empty_volume());

    // It rejoins. From here on, a plain `recover` can finish the job.
    steps.push(replacement.start_broker());
    steps.push(recovery.delete_progress());
    steps.push(RestoreMembers::step(input.release, input.state));
    steps.push(recovery.verify_brokers());
    steps.push(recovery.verify_queues());

    let next_steps = vec![text!["Replaced ", pod, "."]];
    let mut plan = Plan { next_steps, ..recovery.into_plan(steps) };
    plan.warnings.extend(queues.stream_warning());
    Ok(plan)
}

/// The cluster has already forgotten these brokers, so only their volumes are in the way.
fn replace_given_up(recovery: Recovery<'_>) -> Result<Plan, Failure> {
    let RecoveryInput { release, state, details, .. } = *recovery.input;
    let lost = &details.lost;
    let pods = lost.join(", ");
    let queues = recovery
        .require_queues(&format!("cannot confirm that the cluster has forgotten {pods}"))?;
    recovery.require_forgotten(&queues.brokers)?;

    let blocked = all_pods(&release.names, state)
        .into_iter()
        .find(|pod| Absence::of_pod(pod) == Some(Absence::Blocked) && !pod.waits_for_volume_node());
    if let Some(pod) = blocked
        && recovery.input.helper_pods
    {
        let message = format!("a new volume would not help {} start: {}", pod.name, pod.state);
        let name = &release.profile.name;
        let anyway = mqctl!["recover", name, "--strategy", "replace", "--no-helper-pods"];
        return Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(mqctl!["doctor", name].comment("shows the fix"))
            .hint(anyway.comment("deletes the old claims anyway, so that you can deploy again")));
    }

    let mut steps = Vec::from_iter(recovery.restore_secrets()?);
    steps.push(recovery.save_progress());

    let stop =
        Step::destroys(Danger::DeletesData, Verb::REPLACE, &pods, "loses whatever only they had")
            .effects(lost.iter().map(|pod| recovery.describe_old_data(pod)));
    let stop = recovery.once_old_brokers_are_gone(stop);
    let stop = statefulset::remove(state, stop).done(format!("Deleted the pods of {pods}"));
    steps.push(lost.iter().fold(stop, |step, pod| recovery.delete_lost_pod(step, pod)));
    steps.extend(
        lost.iter().map(|pod| Replacement { recovery: &recovery, queues, pod }.empty_volume()),
    );

    steps.push(recovery.lift_fence());
    steps.push(recovery.start_replacements());
    steps.extend(lost.iter().map(|pod| recovery.join(pod).internal()));
    let ready = Condition::Ready(release.names.pods.clone());
    steps.push(
        Step::reads(Verb::WAIT_FOR, "the new brokers", "")
            .wait(ready)
            .unless_absent(lost)
            .done("All brokers are ready"),
    );
    steps.push(RestoreMembers::step(release, state));
    steps.extend(recovery.restore_chart_settings());

    steps.push(recovery.delete_progress());
    steps.push(recovery.verify_streams());
    steps.push(recovery.verify_brokers());
    steps.push(recovery.verify_queues());

    // The data check only covers the survivors, so its good news must not be the last word.
    let old_data: Vec<Text> =
        lost.iter().map(|pod| recovery.describe_old_data(pod).into()).collect();
    let mut plan = recovery.into_plan(steps);
    plan.next_steps[0] = text![&release.profile.name, " has all its brokers again."];
    plan.next_steps.extend(old_data);
    Ok(plan)
}

impl<'a> Recovery<'a> {
    fn require_queues(&self, problem: &str) -> Result<&'a ClusterQueues, Failure> {
        self.input.queues.ok_or_else(|| {
            let name = &self.profile.name;
            let message = format!("{problem}: no broker listed its members");
            Failure::before_changes(ErrorKind::Mismatch, message)
                .hint("run the same command again")
                .hint(mqctl!["doctor", name].comment("if the brokers still don't respond"))
        })
    }

    /// The journal alone is no reason to delete a claim.
    fn require_forgotten(&self, members: &[String]) -> Result<(), Failure> {
        let retry = mqctl!["recover", self.profile.name, "--strategy", "replace"];
        let is_member = |pod: &&String| members.iter().any(|broker| pod_of(broker) == **pod);
        let Some(pod) = self.details.lost.iter().find(is_member) else { return Ok(()) };

        let broker = self.evidence.name_of(pod);
        let forget =
            self.target.exec(self.earliest_pod(), &["rabbitmqctl", "forget_cluster_node", &broker]);
        let message = format!("`{pod}` is recorded as given up, but is still a cluster member");
        Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(forget.comment("only if you gave up on it; deletes the queues that only it has"))
            .hint(retry.comment("afterward")))
    }

    /// Says what's known about the volume of a broker that was given up, and where its data goes.
    fn describe_old_data(&self, pod: &str) -> String {
        let last_write = self.fresh_reading(pod).and_then(|reading| reading.last_write);
        let finding = match (last_write, self.given_up_at()) {
            (Some(written), Some(given_up)) if written > given_up => format!(
                "{pod} kept writing to its queues after the recovery, until {written}, so it may \
                 have confirmed messages that the survivors never got"
            ),
            (Some(written), Some(_)) => {
                format!("{pod} last wrote to its queues before the recovery, at {written}")
            }
            _ => format!("mqctl couldn't check whether {pod} kept running after the recovery"),
        };

        if self.gets_new_claim(pod) {
            return format!("{finding}; its PVC is deleted");
        }
        format!("{finding}; its data is kept in {}/mqctl-copy-of-{pod}.*", self.names.data_dir)
    }

    fn gets_new_claim(&self, pod: &str) -> bool {
        self.details.with_new_claims.iter().any(|it| it == pod) || !self.input.helper_pods
    }

    /// From here on, an interrupted run is finished by starting all brokers.
    fn start_replacements(&self) -> Step {
        let gate = Kind::ConfigMap.named(&self.names.start_gate);
        let step = Step::changes(Verb::START, self.details.lost.join(", "), "with empty volumes")
            .record(self.target, |journal| {
                journal.given_up.clear();
                if let Some(recovery) = &mut journal.recovery {
                    recovery.strategy = Strategy::Together;
                    recovery.details.first.clear();
                }
            })
            .run(kubectl::delete(self.target, &[gate]));

        // A survivor's pod may have the added gate. It mustn't restart until its queues have copies.
        let mut manifest = self.desired.clone();
        if !self.has_gate() {
            pause_rollout(&mut manifest);
        }
        statefulset::apply(self.state, step, &manifest)
    }

    fn restore_chart_settings(&self) -> Option<Step> {
        if self.has_gate() {
            return self.restore_policy();
        }

        let detail = "a pod that was created since the outage restarts once";
        let step = Step::changes(Verb::RESTORE, "the chart's StatefulSet", detail);
        Some(
            statefulset::recreate(self.state, step, &[], &self.afterward).wait(Condition::AllReady),
        )
    }
}

/// The pods among `lost` whose volumes no helper pod could mount.
pub(super) fn needing_new_claims(
    state: &ClusterState,
    names: &ResourceNames,
    lost: &[String],
) -> Vec<String> {
    let can_mount = |pod: &String, claim: &String| {
        let has_no_node = state.pods.iter().any(|known| {
            let is_stuck = matches!(known.state, PodState::NodeLost | PodState::Unschedulable(_));
            known.name == *pod && is_stuck
        });
        let has_volume = state.claims.iter().any(|known| {
            known.metadata.name == *claim
                && known.status.phase == "Bound"
                && known.metadata.deletion_timestamp.is_none()
        });
        has_volume && !has_no_node
    };

    let unreachable =
        names.pods.iter().zip(&names.claims).filter(|(pod, claim)| !can_mount(pod, claim));
    unreachable.map(|(pod, _)| pod.clone()).filter(|pod| lost.contains(pod)).collect()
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
        let detail = if recovery.is_beyond_reach(pod) {
            "by force, so its node must stay off"
        } else {
            "the other pods keep running"
        };

        let step = Step::changes(Verb::DELETE, format!("pod {pod} and the StatefulSet"), detail);
        let step = statefulset::remove(recovery.state, step);
        recovery.delete_lost_pod(step, pod).done(format!("Stopped {pod}"))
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
        Step::destroys(
            Danger::DeletesData,
            Verb::FORGET,
            pod,
            format!("loses {}", count(lost.len(), "queue")),
        )
        .effects(vec![effect])
        .loses([Loss::Broker(pod.to_owned())])
        .repeat(membership::forget(&broker).op(recovery.target, recovery.earliest_pod()))
    }

    fn empty_volume(&self) -> Step {
        let Self { recovery, pod, .. } = *self;
        if recovery.gets_new_claim(pod) {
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

        let mut step = Step::destroys(Danger::DeletesData, Verb::DELETE, format!("PVC {name}"), "")
            .loses([Loss::Claim(name.clone())]);
        if let Some(claim) = claim.filter(|claim| !claim.spec.volume_name.is_empty()) {
            let volume = &claim.spec.volume_name;
            step.detail = format!("also deletes volume {volume}, unless mqctl may retain it");
            step = step.action(RetainVolume { claim: name.clone(), volume: volume.clone() });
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
            .unless_absent(&[pod])
            .done(format!("{pod} joined the cluster"))
    }

    fn queues_here(&self) -> impl Iterator<Item = &Queue> {
        let has_member =
            |queue: &&Queue| queue.members.iter().any(|broker| pod_of(broker) == self.pod);
        self.queues.queues.iter().filter(has_member)
    }
}

/// Keeps a volume from being deleted along with its claim, if the user is allowed to.
#[derive(Debug)]
struct RetainVolume {
    claim: String,
    volume: String,
}

impl Task for RetainVolume {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![recovery::retain_volume(target, &self.volume)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let Self { claim, volume } = self;
        let patch = recovery::retain_volume(&run.plan.target, volume);
        let reply = run.run(patch.command())?;

        let fate = match kubectl::errors(&reply)[..] {
            [] => format!("volume {volume} stays until you delete it"),
            [ApiError::Forbidden(_)] => format!("you're not allowed to retain volume {volume}"),
            [ApiError::NotFound(_)] => "its volume was already gone".to_owned(),
            // A passing error must not cost the volume.
            _ => return Err(kubectl::from_output(&patch.command().name(), &reply).into()),
        };
        run.done_message = Some(format!("Deleted PVC {claim}; {fate}"));
        Ok(())
    }
}
