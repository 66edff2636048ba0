//! Stops and starts single brokers, and reaches their volumes meanwhile.
//!
//! RabbitMQ stops within its pod, as with `rabbitmqctl stop_app`. If the pod must go too, the
//! StatefulSet is absent for that time. That holds any pod of any chart back, and the others run on.

use std::time::Duration;

use serde_json::{Value, json};

use super::archive::Mount;
use crate::commands::lifecycle::restart::majorities::WaitForMajorities;
use crate::engine::{Condition, Step};
use crate::kube::helper_pod::{self, HelperPod};
use crate::kube::objects::Kind;
use crate::kube::op::Op;
use crate::kube::{kubectl, recovery};
use crate::profile::Release;
use crate::rabbitmq::broker::Function;
use crate::rabbitmq::membership;
use crate::release::state::{ClusterState, recovery_note};
use crate::system::process::StdinPart;

/// The longest life of a helper pod, in seconds.
pub(super) const LONGEST_COPY: u32 = 12 * 3600;
/// Seconds for the replacement of a broker's pod, for estimates.
pub(super) const RESTART_OF_POD: u64 = 60;

pub(super) struct Offline<'a> {
    pub(super) release: &'a Release,
    pub(super) state: &'a ClusterState,
    /// The manifest of the StatefulSet.
    pub(super) set: &'a Value,
}

/// The StatefulSet, or the copy that an interrupted run has saved.
pub(super) fn stateful_set(state: &ClusterState) -> Option<Value> {
    match &state.stateful_set {
        Some(set) => Some(set.manifest.clone()),
        None => recovery_note::saved_statefulset(state.evidence.as_ref()?),
    }
}

/// Null if the StatefulSet has no such container.
pub(super) fn container<'a>(set: &'a Value, name: &str) -> &'a Value {
    let mut containers =
        set["spec"]["template"]["spec"]["containers"].as_array().into_iter().flatten();
    containers.find(|container| container["name"] == name).unwrap_or(&Value::Null)
}

impl Offline<'_> {
    /// Whether Kubernetes would restart a container in which only the Erlang VM runs.
    pub(super) fn needs_helper_pods(&self) -> bool {
        let probe = &container(self.set, &self.release.names.container)["livenessProbe"];
        !probe.is_null() && !probe.to_string().contains("beam.smp")
    }

    /// Waits until no queue needs this broker for its majority, unless it always does.
    pub(super) fn await_dispensable(&self, step: Step, pod: &str) -> Step {
        let Release { profile, target, .. } = self.release;
        step.repeat(membership::await_dispensable(target, pod, profile.replicas))
            .action(WaitForMajorities { pod: pod.to_owned(), skips_small_queues: true })
    }

    pub(super) fn stop(&self, pod: &str) -> Op {
        let stop = Function::StopBroker.without_input().within(Duration::from_secs(600));
        stop.op(&self.release.target, pod)
    }

    /// Starts those of the brokers that are stopped within their pods, and waits for all of them.
    pub(super) fn start(&self, mut step: Step, pods: &[String]) -> Step {
        let start = |pod, seconds: u32| {
            Function::StartBroker.with(json!({"seconds": seconds})).op(&self.release.target, pod)
        };

        // Each may need the others to boot.
        for pod in pods.iter().skip(1) {
            step = step.try_run(start(pod, 0));
        }
        for pod in pods {
            step = step.repeat(start(pod, 20));
        }
        step.wait(Condition::Ready(pods.to_vec()))
    }

    /// Saves the StatefulSet, and deletes it without its pods.
    pub(super) fn remove_set(&self, step: Step) -> Step {
        let Release { target, names, .. } = self.release;
        let saved = recovery_note::save_statefulset(&names.evidence, &target.release, self.set);
        step.run(recovery::apply_saved_statefulset(target, &saved))
            .run(recovery::delete_statefulset_keep_pods(target, &names.stateful_set))
    }

    /// Undoes `remove_set`, so that the missing pods start.
    pub(super) fn recreate_set(&self, step: Step) -> Step {
        let Release { target, names, .. } = self.release;
        let cleared = recovery_note::clear_note(&names.evidence, &target.release);
        step.run(delete_helper_pods(self.release))
            .run(kubectl::reclaim_fields(target, self.set.to_string()))
            .run(recovery::apply_saved_statefulset(target, &cleared))
    }

    /// For a broker that has stopped already, so its preStop hook has nothing to wait for.
    pub(super) fn delete_pod(&self, pod: &str) -> Op {
        recovery::delete_pods_and_wait(&self.release.target, &[pod.to_owned()])
    }

    /// The manifest of a pod that mounts the volume as the broker does, and waits for commands.
    pub(super) fn helper_pod(&self, ordinal: usize, writes: bool) -> Value {
        let Release { target, names, .. } = self.release;
        let mut pod = HelperPod {
            name: &names.volume_readers[ordinal],
            release: &target.release,
            claim: &names.claims[ordinal],
            machine: None,
            volume: &names.volume,
            broker: &names.container,
            set: self.set,
            image: "",
            user: (!self.state.assigns_users).then_some(names.user),
            script: format!("sleep {LONGEST_COPY}"),
            writes,
            seconds: LONGEST_COPY,
        }
        .manifest();

        let mut mounts =
            container(self.set, &names.container)["volumeMounts"].as_array().into_iter().flatten();
        let data = mounts.find(|mount| mount["mountPath"] == names.volume.as_str());
        if let Some(sub_path) = data.and_then(|mount| mount.get("subPath")) {
            pod["spec"]["containers"][0]["volumeMounts"][0]["subPath"] = sub_path.clone();
        }

        // Unlike `nodeName`, this lets the scheduler provision a new volume there.
        let broker = self.state.pods.iter().find(|pod| pod.name == names.pods[ordinal]);
        if let Some(node) = broker.and_then(|pod| pod.node.as_ref()) {
            let on_node = json!({"key": "metadata.name", "operator": "In", "values": [node]});
            pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] =
                json!({"nodeSelectorTerms": [{"matchFields": [on_node]}]});
        }
        pod
    }

    pub(super) fn start_helper_pod(&self, step: Step, ordinal: usize, manifest: &Value) -> Step {
        let manifest = vec![StdinPart::Text(manifest.to_string())];
        step.run(delete_helper_pods(self.release))
            .run(kubectl::apply(&self.release.target, Kind::Pod, manifest))
            .wait(Condition::Running(helper_mount(self.release, ordinal).pod))
    }
}

pub(super) fn helper_mount(release: &Release, ordinal: usize) -> Mount {
    Mount {
        pod: release.names.volume_readers[ordinal].clone(),
        container: helper_pod::CONTAINER.to_owned(),
    }
}

pub(super) fn delete_helper_pods(release: &Release) -> Op {
    let pods: Vec<_> =
        release.names.volume_readers.iter().map(|name| Kind::Pod.named(name)).collect();
    kubectl::delete(&release.target, &pods)
}
