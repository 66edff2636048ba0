//! Asks for the release name if stopping a broker would lose messages that are waiting, whichever
//! command made the plan.

use std::time::Duration;

use anyhow::Result;

use super::{Loss, Plan, Step, disruption};
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::diagnosis::finding::Fix;
use crate::diagnosis::to_quorum;
use crate::kube::target::Target;
use crate::live::state::{ClusterState, PodState};
use crate::profile::Profile;
use crate::profile::exemptions::ExpendableQueues;
use crate::rabbitmq::backlog::Backlog;
use crate::rabbitmq::broker::Answer;
use crate::rabbitmq::queues::QueueName;
use crate::text::{Text, text};
use prediction::{Cause, Outage};

pub(crate) use planned::PlannedLosses;
pub(crate) use prediction::Prediction;
pub(crate) use second_look::{count_before_stop, note_stop, wait_until_drained};
pub(crate) use tally::Tally;
pub(crate) use wording::{KEEP_TRANSIENT, waiver};

mod planned;
mod prediction;
mod second_look;
mod tally;
mod wording;

/// How long consumers get to catch up before waiting messages count as a backlog.
const PATIENCE: Duration = Duration::from_secs(5);

/// How much longer than planned a restart may take, as when a volume has to move to another node.
const SLACK: Duration = Duration::from_secs(300);

/// What a plan may lose when it stops brokers, and what it does to prevent that.
#[derive(Clone, Debug)]
pub(crate) struct StopTerms {
    pub(crate) expendable: ExpendableQueues,
    /// The plan reports its losses, but never waits or asks.
    pub(crate) is_unconditional: bool,
    has_unready_pod: bool,
    /// How long a stopped broker stays down on top of its restart.
    pub(crate) copy_time: Duration,
    /// The virtual hosts whose delay queues only start after their targets.
    pub(crate) held_vhosts: Vec<String>,
    /// How this release's classic queues can become quorum queues.
    pub(in crate::engine) to_quorum: Fix,
}

impl StopTerms {
    pub(crate) fn new(profile: &Profile, state: &ClusterState) -> Self {
        Self {
            expendable: profile.expendable_queues.clone(),
            // A rehearsal only has copies.
            is_unconditional: profile.rehearsal_of.is_some(),
            has_unready_pod: state.pods.iter().any(|it| it.exists() && it.state != PodState::Ready),
            copy_time: Duration::ZERO,
            held_vhosts: Vec::new(),
            to_quorum: to_quorum::steps(profile, state, None),
        }
    }
}

/// Returns `None`, without asking a broker, unless the plan stops one and keeps its data.
pub(super) fn predict(context: &Context, plan: &Plan) -> Result<Option<Prediction>> {
    let loses_everything = plan.notes.lost_messages.is_some()
        || plan.steps.iter().any(|step| step.losses.contains(&Loss::Everything));
    if loses_everything || !plan.stops_running_broker() {
        return Ok(None);
    }

    let (mut stopped, mut is_rolling) = (Vec::new(), true);
    for step in &plan.steps {
        let ops = step.ops(&plan.target, &plan.names);
        for (pod, state) in &plan.running_pods {
            let stops: Vec<_> = ops.iter().filter(|op| op.stops(pod)).collect();
            let is_in_turn = step.is_paced || stops.iter().all(|op| op.restarts(pod));
            is_rolling &= is_in_turn || *state != PodState::Ready;
            stopped.extend((!stops.is_empty()).then(|| pod.clone()));
        }
    }

    let mut outage = outage(plan, stopped, ready_pods(plan), is_rolling);
    if context.operation.as_ref().is_some_and(OperationKind::shuts_down) {
        (outage.downtime, outage.duration) = (Duration::MAX, Duration::MAX);
    }
    if !outage.ready.is_empty() {
        return look(context, &plan.target, &outage, plan.stop_terms.is_unconditional).map(Some);
    }

    // Unready brokers need no consent, but in an alarm they still have messages to report as lost.
    let any_pod = &outage.stopped[..1];
    let answer = Backlog::fetch(&context.tools, &plan.target, any_pod, Duration::ZERO)?;
    Ok(Some(Prediction::new(Ok(answer.unwrap_or_default()), &outage)))
}

/// Whether a broker is unready, or doesn't respond.
pub(super) fn is_repair(plan: &Plan) -> bool {
    let has_silent_broker = plan.prediction.as_ref().is_some_and(|it| !it.silent.is_empty());
    plan.stop_terms.has_unready_pod || has_silent_broker
}

/// The others count as down.
fn ready_pods(plan: &Plan) -> Vec<String> {
    let is_up = |state: &PodState| *state == PodState::Ready && !plan.starts_from_outage;
    plan.running_pods.iter().filter(|(_, state)| is_up(state)).map(|(pod, _)| pod.clone()).collect()
}

/// `stopped` has a pod once for each time that it stops.
fn outage(plan: &Plan, stopped: Vec<String>, ready: Vec<String>, is_rolling: bool) -> Outage<'_> {
    let terms = &plan.stop_terms;

    // Twice the estimate, because a boot takes longer when there's more to recover.
    let downtime = 2 * disruption::restart_time(plan) + terms.copy_time;
    let turns = u32::try_from(stopped.len()).unwrap_or(u32::MAX);
    Outage {
        duration: downtime.saturating_mul(turns).saturating_add(SLACK),
        downtime: downtime.saturating_mul(if is_rolling { 1 } else { turns }),
        stopped,
        ready,
        is_rolling,
        held_vhosts: &terms.held_vhosts,
        expendable: &terms.expendable,
    }
}

/// Only waits for consumers if the user would otherwise have to accept a loss.
fn look(
    context: &Context,
    target: &Target,
    outage: &Outage<'_>,
    is_accepted: bool,
) -> Result<Prediction> {
    let predict = |patience| -> Result<Prediction> {
        let answer = Backlog::fetch(&context.tools, target, &outage.ready, patience)?;
        Ok(Prediction::new(answer, outage))
    };

    let at_once = predict(Duration::ZERO)?;
    if is_accepted {
        return Ok(at_once.accepted());
    }
    if at_once.unknown.is_some() || at_once.losses_to_accept().is_empty() {
        return Ok(at_once);
    }
    predict(PATIENCE)
}

/// Makes the first step that stops a ready broker list the losses, and ask for the release name.
pub(super) fn add_to(plan: &mut Plan, mut prediction: Prediction) {
    // Nothing saves the messages in a queue that the plan deletes, and its step says so.
    let announced: Vec<&Loss> = plan.steps.iter().flat_map(|step| &step.losses).collect();
    prediction.risks.retain(|risk| !announced.contains(&&Loss::Queue(risk.queue.clone())));

    // A queue that moves first is only at risk if its new broker stops too.
    let is_stopped = |pod: &str| plan.ops().any(|op| op.stops(pod));
    let carried = plan.steps.iter().flat_map(|step| &step.carries);
    let is_safe =
        |queue: &QueueName| carried.clone().any(|(it, pod)| it == queue && !is_stopped(pod));
    prediction.risks.retain(|risk| !is_safe(&risk.queue));

    let losses = prediction.losses_to_accept();
    let ready = ready_pods(plan);
    let stops_ready_broker = |&index: &usize| {
        let ops = plan.steps[index].ops(&plan.target, &plan.names);
        ops.iter().any(|op| ready.iter().any(|pod| op.stops(pod)))
    };
    let stopping: Vec<usize> = (0..plan.steps.len()).filter(stops_ready_broker).collect();

    plan.prediction = Some(prediction.clone());

    // A rollout replaces the broken brokers first, and can still pause before the others.
    let can_pause = stopping.iter().all(|&index| plan.steps[index].is_paced);

    if let Some(&first) = stopping.first().filter(|_| !losses.is_empty()) {
        if is_repair(plan) && can_pause {
            let warning = "without the release name, mqctl will pause rather than lose ";
            plan.warnings.push(text![warning, losses.join("; ")]);
        } else {
            ask_for_name(&mut plan.steps[first], &prediction);
        }
    }
}

fn ask_for_name(step: &mut Step, prediction: &Prediction) {
    let losses = prediction.losses_to_accept().into_iter();
    step.effects.extend(losses.map(|loss| text!["Will lose ", Text::volatile(loss)]));

    step.effects.push(text!["To lose nothing, ", prediction.ways_out().join("; ")]);
    if let Some(waiver) = prediction.waiver() {
        step.effects.push(text!["If the messages are expendable, ", Text::volatile(waiver)]);
    }
    step.needs_release_name.get_or_insert("this can lose messages");
}

/// The transient messages that any restart of these ready pods would lose, apart from expendable
/// ones.
///
/// # Errors
/// kubectl can't be started, or the user interrupted mqctl.
pub(crate) fn transient_backlog(
    context: &Context,
    target: &Target,
    pods: &[String],
    is_rolling: bool,
    expendable: &ExpendableQueues,
) -> Result<Answer<Tally>> {
    let outage = Outage {
        stopped: pods.to_vec(),
        ready: pods.to_vec(),
        is_rolling,
        downtime: Duration::ZERO,
        duration: Duration::ZERO,
        held_vhosts: &[],
        expendable,
    };
    let prediction = look(context, target, &outage, false)?;
    if let Some(reason) = prediction.unknown {
        return Ok(Err(reason));
    }
    if !prediction.silent.is_empty() {
        return Ok(Err("a broker did not respond".to_owned()));
    }

    let risks =
        prediction.risks.iter().filter(|it| it.cause == Cause::Transient && it.needs_consent);
    Ok(Ok(risks.map(|risk| (&risk.queue, risk.messages)).collect()))
}
