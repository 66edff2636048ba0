//! Fits a plan to a release that the RabbitMQ Cluster Operator runs. The operator is paused while
//! it would undo the steps, mqctl waits until it has applied a change, and the volumes are kept
//! from being deleted with the RabbitmqCluster. This module also plans the operator's installation.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::Value;

use super::execution::{Execution, timed_out};
use super::{Action, Condition, Plan, Step, Task, wait};
use crate::chart::ResourceNames;
use crate::error::code::ErrorCode;
use crate::helm::manifest_diff::object_name;
use crate::kube::objects::rabbitmq_cluster::RabbitmqCluster;
use crate::kube::objects::{self, Kind};
use crate::kube::op::{Effect, Op};
use crate::kube::target::Target;
use crate::kube::{kubectl, operator};
use crate::live::state::ClusterState;
use crate::live::state::operator::show_pods;
use crate::profile::Release;
use crate::system::units::format_duration;
use crate::text::{Style, Text};

/// An operator that runs needs a second to apply a change. One that has just restarted first waits
/// up to 15 seconds for its Lease.
const RECONCILE_LIMIT: Duration = Duration::from_secs(120);

/// The RabbitmqCluster and the volume claims before a plan.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent observation")]
pub(super) struct OperatorState {
    exists: bool,
    is_paused: bool,
    has_owned_claims: bool,
    lacks_claims: bool,
    is_taken_over: bool,
}

impl OperatorState {
    /// `None` if no operator runs the release.
    pub(super) fn of(release: &Release, state: &ClusterState) -> Option<Self> {
        let exists = |name: &String| state.claims.iter().any(|claim| claim.metadata.name == *name);

        release.target.has_operator.then(|| Self {
            exists: state.has_rabbitmq_cluster(),
            is_paused: state.is_operator_paused(),
            has_owned_claims: !state.owned_claims().is_empty(),
            lacks_claims: !release.names.claims.iter().all(exists),
            is_taken_over: release.profile.unmanaged().is_none(),
        })
    }
}

/// Adds the steps for the operator, and replaces those of an earlier call.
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
    plan.has_owned_claims |= before.lacks_claims;

    for step in steps {
        plan.add(step);
    }
    if plan.is_paused && plan.must_resume {
        plan.resume();
    }
    plan.steps
}

/// The steps so far, and the state that they leave.
#[expect(clippy::struct_excessive_bools, reason = "each changes independently of the others")]
struct OperatorSteps<'a> {
    target: &'a Target,
    steps: Vec<Step>,
    /// Whether the RabbitmqCluster exists.
    exists: bool,
    is_paused: bool,
    /// Whether the steps leave brokers running. A resumed operator would start stopped ones.
    must_resume: bool,
    /// Whether the RabbitmqCluster owns volume claims, or will own those that are missing now.
    has_owned_claims: bool,
    /// mqctl leaves the owners as they are in a release that it has not taken over.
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
                Effect::ChangesStatefulSet | Effect::StopsLastBroker => {
                    self.pause();
                    self.must_resume = effect == Effect::ChangesStatefulSet;
                }
                Effect::Deploys { .. } => {
                    if !self.is_paused {
                        step.actions.push(Action::WaitForOperator);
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

    /// A recovery must also work while the operator is down, so the step does not insist on its
    /// answer.
    fn pause(&mut self) {
        if !self.exists || self.is_paused {
            return;
        }

        let step = Step::changes("pause the operator", "it would undo the next steps")
            .run(operator::pause(self.target))
            .try_run(operator::wait_until_paused(self.target))
            .done("operator paused");
        self.steps.push(step);
        self.is_paused = true;
    }

    fn resume(&mut self) {
        let mut step = Step::changes("resume the operator", "it applies the RabbitmqCluster again")
            .run(operator::resume(self.target))
            .done("operator resumed");
        if self.steps.last().is_some_and(deploys) {
            step = step.action(Action::WaitForOperator);
        }

        self.steps.push(step);
        self.is_paused = false;
    }

    fn protect_volumes(&mut self) {
        let why = "so that a deletion of the RabbitmqCluster keeps them";
        let step = Step::changes("protect the volumes", why)
            .action(DisownClaims)
            .done("volumes protected");
        self.steps.push(step);
        self.has_owned_claims = false;
    }
}

/// The wait until the operator has let the RabbitmqCluster go, and its StatefulSet is gone. Helm
/// does not wait.
#[expect(clippy::disallowed_methods, reason = "Helm has already deleted both objects")]
fn wait_until_uninstalled(target: &Target) -> Op {
    let objects = [
        Kind::RabbitmqCluster.named(&target.release),
        Kind::StatefulSet.named(&target.stateful_set),
    ];
    kubectl::delete_any(target, &objects)
}

pub(super) fn effect_of(action: &Action) -> &Effect {
    match action {
        Action::Do(op) | Action::Try(op) | Action::Repeat(op) | Action::RepeatWhileBooting(op) => {
            op.effect()
        }
        Action::Wait(_) | Action::Local(_) | Action::WaitForOperator | Action::Task(_) => {
            &Effect::Isolated
        }
    }
}

pub(crate) fn deploys(step: &Step) -> bool {
    step.actions.iter().any(|action| matches!(effect_of(action), Effect::Deploys { .. }))
}

/// Waits until the StatefulSet follows the RabbitmqCluster, and the volume claims exist. Until
/// then, the old pods would count as the new ones.
///
/// # Errors
/// The time limit expires: exit 75, with the operator's reason if it gives one.
pub(crate) fn until_reconciled(run: &Execution<'_>) -> Result<()> {
    let Plan { target, names, timeout, .. } = run.plan;
    let limit = RECONCILE_LIMIT.min(*timeout);

    let mut wanted = vec![operator::object(target), format!("statefulset/{}", names.stateful_set)];
    wanted.extend(names.claims.iter().map(|claim| format!("persistentvolumeclaim/{claim}")));
    let get = kubectl::get(target, &wanted);

    let mut state = ClusterState::default();
    wait::poll(run, limit, || {
        let Some(objects) = wait::fetch_objects(run, &get)? else { return Ok(None) };
        state = ClusterState::from_objects(&objects, names)?;
        Ok(Some(state.is_reconciled() && state.claims.len() == names.claims.len()))
    })?;

    // The wait for the pods explains why volume claims are missing.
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

/// Removes the RabbitmqCluster from the owners of the volume claims that exist by then.
#[derive(Debug)]
pub(crate) struct DisownClaims;

impl Task for DisownClaims {
    fn ops(&self, target: &Target, names: &ResourceNames) -> Vec<Op> {
        let claims: Vec<&str> = names.claims.iter().map(String::as_str).collect();
        vec![operator::disown_claims(target, &claims)]
    }

    /// # Errors
    /// The claims cannot be read or changed. The plan must end then, because its next step may
    /// delete their owner.
    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &run.plan.target;
        let reply = run.require(&kubectl::list(target, "persistentvolumeclaims"))?;
        ensure!(
            kubectl::is_whole_list(&reply),
            "`kubectl get`: the answer is incomplete or damaged"
        );

        let state = ClusterState { claims: objects::read_all(&reply)?, ..ClusterState::default() };
        let owned = state.owned_claims();
        if !owned.is_empty() {
            run.require(operator::disown_claims(target, &owned).command())?;
        }
        Ok(())
    }
}

/// Plans the installation of the operator from a manifest, which is a file or a URL. The plan lists
/// and applies the `objects` that were read from it, so a later change of the manifest has no
/// effect.
pub(crate) fn install(
    release: &Release,
    command: &'static str,
    manifest: &str,
    objects: &[Value],
    timeout: Duration,
) -> Plan {
    let target = &release.target;
    let checksum = format!("{}{}", operator::CHECKSUM_PREFIX, operator::checksum(objects));
    let steps = vec![
        Step::changes("kubectl apply", manifest)
            .effects(vec![format!(
                "to accept only these objects, append {checksum} to the manifest"
            )])
            .notes(objects.iter().map(describe_added))
            .run(operator::install(target, objects))
            .done("operator installed"),
        Step::reads("the operator starts", format!("up to {}", format_duration(timeout)))
            .run(operator::wait_until_available(target, timeout))
            .done("operator started"),
    ];

    let warning =
        "the operator works in all namespaces, may read their Secrets, and stays after `delete`";
    Plan {
        summary: "install the RabbitMQ Cluster Operator".to_owned(),
        warnings: vec![warning.into()],
        lease: None,
        ..Plan::new(command, release, &ClusterState::default(), steps)
    }
}

/// The kind and the name of an object, with the images that it runs or the role that it grants. It
/// reads the plain JSON, so that a field of an unexpected type cannot hide an image from the user.
fn describe_added(object: &Value) -> Text {
    let mut line = format!("+ {}", object_name(object));

    let pod = &object["spec"]["template"]["spec"];
    for list in [&pod["initContainers"], &pod["containers"]] {
        let containers = list.as_array().into_iter().flatten();
        for image in containers.filter_map(|container| container["image"].as_str()) {
            line += &format!(", runs {image}");
        }
    }

    if let Some(role) = object["roleRef"]["name"].as_str() {
        line += &format!(", grants {role}");
    }
    Style::Added.text(line)
}
