//! Refuses to stop a working broker if the API server would deny the pod that replaces it. The
//! plan's calls show whether it does that, so no planner has to ask.

use anyhow::Result;

use super::{Plan, Step};
use crate::chart::refusal::values_to_change;
use crate::context::Context;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::objects::placement::Placement;
use crate::kube::op::{Effect, Op};
use crate::kube::target::Target;
use crate::live::preview::admission::{self, Verdict};
use crate::live::refusals::refusal;
use crate::live::rendered::RenderedRelease;
use crate::live::rescheduling::ScheduledPod;
use crate::live::state::{BrokerSet, ClusterState, PodState};
use crate::system::parallel;
use crate::text::mqctl;
use crate::text::printable::one_line;

const NO_WAY_BACK: &str = "the API server would deny the current pods";

/// A plan removes the pod of a working broker, for another one to take its place.
pub(super) struct Replacement {
    /// The position of the first step that does so.
    pub(super) step: usize,
    /// The pods of all such brokers.
    pub(super) pods: Vec<ScheduledPod>,
    /// Another broker is already down, and a precaution must not block its repair.
    pub(super) may_be_repair: bool,
}

impl Replacement {
    /// Whether the plan replaces a pod, whose broker may or may not work. A rollback doesn't count,
    /// because it may be the only way out.
    pub(super) fn is_possible(plan: &Plan) -> bool {
        let is_rollback = plan.lease.as_ref().is_some_and(|request| request.abandons);
        !is_rollback && !plan.starts_from_outage && !replaced_pods(plan).is_empty()
    }

    pub(super) fn find(context: &Context, plan: &Plan) -> Result<Option<Self>> {
        if !Self::is_possible(plan) {
            return Ok(None);
        }
        let Plan { target, names, .. } = plan;
        let replaced = replaced_pods(plan);
        let step_for = |pod: &str| Some(replaced.iter().find(|(name, _)| *name == pod)?.1);

        // A reinstall is planned as if the release were already gone, so the plan can't tell.
        let pods = replaced.iter().map(|(pod, _)| Kind::Pod.named(pod));
        let set = Kind::StatefulSet.named(&names.stateful_set);
        let subjects: Vec<String> = pods.chain([set]).map(|it| it.to_string()).collect();
        let found = context.tools.read(&kubectl::get(target, &subjects)).require()?;
        let state = ClusterState::from_objects(&found, names)?;

        let is_short =
            |set: &BrokerSet| set.ready as usize + target.given_up.len() < set.replicas as usize;
        let may_be_repair = state.stateful_set.as_ref().is_none_or(is_short);
        let step = state.ready().filter_map(step_for).min();
        Ok(step.map(|step| Self { step, pods: ready_pods(&state), may_be_repair }))
    }

    /// # Errors
    /// The new pods would be denied (exit code 78).
    pub(super) fn declare(&self, plan: &mut Plan, verdict: Verdict) -> Result<()> {
        let (warning, reason) = match verdict {
            Verdict::Admitted => return Ok(()),
            Verdict::Unchecked(reason) => {
                ("mqctl couldn't check that the new pods will be admitted".to_owned(), reason)
            }
            Verdict::NoWayBack(reason) => {
                self.close_way_back(plan);
                (format!("there is no way back, because {NO_WAY_BACK}"), reason)
            }
            Verdict::Denied(reason) if !self.may_be_repair => {
                return Err(denial(plan, &reason, plan.steps.iter().any(Step::deploys)).into());
            }
            Verdict::Denied(reason) | Verdict::Doubtful(reason) => {
                plan.steps[self.step].needs_release_name =
                    Some("this can leave a broker without a pod");
                let risk = "a stopped broker may not come back, because its pod failed a dry run";
                (risk.to_owned(), reason)
            }
        };
        plan.warnings.push(format!("{warning}: {}", one_line(&reason)).into());
        Ok(())
    }

    /// An automatic rollback would trade a broker that serves badly for one that can't start.
    fn close_way_back(&self, plan: &mut Plan) {
        plan.rollback_obstacle = Some(NO_WAY_BACK);
        for (_, text) in
            plan.notes.explanations.iter_mut().filter(|(label, _)| *label == "Rollback")
        {
            *text = format!("None, because {NO_WAY_BACK}");
        }

        if !self.may_be_repair {
            plan.steps[self.step].needs_release_name = Some("this change can't be rolled back");
        }
    }
}

/// `revisions` are what the plan deploys, or why mqctl doesn't know.
pub(super) fn try_pods(
    context: &Context,
    target: &Target,
    revisions: &[Result<RenderedRelease, String>],
) -> Verdict {
    let judge = |next: Option<&[_]>| admission::of_replacement(&context.tools, target, next);
    let verdicts = parallel::map(revisions, usize::MAX, |revision| match revision {
        Ok(next) => judge(Some(next.objects())),
        Err(reason) => Verdict::Unchecked(reason.clone()),
    });
    verdicts.into_iter().max().unwrap_or_else(|| judge(None))
}

fn ready_pods(state: &ClusterState) -> Vec<ScheduledPod> {
    let ready = state.pods.iter().filter(|pod| pod.state == PodState::Ready);
    let mut pods: Vec<ScheduledPod> = ready.filter_map(ScheduledPod::of).collect();

    // During a paused rollout, the template is newer than the pods.
    if let Some(set) = &state.stateful_set {
        for pod in &mut pods {
            pod.placements.extend(Placement::in_workload(&set.manifest));
        }
    }
    pods
}

/// Each pod that the plan replaces, with the position of the step.
fn replaced_pods(plan: &Plan) -> Vec<(&str, usize)> {
    let Plan { target, names, .. } = plan;
    let ops: Vec<Vec<Op>> = plan.steps.iter().map(|step| step.ops(target, names)).collect();

    let pods = names.pods.iter().map(String::as_str);
    pods.filter_map(|pod| Some((pod, first_replacing(&ops, pod, &target.release)?))).collect()
}

/// The position of the first step that removes the pod, unless the plan leaves its broker stopped.
/// `steps` has the operations of each step.
fn first_replacing(steps: &[Vec<Op>], pod: &str, release: &str) -> Option<usize> {
    let starts_brokers = |op: &Op| match op.effect() {
        Effect::Deploys { release: deployed } => deployed == release,
        effect => *effect == Effect::StartsBrokers,
    };

    (0..steps.len()).find(|&step| {
        let comes_back = steps[step..].iter().flatten().any(starts_brokers);
        steps[step].iter().any(|op| op.removes(pod) && (comes_back || op.restarts(pod)))
    })
}

fn denial(plan: &Plan, reason: &str, deploys: bool) -> Failure {
    let message = format!("the API server would deny the brokers' new pods: {}", one_line(reason));

    let advice = plan.profile_keys.and_then(|keys| values_to_change(reason, keys));
    let advice = advice.as_deref().unwrap_or("change the pod fields that the message lists");

    let next = if !deploys && plan.profile_keys.is_some() {
        mqctl!["upgrade", plan.profile_name()].comment("applies the profile")
    } else if let Some(fallback) = &plan.fallback {
        fallback.way_forward()
    } else {
        "then run the same command again".into()
    };
    refusal(ErrorCode::Admission, &message)
        .hint(format!("{advice}, or ask an administrator to allow these pods"))
        .hint(next)
}
