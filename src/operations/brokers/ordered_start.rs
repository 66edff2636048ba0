//! Keeps pods that start in order from deadlocking after a shutdown that mqctl performed.
//!
//! Pod 0 stops last, so it can usually boot alone. But Khepri needs a majority, and under
//! `pause_minority` the last brokers of a large cluster stop together. Kubernetes would then never
//! create the pods that pod 0 is waiting for, so mqctl does. Unlike a temporary change of policy,
//! that leaves nothing to undo after an interruption.

use anyhow::Result;
use serde_json::{Value, json};

use crate::chart::{ChartRef, ResourceNames};
use crate::engine::execution::Execution;
use crate::engine::{Action, Condition, Step, Task, wait};
use crate::kube::kubectl;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{self, Kind};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::journal::OrderlyShutdown;
use crate::rabbitmq::membership::{self, VmState};
use crate::system::process::StdinPart;

/// Adds the action that records whether pod 0 is about to stop last, and which store it uses.
pub(super) fn record_shutdown(live: &Live, step: Step) -> Step {
    // An interrupted shutdown has already made its record, and pod 0 may have paused since.
    let is_needed = live
        .stateful_set
        .as_ref()
        .is_some_and(|set| set.replicas > 1 && set.replicas == live.size());
    if is_needed && !is_builtin(live) { step.action(RecordShutdown) } else { step }
}

/// Returns the action that starts the other pods if pod 0 needs them and that's safe. Earlier actions
/// must have created or scaled up the ordered StatefulSet.
pub(crate) fn avoid_deadlock(live: &Live) -> Option<Action> {
    // Up to three Mnesia brokers always stop one at a time.
    let boots_alone = live.size() == 1 || (live.size() <= 3 && live.uses_khepri() == Some(false));
    if boots_alone || is_builtin(live) {
        return None;
    }

    Some(StartPeers { was_orderly: was_orderly(live), is_eager: false }.into())
}

/// Like [`avoid_deadlock`], and also starts the other pods as soon as pod 0 has booted. Its readiness
/// probe may fail for as long as its queues have no quorum.
pub(crate) fn without_waiting_for_probes(live: &Live) -> Option<Action> {
    (live.size() > 1).then(|| StartPeers { was_orderly: was_orderly(live), is_eager: true }.into())
}

/// If pod 0 is still serving, the shutdown is part of the same plan.
fn was_orderly(live: &Live) -> bool {
    let first = live.target().first_pod();
    live.journal.orderly_shutdown.is_some() || live.ready().any(|pod| pod == first)
}

/// Like [`avoid_deadlock`], for the volumes of a cold backup, during which pod 0 stops last.
/// Backups rule out Khepri with ordered pods beforehand.
pub(crate) fn after_cold_backup(live: &Live, brokers: usize) -> Option<Action> {
    (brokers > 3 && !is_builtin(live))
        .then(|| StartPeers { was_orderly: true, is_eager: false }.into())
}

/// That chart always starts its pods together.
fn is_builtin(live: &Live) -> bool {
    live.release().profile.chart == ChartRef::Builtin
}

#[derive(Debug)]
struct RecordShutdown;

impl Task for RecordShutdown {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let report = ask_first_broker(run)?;
        let is_serving = report.running == Some(true);
        let record =
            is_serving.then_some(OrderlyShutdown { uses_khepri: report.khepri == Some(true) });

        let plan = run.plan;
        run.record(&plan.target.release, &|journal| journal.orderly_shutdown = record)
    }
}

#[derive(Debug)]
struct StartPeers {
    /// Whether mqctl stopped the brokers while pod 0 was serving.
    was_orderly: bool,
    is_eager: bool,
}

impl Task for StartPeers {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        // Most starts don't need the permission, so its absence mustn't block them.
        vec![Op::unchecked(kubectl::create_any(target, Vec::new()))]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let needs_peers = should_start_peers(run, self.was_orderly)?;
        if !needs_peers {
            if !self.is_eager {
                return Ok(());
            }

            // A broker that was killed at the end of its grace period may not know that it stopped
            // last. With only two, neither can win with stale metadata, so the peer may join it.
            let first = vec![run.plan.target.first_pod()];
            let is_pair = run.plan.names.pods.len() == 2;
            let condition =
                if is_pair { Condition::WaitingForPeers(first) } else { Condition::Booted(first) };
            wait::wait_for(run, &condition)?;
        }

        let (target, names) = (&run.plan.target, &run.plan.names);
        let mut wanted = vec![format!("statefulset/{}", names.stateful_set)];
        wanted.extend(names.pods.iter().map(|pod| format!("pod/{pod}")));
        wanted.extend(names.claims.iter().map(|claim| format!("persistentvolumeclaim/{claim}")));
        let found = run.read(&kubectl::get(target, &wanted)).require()?;
        let find = |kind: &str, name: &str| {
            found.iter().find(|it| objects::kind(it) == kind && objects::name(it) == name)
        };
        let Some(set) = find("StatefulSet", &names.stateful_set) else { return Ok(()) };

        // A broker without a volume has nothing to contribute, so it can wait for its turn.
        for (ordinal, (pod, claim)) in names.pods.iter().zip(&names.claims).enumerate() {
            if find("Pod", pod).is_some() || find("PersistentVolumeClaim", claim).is_none() {
                continue;
            }

            // If this fails, the next wait ends with a hint to run `recover`.
            let manifest = vec![StdinPart::Text(pod_manifest(set, pod, ordinal)?.to_string())];
            let reply = run.run(kubectl::create(target, Kind::Pod, manifest).command())?;
            if !needs_peers {
                continue;
            }
            run.progress.message(&if reply.success() {
                format!("Started {pod} early, because {} can't boot alone", names.pods[0])
            } else {
                let why = kubectl::from_output("kubectl create", &reply).message;
                format!("Could not start {pod} early: {why}")
            });
        }
        Ok(())
    }
}

/// Whether pod 0 needs its peers, and no stale metadata can win if they start.
fn should_start_peers(run: &Execution<'_>, was_orderly: bool) -> Result<bool> {
    let first = vec![run.plan.target.first_pod()];
    wait::wait_for(run, &Condition::LoadingMetadata(first.clone()))?;

    let report = ask_first_broker(run)?;
    if report.running == Some(true) {
        return Ok(false);
    }
    if report.khepri == Some(true) {
        return Ok(true);
    }

    // On Mnesia, pod 0's copy will win. It should have been among the last to stop, and its own
    // record has to agree.
    if !was_orderly {
        return Ok(false);
    }
    wait::wait_for(run, &Condition::WaitingForPeers(first))?;
    let Some(outlived) = ask_first_broker(run)?.downs else { return Ok(false) };

    let size = run.plan.names.pods.len();
    Ok(2 * outlived.len() >= size && outlived.len() + 1 < size)
}

/// Every field is `None` if the broker doesn't respond.
fn ask_first_broker(run: &Execution<'_>) -> Result<VmState> {
    let target = &run.plan.target;
    let answer = membership::evidence().ask(&run.context.tools, target, &target.first_pod())?;
    Ok(answer.unwrap_or_default())
}

/// The pod that the StatefulSet controller would create, and will adopt.
/// Source: Kubernetes documentation, StatefulSets, "Pod Identity".
fn pod_manifest(set: &Value, name: &str, ordinal: usize) -> Result<Value> {
    let StatefulSet { spec, status, .. } = objects::read(set)?;

    let mut pod = set["spec"]["template"].clone();
    pod["apiVersion"] = json!("v1");
    pod["kind"] = json!("Pod");
    pod["metadata"]["name"] = json!(name);
    pod["spec"]["hostname"] = json!(name);
    pod["spec"]["subdomain"] = json!(spec.service_name);

    let labels = &mut pod["metadata"]["labels"];
    labels["controller-revision-hash"] = json!(status.update_revision);
    labels["statefulset.kubernetes.io/pod-name"] = json!(name);
    labels["apps.kubernetes.io/pod-index"] = json!(ordinal.to_string());

    // A claim template replaces the volume of the same name.
    let mut volumes = pod["spec"]["volumes"].as_array().cloned().unwrap_or_default();
    for template in spec.claim_names() {
        let claim = json!({"claimName": format!("{template}-{name}")});
        volumes.retain(|volume| volume["name"] != template);
        volumes.push(json!({"name": template, "persistentVolumeClaim": claim}));
    }
    pod["spec"]["volumes"] = json!(volumes);
    Ok(pod)
}
