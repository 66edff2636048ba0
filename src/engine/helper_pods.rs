//! Gets helper and trial pods past the admission rules that the brokers pass.
//!
//! Such a pod starts out as plain as possible, so that it also runs where a broker can't. If the API
//! server would deny it, it's made more like a broker, one step at a time.

use anyhow::Result;
use serde_json::{Value, json};

use super::execution::Execution;
use super::pod_template::{PodTemplate, view};
use super::{Plan, Task};
use crate::chart::ResourceNames;
use crate::engine::helper_pod;
use crate::kube::kubectl;
use crate::kube::objects::pod::{Pod, Volume};
use crate::kube::objects::{self, Kind, Metadata, VolumeClaim};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::preview::admission::{self, Answer};
use crate::system::parallel;
use crate::system::process::StdinPart;

/// Returns the pod to create in place of `pod`, which was derived from the StatefulSet `set`. If
/// nothing gets it admitted, creating it will say why.
pub(crate) fn adapt(run: &Execution<'_>, set: &Value, pod: Value) -> Value {
    adapt_with(&run.context.tools, run.plan, set, pod)
}

pub(crate) fn adapt_all(run: &Execution<'_>, set: &Value, pods: &[Value]) -> Vec<Value> {
    let (tools, plan) = (&run.context.tools, run.plan);
    parallel::map(pods, pods.len(), |pod| adapt_with(tools, plan, set, pod.clone()))
}

fn adapt_with(tools: &Tools, plan: &Plan, set: &Value, mut pod: Value) -> Value {
    let target = &plan.target;
    let is_denied = |pod: &Value| matches!(admission::ask(tools, target, pod), Answer::Denied(..));

    // The kubelet's clock already runs while it attaches the volume and pulls the image.
    if let Some(lifetime) = pod["spec"]["activeDeadlineSeconds"].as_u64() {
        pod["spec"]["activeDeadlineSeconds"] = (lifetime + plan.timeout.as_secs()).into();
    }

    let selecting =
        tools.read(&kubectl::list_all(target, "services,poddisruptionbudgets,statefulsets"));
    let knows_selectors = selecting.unknown().next().is_none();
    let selecting = [selecting.visible(), vec![set.clone()]].concat();

    helper_pod::isolate(&mut pod, &selecting);
    if !is_denied(&pod) {
        return pod;
    }

    // A broker's label values are only safe if all selectors are known.
    if knows_selectors {
        helper_pod::copy_label_values(&mut pod, target, set);
        helper_pod::isolate(&mut pod, &selecting);
    }
    let limit_ranges = tools.api(target).list().visible();
    helper_pod::copy_checked_fields(&mut pod, set, &plan.names.container, &limit_ranges);
    if !is_denied(&pod) {
        return pod;
    }

    if let Some(Value::String(node)) = pod["spec"].get_mut("nodeName").map(Value::take) {
        helper_pod::require_node(&mut pod, &node);

        // Unlike `nodeName`, the scheduler minds a node that was cordoned after the broker got there.
        let mut tolerant = pod.clone();
        let mut tolerations: Vec<Value> = view(&PodTemplate::of(&pod).spec.tolerations);
        tolerations.push(json!({"operator": "Exists", "effect": "NoSchedule"}));
        tolerant["spec"]["tolerations"] = tolerations.into();

        if let Some(admitted) = [tolerant, pod.clone()].into_iter().find(|pod| !is_denied(pod)) {
            return admitted;
        }
    }

    // This comes last, because with the brokers' priority, a trial broker may preempt other pods.
    let own: Pod = objects::parse(&pod).unwrap_or_default();
    let mut last = pod.clone();
    last["spec"]["priorityClassName"] = PodTemplate::of_set(set).spec.priority_class_name.clone();
    if own.metadata.owner_references.is_empty() {
        last["metadata"]["ownerReferences"] = owners(tools, plan, &own).into();
    }
    if is_denied(&last) { pod } else { last }
}

/// A policy may ban pods without an owner. A claim outlasts the pods that mount it, whereas the
/// StatefulSet may be deleted at any time.
fn owners(tools: &Tools, plan: &Plan, pod: &Pod) -> Vec<Value> {
    let mounted = pod.spec.volumes.first().and_then(Volume::claim);
    let name = mounted.or(plan.names.claims.first().map(String::as_str));

    let claims = tools.api(&plan.target).get_all::<VolumeClaim>(name).visible();
    claims
        .iter()
        .map(|claim| owner_reference(Kind::PersistentVolumeClaim, &claim.metadata))
        .collect()
}

/// An object that doesn't exist yet gets a made-up UID, which only works in a dry run.
pub(crate) fn owner_reference(kind: Kind, owner: &Metadata) -> Value {
    let (api_version, _) = kind.location();
    let uid = if owner.uid.is_empty() { "dry-run" } else { &owner.uid };
    json!({"apiVersion": api_version, "kind": kind.as_str(), "name": owner.name, "uid": uid})
}

/// Creates a helper pod that was derived from the StatefulSet `set`.
#[derive(Debug)]
pub(crate) struct StartHelperPod {
    pub(crate) pod: Value,
    pub(crate) set: Value,
}

pub(crate) fn apply(target: &Target, pod: &Value) -> Op {
    let name = Kind::Pod.named(objects::name(pod));
    kubectl::apply(target, &[name], vec![StdinPart::Text(pod.to_string())])
}

impl Task for StartHelperPod {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![apply(target, &self.pod)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let pod = adapt(run, &self.set, self.pod.clone());
        run.require(apply(&run.plan.target, &pod).command()).map(drop)
    }
}
