//! Refuses to stop a working broker if no node would take the pod that replaces it. A node may be
//! cordoned at any time, so this looks when the plan is made, when it begins, and before each stop.

use anyhow::Result;

use super::Plan;
use super::admission::Replacement;
use super::execution::Execution;
use crate::context::Context;
use crate::context::operation::OperationKind::{Rebuild, Recover, Restore};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::node::Taint;
use crate::kube::objects::placement::Placement;
use crate::kube::target::Target;
use crate::live::rendered::RenderedRelease;
use crate::live::rescheduling::{ScheduledPod, Stranded, find_stranded};
use crate::system::parallel;
use crate::text::printable::one_line;
use crate::text::{Command, Text};

/// The working brokers that a plan stops, and expects back on the same volumes.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReturningBrokers {
    pods: Vec<ScheduledPod>,
    /// Another broker is down. The plan may repair it before it gets to these, so it may begin.
    may_be_repair: bool,
}

/// What the nodes said about those brokers while the plan was being checked.
#[derive(Default)]
pub(super) struct FirstLook {
    brokers: ReturningBrokers,
    stranded: Vec<Stranded>,
}

impl FirstLook {
    pub(super) fn take(context: &Context, plan: &Plan, replacement: &Replacement) -> Self {
        // These are repairs, and the ways to get a broker off its node, onto a new volume.
        if matches!(context.operation, Some(Recover | Rebuild | Restore)) {
            return Self::default();
        }

        let mut pods = replacement.pods.clone();
        for pod in &mut pods {
            pod.needs_same_node = plan.steps[replacement.step].needs_same_node;
        }
        let stranded = find_stranded(&context.tools, &plan.target, &pods);
        let brokers = ReturningBrokers { pods, may_be_repair: replacement.may_be_repair };
        Self { brokers, stranded }
    }

    /// `step` is the position of the first step that stops one of the brokers, and `revisions` are
    /// what the plan deploys.
    ///
    /// # Errors
    /// A broker would stay down (exit code 78).
    pub(super) fn declare(
        self,
        context: &Context,
        plan: &mut Plan,
        step: usize,
        revisions: &[Result<RenderedRelease, String>],
    ) -> Result<()> {
        let Self { mut brokers, mut stranded } = self;

        // The change may be the very one that adds a toleration, or selects other nodes.
        let objects = revisions.iter().flatten().flat_map(RenderedRelease::objects);
        let next: Vec<Placement> = objects.flat_map(Placement::in_workload).collect();
        for pod in &mut brokers.pods {
            pod.placements.extend_from_slice(&next);
        }
        if !stranded.is_empty() && !next.is_empty() {
            stranded = find_stranded(&context.tools, &plan.target, &brokers.pods);
        }

        if !brokers.may_be_repair {
            refuse(&plan.target, &stranded, Failure::before_changes)?;
        }

        let step = &mut plan.steps[step];
        for broker in &stranded {
            let outcome = if step.is_paced {
                "mqctl will pause before it stops a broker that couldn't come back"
            } else {
                step.needs_release_name = Some("this can leave a broker without a node");
                "a stopped broker won't come back"
            };
            plan.warnings.push(format!("{outcome}: {}", describe(broker)).into());
        }
        plan.returning = brokers;
        Ok(())
    }
}

/// Looks again alongside `last_reads`, which precede a plan's first change. A prompt or a trial may
/// have taken minutes.
pub(super) fn require_nodes_during<T>(
    context: &Context,
    plan: &Plan,
    last_reads: impl FnOnce() -> Result<T>,
) -> Result<T> {
    let ReturningBrokers { pods, may_be_repair } = &plan.returning;
    if pods.is_empty() || *may_be_repair {
        return last_reads();
    }

    let (stranded, read) =
        parallel::both(|| find_stranded(&context.tools, &plan.target, pods), last_reads);
    refuse(&plan.target, &stranded, Failure::before_changes)?;
    read
}

/// Looks again right before this broker stops.
///
/// # Errors
/// It would stay down (exit code 78).
pub(crate) fn require_node(run: &Execution<'_>, pod: &str) -> Result<()> {
    let Plan { target, returning, .. } = run.plan;
    let pods: Vec<_> = returning.pods.iter().filter(|it| it.name == pod).cloned().collect();
    Ok(refuse(target, &find_stranded(&run.context.tools, target, &pods), Failure::new)?)
}

fn refuse(
    target: &Target,
    stranded: &[Stranded],
    failure: fn(ErrorKind, String) -> Failure,
) -> Result<(), Failure> {
    let Some(remedy) = remedy(target, stranded) else { return Ok(()) };

    let mut lines = vec!["mqctl won't stop a broker that couldn't come back".to_owned()];
    lines.extend(stranded.iter().map(describe));
    Err(failure(ErrorKind::Mismatch, lines.join("\n  "))
        .hint(remedy)
        .hint("then run the same command again")
        .code(ErrorCode::Unschedulable))
}

fn describe(Stranded { pod, node, taints }: &Stranded) -> String {
    let state = |taint: &Taint| {
        if taint.is_cordon() {
            "is cordoned".to_owned()
        } else {
            format!("has the taint `{taint}`")
        }
    };
    let states = taints.iter().map(state).collect::<Vec<_>>().join(" and ");

    let tie = if pod.needs_same_node {
        "its volume has to be copied there"
    } else {
        "no other node can take it with its volume"
    };
    one_line(&format!("`{}` is on node `{node}`, which {states}, and {tie}", pod.name))
}

/// The commands that open the nodes again, or `None` if no broker is stranded.
fn remedy(target: &Target, stranded: &[Stranded]) -> Option<Text> {
    let mut commands: Vec<Command> = Vec::new();
    let mut comment = None;
    for Stranded { node, taints, .. } in stranded {
        for taint in taints {
            let command = if taint.is_cordon() {
                target.kubectl(&["uncordon", node])
            } else if taint.is_passing() {
                // Its controller would only put it back.
                comment = Some("shows why the node has that taint; wait until it's gone");
                target.kubectl(&["describe", "node", node])
            } else {
                comment = comment.or(Some("or give the brokers a toleration for it"));
                target.kubectl(&["taint", "node", node, &format!("{taint}-")])
            };
            if !commands.contains(&command) {
                commands.push(command);
            }
        }
    }

    let all = commands.into_iter().reduce(|all, next| all.and(&next))?;
    Some(match comment {
        Some(comment) => all.comment(comment),
        None => all.into(),
    })
}
