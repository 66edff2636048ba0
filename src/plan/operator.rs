//! The steps that a plan needs if the RabbitMQ Cluster Operator runs the release. Pure.
//!
//! The other planners change the StatefulSet directly to stop brokers in order, to remove them, or to hold them back.
//! The operator would undo that, so it is paused meanwhile. It also makes the RabbitmqCluster the owner of every new
//! volume claim, so that Kubernetes would delete the data with it. Source: rabbitmq/cluster-operator 2.20.0,
//! `internal/controller` and `internal/resource/statefulset.go`.

use std::time::Duration;

use serde_json::Value;

use super::{Action, Condition, Plan, Step};
use crate::cluster::ClusterState;
use crate::profile::Release;
use crate::tools::helm::manifest_diff::object_name;
use crate::tools::kubectl::permissions::skip_target_flags;
use crate::tools::kubectl::{self, operator};
use crate::tools::process::Program;
use crate::tools::target::Target;
use crate::tools::units::format_duration;

const PAUSE: &str = "pause the operator";
const RESUME: &str = "resume the operator";
const PROTECT_VOLUMES: &str = "protect the volumes";

/// Plans the installation of the operator from a manifest, which is a file or a URL. The plan lists and applies the
/// `objects` that were read from it, so a later change of the manifest has no effect.
pub(crate) fn install(
    release: &Release,
    verb: &'static str,
    manifest: &str,
    objects: &[Value],
    timeout: Duration,
) -> Plan {
    let target = &release.target;
    let steps = vec![
        Step::changes("kubectl apply", manifest)
            .notes(objects.iter().map(describe).collect())
            .run(operator::install(target, objects))
            .done("operator installed"),
        Step::reads("the operator starts", format!("up to {}", format_duration(timeout)))
            .run(operator::wait_until_available(target, timeout))
            .done("operator started"),
    ];
    Plan {
        summary: "install the RabbitMQ Cluster Operator".to_owned(),
        warnings: vec!["the operator works in all namespaces, may read their Secrets, and stays after `delete`".into()],
        lease: None,
        ..Plan::new(verb, release, &ClusterState::default(), steps)
    }
}

/// Returns the kind and the name of an object, with the images that it runs or the role that it grants.
fn describe(object: &Value) -> String {
    let mut text = format!("+ {}", object_name(object));
    let pod = &object["spec"]["template"]["spec"];
    let containers = ["initContainers", "containers"].into_iter().filter_map(|key| pod[key].as_array()).flatten();
    for image in containers.filter_map(|container| container["image"].as_str()) {
        text.push_str(&format!(", runs {image}"));
    }
    if let Some(role) = object["roleRef"]["name"].as_str() {
        text.push_str(&format!(", grants {role}"));
    }
    text
}

/// What an action does that concerns the operator.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    ChangesStatefulSet,
    StopsLastBroker,
    DeletesClaim,
    Deploys,
    Uninstalls,
    WaitsForAllBrokers,
}

impl Effect {
    fn of(action: &Action) -> Option<Self> {
        let call = match action {
            Action::Wait(Condition::AllReady) => return Some(Self::WaitsForAllBrokers),
            Action::Run(call) | Action::RunIgnoringErrors(call) => call,
            _ => return None,
        };
        let words: Vec<&str> = call.args.iter().map(String::as_str).collect();
        match (&call.program, skip_target_flags(&words)) {
            (Program::Helm, ["upgrade", ..]) => Some(Self::Deploys),
            (Program::Helm, ["uninstall", ..]) => Some(Self::Uninstalls),
            (_, ["scale", .., "0"]) => Some(Self::StopsLastBroker),
            (_, ["scale" | "delete" | "patch", "statefulset", ..]) => Some(Self::ChangesStatefulSet),
            (_, ["apply", ..]) if call.stdin.to_string().contains(r#""kind":"StatefulSet""#) => {
                Some(Self::ChangesStatefulSet)
            }
            (_, ["delete", "persistentvolumeclaim", ..]) => Some(Self::DeletesClaim),
            _ => None,
        }
    }
}

/// Adds the steps for the operator. A planner that joins the steps of several plans calls this again.
pub(super) fn add_steps(release: &Release, state: &ClusterState, steps: Vec<Step>) -> Vec<Step> {
    let Release { target, names, .. } = release;
    if !target.has_operator {
        return steps;
    }
    let mut plan = OperatorSteps {
        target,
        steps: Vec::new(),
        exists: state.has_rabbitmq_cluster(),
        is_paused: state.is_operator_paused(),
        must_resume: false,
        has_owned_claims: !state.owned_claims().is_empty(),
    };
    // Helm may replace the RabbitmqCluster, or fail before a later step.
    let mut effects = steps.iter().flat_map(|step| &step.actions).filter_map(Effect::of);
    if plan.has_owned_claims && effects.any(|effect| effect == Effect::Deploys) {
        plan.protect_volumes();
    }
    plan.has_owned_claims |= names.claims.iter().any(|name| state.claims.iter().all(|one| one.metadata.name != *name));
    for step in steps.into_iter().filter(|step| ![PAUSE, RESUME, PROTECT_VOLUMES].contains(&step.title.as_str())) {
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
}

impl OperatorSteps<'_> {
    fn add(&mut self, mut step: Step) {
        let uninstalled = uninstalled(self.target);
        step.actions.retain(|action| *action != Action::WaitForOperator && *action != uninstalled);
        let (mut deploys, mut boots) = (false, false);
        for action in std::mem::take(&mut step.actions) {
            let effect = Effect::of(&action);
            step.actions.push(action);
            match effect {
                Some(effect @ (Effect::ChangesStatefulSet | Effect::StopsLastBroker)) => {
                    self.pause();
                    self.must_resume = effect == Effect::ChangesStatefulSet;
                }
                Some(Effect::Deploys) => {
                    step.actions.extend((!self.is_paused).then_some(Action::WaitForOperator));
                    (self.exists, deploys) = (true, true);
                }
                Some(Effect::Uninstalls) => {
                    self.protect_volumes();
                    step.actions.push(uninstalled.clone());
                    (self.exists, self.is_paused, self.has_owned_claims) = (false, false, true);
                }
                Some(Effect::DeletesClaim) => self.has_owned_claims = true,
                Some(Effect::WaitsForAllBrokers) => (self.must_resume, boots) = (true, true),
                None => {}
            }
        }
        self.steps.push(step);
        if deploys && self.is_paused {
            self.resume();
        }
        if (deploys || boots) && self.has_owned_claims {
            self.protect_volumes();
        }
    }

    /// A recovery must also work while the operator is down, so the step does not insist on its answer.
    fn pause(&mut self) {
        if self.exists && !self.is_paused {
            let step = Step::changes(PAUSE, "it would undo the next steps").done("operator paused");
            self.steps.push(step.run(operator::pause(self.target)).try_run(operator::wait_until_paused(self.target)));
            self.is_paused = true;
        }
    }

    fn resume(&mut self) {
        let mut step = Step::changes(RESUME, "it applies the RabbitmqCluster again").run(operator::resume(self.target));
        let last = self.steps.last().into_iter().flat_map(|step| &step.actions);
        if last.filter_map(Effect::of).any(|effect| effect == Effect::Deploys) {
            step = step.action(Action::WaitForOperator);
        }
        self.steps.push(step.done("operator resumed"));
        self.is_paused = false;
    }

    fn protect_volumes(&mut self) {
        let step = Step::changes(PROTECT_VOLUMES, "so that a deletion of the RabbitmqCluster keeps them");
        self.steps.push(step.action(Action::DisownClaims).done("volumes protected"));
        self.has_owned_claims = false;
    }
}

/// Returns the wait until the operator has let the RabbitmqCluster go, and its StatefulSet is gone. Helm does not wait.
fn uninstalled(target: &Target) -> Action {
    Action::Run(kubectl::delete(target, &[operator::object(target), format!("statefulset/{}", target.stateful_set)]))
}
