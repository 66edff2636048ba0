//! Adapts a plan to a release managed by the RabbitMQ Cluster Operator. mqctl pauses the operator
//! when it would undo a step, waits for it to apply each change, and keeps the volumes from being
//! deleted along with the RabbitmqCluster.

use std::time::Duration;

use anyhow::Result;

use super::execution::{Execution, timed_out};
use super::{Action, Condition, Plan, Step, Task, Verb, wait};
use crate::chart::ResourceNames;
use crate::error::code::ErrorCode;
use crate::kube::objects::Kind;
use crate::kube::objects::rabbitmq_cluster::RabbitmqCluster;
use crate::kube::op::{Effect, Op};
use crate::kube::target::Target;
use crate::kube::{kubectl, operator};
use crate::live::state::ClusterState;
use crate::live::state::operator::show_pods;
use crate::profile::Release;
use crate::system::units::format_duration;

/// A running operator applies a change in about a second. One that just restarted first waits up to
/// 15 seconds for its Lease.
const RECONCILE_LIMIT: Duration = Duration::from_secs(120);

/// The RabbitmqCluster and the volume claims before a plan.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent observation")]
pub(super) struct OperatorState {
    exists: bool,
    is_paused: bool,
    has_owned_claims: bool,
    has_missing_claims: bool,
    is_taken_over: bool,
}

impl OperatorState {
    /// `None` if the release isn't managed by an operator.
    pub(super) fn of(release: &Release, state: &ClusterState) -> Option<Self> {
        let exists = |name: &String| state.claims.iter().any(|claim| claim.metadata.name == *name);

        release.target.has_operator.then(|| Self {
            exists: state.has_rabbitmq_cluster(),
            is_paused: state.is_operator_paused(),
            has_owned_claims: !state.owned_claims().is_empty(),
            has_missing_claims: !release.names.claims.iter().all(exists),
            is_taken_over: release.profile.unmanaged().is_none(),
        })
    }
}

/// Adds the operator steps, replacing any from an earlier call.
pub(super) fn add_steps(target: &Target, before: &OperatorState, steps: Vec<Step>) -> Vec<Step> {
    let mut plan = OperatorSteps {
        target,
        steps: Vec::new(),
        exists: before.exists,
        is_paused: before.is_paused,
        must_resume: false,
        may_disown: before.is_taken_over,
        has_owned_claims: before.has_owned_claims,
    };

    // Helm may replace the RabbitmqCluster, or fail before a later step.
    if plan.has_owned_claims && steps.iter().any(deploys) {
        plan.protect_volumes();
    }

    // The RabbitmqCluster will own the claims that do not exist yet.
    plan.has_owned_claims |= before.has_missing_claims;

    let holds_brokers = target.has_given_up() || holds_brokers(&steps);
    for step in steps {
        plan.add(step);
    }
    if plan.is_paused && plan.must_resume && !holds_brokers {
        plan.resume();
    }
    plan.steps
}

/// The steps so far, and the state they result in.
#[expect(clippy::struct_excessive_bools, reason = "each changes independently of the others")]
struct OperatorSteps<'a> {
    target: &'a Target,
    steps: Vec<Step>,
    /// Whether the RabbitmqCluster exists.
    exists: bool,
    is_paused: bool,
    /// Whether the steps leave brokers running. A resumed operator would start stopped ones.
    must_resume: bool,
    /// Whether the RabbitmqCluster owns volume claims, or will own ones that don't exist yet.
    has_owned_claims: bool,
    /// mqctl doesn't touch owner references in a release that it hasn't taken over.
    may_disown: bool,
}

impl OperatorSteps<'_> {
    fn add(&mut self, mut step: Step) {
        let deploys = deploys(&step);
        let mut boots = false;
        for action in std::mem::take(&mut step.actions) {
            if matches!(action, Action::Wait(Condition::AllReady)) {
                self.must_resume = true;
                boots = true;
            }

            let effect = effect_of(&action).clone();
            step.actions.push(action);
            match effect {
                Effect::ChangesStatefulSet | Effect::DeletesStatefulSet | Effect::StartsBrokers => {
                    self.pause();
                    self.must_resume = true;
                }
                Effect::StopsLastBroker | Effect::HoldsBrokers => {
                    self.pause();
                    self.must_resume = false;
                }
                Effect::Deploys { .. } => {
                    if !self.is_paused {
                        step.actions.push(Action::call(|run| until_reconciled(run)));
                    }
                    self.exists = true;
                }
                Effect::Uninstalls { .. } => {
                    self.protect_volumes();
                    step.actions.push(Action::Do(wait_until_uninstalled(self.target)));
                    self.exists = false;
                    self.is_paused = false;
                    self.has_owned_claims = true;
                }
                Effect::RecreatesClaim => self.has_owned_claims = true,
                Effect::RollsBack { .. } | Effect::Isolated => {}
            }
        }

        self.steps.push(step);
        if deploys && self.is_paused {
            self.resume();
        }
        if (deploys || boots) && self.has_owned_claims && self.may_disown {
            self.protect_volumes();
        }
    }

    /// Recovery has to work even when the operator is down, so the step doesn't require an
    /// acknowledgment.
    fn pause(&mut self) {
        if !self.exists || self.is_paused {
            return;
        }

        let step = Step::changes(Verb::PAUSE, "the operator", "so it doesn't undo the next steps")
            .run(operator::pause(self.target))
            .try_run(operator::wait_until_paused(self.target));
        self.steps.push(step);
        self.is_paused = true;
    }

    fn resume(&mut self) {
        let mut step =
            Step::changes(Verb::RESUME, "the operator", "it will reapply the RabbitmqCluster")
                .run(operator::resume(self.target));
        if self.steps.last().is_some_and(deploys) {
            step = step.then(|run| until_reconciled(run));
        }

        self.steps.push(step);
        self.is_paused = false;
    }

    fn protect_volumes(&mut self) {
        let why = "so they outlive the RabbitmqCluster";
        let step = Step::changes(Verb::PROTECT, "the volumes", why).action(DisownClaims);
        self.steps.push(step);
        self.has_owned_claims = false;
    }
}

/// Waits until the operator has finalized the RabbitmqCluster and its StatefulSet is gone, which
/// Helm doesn't do.
#[expect(clippy::disallowed_methods, reason = "Helm has already deleted both objects")]
fn wait_until_uninstalled(target: &Target) -> Op {
    let objects = [
        Kind::RabbitmqCluster.named(&target.release),
        Kind::StatefulSet.named(&target.stateful_set),
    ];
    kubectl::delete_any(target, &objects, &[], Some(kubectl::DELETION_LIMIT))
}

fn effect_of(action: &Action) -> &Effect {
    match action {
        Action::Do(op) | Action::Try(op) | Action::Repeat(op) | Action::RepeatWhileBooting(op) => {
            op.effect()
        }
        Action::Deploy(deploy) => deploy.op.effect(),
        Action::Wait(_) | Action::Local(_) | Action::Task(_) => &Effect::Isolated,
    }
}

fn holds_brokers(steps: &[Step]) -> bool {
    steps.iter().flat_map(|step| &step.actions).any(|it| *effect_of(it) == Effect::HoldsBrokers)
}

pub(crate) fn deploys(step: &Step) -> bool {
    step.actions.iter().any(|action| matches!(effect_of(action), Effect::Deploys { .. }))
}

/// Waits until the StatefulSet matches the RabbitmqCluster and the volume claims exist. Until then,
/// the old pods would be mistaken for new ones.
///
/// # Errors
/// The wait times out (exit 75). The error includes the operator's reason, if it gives one.
pub(crate) fn until_reconciled(run: &Execution<'_>) -> Result<()> {
    let Plan { target, names, .. } = run.plan;
    let limit = run.plan.short_timeout(RECONCILE_LIMIT);

    let mut wanted =
        vec![operator::object(target), Kind::StatefulSet.named(&names.stateful_set).to_string()];
    wanted.extend(
        names.claims.iter().map(|claim| Kind::PersistentVolumeClaim.named(claim).to_string()),
    );
    let get = kubectl::get(target, &wanted);

    let mut state = ClusterState::default();
    let mut obstacles = wait::Obstacles::new(limit);
    wait::poll(run, limit, || {
        let Some(objects) = wait::fetch_objects(run, &get)? else { return Ok(None) };
        state = ClusterState::from_objects(&objects, names)?;
        if !state.is_reconciled() {
            let failure = state.rabbitmq_cluster.as_ref().and_then(RabbitmqCluster::failure);
            let reason = failure.map(|reason| format!(": {reason}")).unwrap_or_default();
            obstacles
                .show(run, &format!("the operator hasn't applied the RabbitmqCluster{reason}"));
        }
        Ok(Some(state.is_reconciled() && state.claims.len() == names.claims.len()))
    })?;

    // If volume claims are still missing, the wait for the pods will explain why.
    if state.is_reconciled() {
        return Ok(());
    }

    let mut text =
        format!("the operator did not apply the RabbitmqCluster within {}", format_duration(limit));
    if let Some(reason) = state.rabbitmq_cluster.as_ref().and_then(RabbitmqCluster::failure) {
        text += &format!(": {reason}");
    }
    Err(timed_out(text).hint(show_pods(target)).code(ErrorCode::Operator).into())
}

/// Removes the RabbitmqCluster's owner reference from whichever volume claims exist when the task
/// runs.
#[derive(Debug)]
pub(crate) struct DisownClaims;

impl Task for DisownClaims {
    fn ops(&self, target: &Target, names: &ResourceNames) -> Vec<Op> {
        let claims: Vec<&str> = names.claims.iter().map(String::as_str).collect();
        vec![operator::disown_claims(target, &claims)]
    }

    /// # Errors
    /// The claims can't be read or changed. The plan has to stop, because its next step may delete
    /// their owner.
    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &run.plan.target;
        let claims = run.read(&kubectl::list(target, "persistentvolumeclaims")).parse()?;

        let state = ClusterState { claims, ..ClusterState::default() };
        let owned = state.owned_claims();
        if !owned.is_empty() {
            run.require(operator::disown_claims(target, &owned).command())?;
        }
        Ok(())
    }
}
