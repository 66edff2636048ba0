//! Installs a release onto volumes from which some brokers must not start, as after `helm uninstall`
//! during a hold.
//!
//! The built-in chart's start gate only needs its ConfigMap to be there first. Other charts have no
//! gate, and wouldn't load the survivors' fence. So helper pods take the brokers' names while Helm
//! runs, which keeps Kubernetes from creating their pods. The StatefulSet is then scaled to zero,
//! and `recover` recreates it with a gate.

use anyhow::Result;
use serde_json::Value;

use super::phases::{DeployPlan, Phases};
use super::request::ChangeRequest;
use crate::chart::{ChartRef, ResourceNames};
use crate::engine::execution::Execution;
use crate::engine::helper_pod::{self, HelperPod};
use crate::engine::{Step, Task, Verb, helper_pods};
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::rabbitmq_cluster::rendered_stateful_set;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::recovery;
use crate::operations::brokers::{start, stuck_pods};
use crate::profile::Release;
use crate::text::mqctl;

/// Does nothing unless the plan creates the StatefulSet during a hold. `objects` are the chart's.
pub(super) fn adapt(
    request: &ChangeRequest<'_>,
    objects: &[Value],
    plan: &mut DeployPlan,
) -> Result<()> {
    let ChangeRequest { release, state, opt_ins, .. } = *request;
    let gets_other_volumes = opt_ins.brings_back || opt_ins.replaces_release;
    if state.stateful_set.is_some() || plan.phases.helm.is_none() || gets_other_volumes {
        return Ok(());
    }

    let has_gate = release.profile.chart == ChartRef::Builtin;
    let is_all_held = release.names.pods.iter().all(|pod| state.held_pods.contains(pod));
    if !state.is_uninstalled_during_hold() {
        if has_gate && is_all_held {
            leave_to_recovery(release, plan, None);
        }
        return Ok(());
    }

    plan.phases.prepare.push(renew_hold(request));
    if !has_gate {
        plan.phases.prepare.push(take_names(request, objects));
        leave_to_recovery(release, plan, Some(free_names(request)?));
    } else if state.journal.recovery.as_ref().is_none_or(|recovery| !recovery.is_serving) {
        // The survivors may still be waiting for the others.
        leave_to_recovery(release, plan, None);
    }
    Ok(())
}

fn renew_hold(request: &ChangeRequest<'_>) -> Step {
    let Release { target, names, .. } = request.release;
    let given_up = &request.state.journal.given_up;
    Step::changes(Verb::HOLD_BACK, given_up.join(", "), "they were given up").run(recovery::hold(
        &names.start_gate,
        target,
        given_up,
        given_up,
    ))
}

/// A pod that is left over could go away at any moment, and free its name.
fn take_names(request: &ChangeRequest<'_>, objects: &[Value]) -> Step {
    let ChangeRequest { release, state, .. } = *request;
    let detail = "with helper pods of the same names, because this chart has no start gate";
    let mut step = Step::changes(Verb::HOLD_BACK, "all brokers", detail);

    let mut leftovers = state.placeholder_pods.clone();
    for pod in &state.pods {
        if state.journal.given_up.contains(&pod.name) {
            let is_node_lost = state.lost_pods().contains(&pod.name.as_str());
            step = stuck_pods::give_up(state, step, &pod.name, is_node_lost);
        } else {
            leftovers.push(pod.name.clone());
        }
    }

    let mut set = rendered_stateful_set(objects, &release.names.stateful_set).unwrap_or_default();
    // Helm has yet to create it.
    remove_field(&mut set, "/spec/template/spec", "serviceAccountName");

    let pods = release.names.pods.iter().map(|pod| placeholder(request, &set, pod)).collect();
    stuck_pods::delete(state, step, &leftovers).action(CreatePlaceholders { pods, set })
}

/// The pod keeps its name whether it never starts or has long exited.
fn placeholder(request: &ChangeRequest<'_>, set: &Value, name: &str) -> Value {
    let Release { profile, target, names } = request.release;
    let helper = HelperPod {
        name,
        target,
        claim: "",
        machine: None,
        volume: &names.volume,
        broker: &names.container,
        set,
        image: &format!("{}:{}", profile.image.repository, profile.image.tag),
        user: (!request.state.assigns_users).then_some(names.user),
        script: "true".to_owned(),
        writes: false,
        seconds: 10,
    };

    let mut pod = helper.manifest();
    remove_field(&mut pod, "/spec", "volumes");
    remove_field(&mut pod, "/spec/containers/0", "volumeMounts");
    pod
}

fn remove_field(object: &mut Value, parent: &str, field: &str) {
    if let Some(fields) = object.pointer_mut(parent).and_then(Value::as_object_mut) {
        fields.remove(field);
    }
}

fn free_names(request: &ChangeRequest<'_>) -> Result<Step, Failure> {
    let ChangeRequest { release, state, .. } = *request;
    let object = format!("StatefulSet {}", release.names.stateful_set);
    let step = Step::changes(Verb::STOP, object, "scales it to zero, and deletes the helper pods");
    Ok(stuck_pods::delete(state, start::resize(state, step, 0)?, &release.names.pods))
}

/// Drops everything after Helm that needs a running broker. The plan then fails on purpose, so that
/// no pipeline takes the release for a working one.
fn leave_to_recovery(release: &Release, plan: &mut DeployPlan, after_helm: Option<Step>) {
    let recover = mqctl!["recover", release.profile.name];
    let detail = format!("`{recover}` does that afterward");
    let stop = Step::reads(Verb::START, "the brokers", detail).then(move |_| {
        let message = "the chart is installed, but only a recovery can start its brokers safely";
        Err(Failure::new(ErrorKind::PartialFailure, message).hint(recover.clone()).into())
    });

    let Phases { create_secret, prepare, helm, .. } = std::mem::take(&mut plan.phases);
    let boot = after_helm.into_iter().chain([stop.listed()]).collect();
    plan.phases = Phases { create_secret, prepare, helm, boot, ..Phases::default() };
    plan.outline.fallback = None;
}

#[derive(Debug)]
struct CreatePlaceholders {
    pods: Vec<Value>,
    set: Value,
}

impl Task for CreatePlaceholders {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![helper_pod::create(target, &self.pods)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let pods = helper_pods::adapt_all(run, &self.set, &self.pods);
        run.require(helper_pod::create(&run.plan.target, &pods).command())?;
        Ok(())
    }
}
