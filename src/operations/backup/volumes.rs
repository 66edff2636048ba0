//! Helper pods that give a backup access to offline brokers' volumes.

use serde_json::Value;

use super::mount::Mount;
use crate::engine::helper_pod::{self, HelperPod};
use crate::engine::helper_pods::StartHelperPod;
use crate::engine::{Condition, Step};
use crate::kube::objects::container::Container;
use crate::live::state::ClusterState;
use crate::operations::brokers::offline::PodHandling;
use crate::operations::raw_objects::typed_pod_spec;
use crate::profile::Release;

/// A helper pod's maximum lifetime, in seconds.
pub(super) const MAX_COPY_SECONDS: u32 = 12 * 3600;
/// Estimated time to replace a broker's pod, in seconds.
pub(super) const POD_RESTART_SECONDS: u64 = 60;

pub(crate) struct Volumes<'a> {
    pub(crate) release: &'a Release,
    pub(crate) state: &'a ClusterState,
    /// The StatefulSet manifest.
    pub(crate) set: &'a Value,
}

impl Volumes<'_> {
    pub(super) fn broker(&self) -> Container {
        let pod = typed_pod_spec(self.set);
        pod.container(&self.release.names.container).cloned().unwrap_or_default()
    }

    /// Whether Kubernetes would restart a container where the Erlang VM is up but RabbitMQ is
    /// stopped.
    pub(super) fn needs_helper_pods(&self) -> bool {
        self.broker().liveness_probe.is_some_and(|probe| !probe.only_looks_for_vm())
    }

    /// Whether a pod would never become ready while one of its virtual hosts is held back.
    pub(super) fn probes_check_vhosts(&self) -> bool {
        let broker = self.broker();
        broker.startup_probe.iter().chain(&broker.readiness_probe).any(|probe| {
            let check = probe.command() + probe.path().unwrap_or_default();
            check.contains("virtual") || check.contains("aliveness")
        })
    }

    pub(super) fn pod_handling(&self) -> PodHandling {
        if self.needs_helper_pods() { PodHandling::Deleted } else { PodHandling::Stays }
    }

    /// The manifest for a pod that mounts the volume just like the broker, then waits for commands.
    pub(crate) fn helper_pod(&self, ordinal: usize, writes: bool) -> Value {
        let Release { target, names, .. } = self.release;
        let mut pod = HelperPod {
            name: &names.volume_readers[ordinal],
            target,
            claim: &names.claims[ordinal],
            machine: None,
            volume: &names.volume,
            broker: &names.container,
            set: self.set,
            image: "",
            user: (!self.state.assigns_users).then_some(names.user),
            script: format!("sleep {MAX_COPY_SECONDS}"),
            writes,
            seconds: MAX_COPY_SECONDS,
        }
        .manifest();

        let mut mounts = self.broker().volume_mounts.into_iter();
        let data = mounts.find(|mount| mount.path() == names.volume.trim_end_matches('/'));
        if let Some(sub_path) = data.and_then(|mount| mount.sub_path) {
            pod["spec"]["containers"][0]["volumeMounts"][0]["subPath"] = sub_path.into();
        }

        // Unlike `nodeName`, this lets the scheduler provision a new volume there.
        let name = format!("{}-{ordinal}", names.stateful_set);
        let broker = self.state.pods.iter().find(|pod| pod.name == name);
        if let Some(node) = broker.and_then(|pod| pod.node.as_ref()) {
            helper_pod::require_node(&mut pod, node);
        }
        pod
    }

    pub(super) fn start_helper_pod(&self, step: Step, ordinal: usize, manifest: &Value) -> Step {
        let pod = helper_mount(self.release, ordinal).pod;
        step.run(helper_pod::delete(&self.release.target, &self.release.names.volume_readers))
            .action(StartHelperPod { pod: manifest.clone(), set: self.set.clone() })
            .wait(Condition::Running(pod))
    }
}

pub(crate) fn helper_mount(release: &Release, ordinal: usize) -> Mount {
    Mount {
        pod: release.names.volume_readers[ordinal].clone(),
        container: helper_pod::CONTAINER.to_owned(),
    }
}
