//! A pod, or the pod template of a StatefulSet.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::Condition;
use super::Metadata;
use super::container::{Container, SecretSource, VolumeMount};
use super::{Kind, Resource};
use crate::system::timestamp::Timestamp;

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct Pod {
    pub metadata: Metadata,
    pub spec: PodSpec,
    pub status: PodStatus,
}

impl Resource for Pod {
    const KIND: Kind = Kind::Pod;
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct PodSpec {
    pub init_containers: Vec<Container>,
    pub containers: Vec<Container>,
    pub volumes: Vec<Volume>,
    pub image_pull_secrets: Vec<SecretSource>,
    pub node_name: Option<String>,
    pub hostname: Option<String>,
    pub host_network: bool,
    pub dns_policy: Option<String>,
    pub service_account_name: Option<String>,
    /// The deprecated spelling of `service_account_name`, which Kubernetes still accepts.
    pub(super) service_account: Option<String>,
    pub priority_class_name: Option<String>,
    pub runtime_class_name: Option<String>,
    pub security_context: SecurityContext,
    pub termination_grace_period_seconds: Option<u64>,
}

impl PodSpec {
    /// Whether the built-in chart's start gate can hold this pod back on request.
    pub(crate) fn has_start_gate(&self) -> bool {
        self.start_gate().is_some()
    }

    pub(crate) fn start_gate(&self) -> Option<&Container> {
        self.init_containers.iter().find(|container| container.name == "start-gate")
    }

    /// Whether a recovery has added the gate, because the chart has none.
    pub(crate) fn has_added_gate(&self) -> bool {
        self.volumes.iter().any(|volume| volume.name == "mqctl-hold")
    }

    /// Whether the start gate also keeps Mnesia from loading stale metadata. It didn't in earlier
    /// versions of the chart.
    pub(crate) fn prevents_stale_start(&self) -> bool {
        let is_gate = |word: &str| word == "/mqctl/scripts/start-broker.sh";
        self.containers.iter().any(|container| container.command().lines().any(is_gate))
    }

    pub fn container(&self, name: &str) -> Option<&Container> {
        self.containers.iter().find(|container| container.name == name)
    }

    /// The containers that run side by side, including native sidecars.
    pub fn long_running_containers(&self) -> impl Iterator<Item = &Container> {
        let sidecars = self.init_containers.iter().filter(|it| it.restart_policy == "Always");
        self.containers.iter().chain(sidecars)
    }

    /// Whether a container besides `main` declares this port, by number or name.
    pub(crate) fn has_sidecar_on(&self, port: &str, main: &str) -> bool {
        self.long_running_containers()
            .any(|it| it.name != main && it.has_port(it.resolve_port(port)))
    }

    pub fn all_containers(&self) -> impl Iterator<Item = &Container> {
        self.init_containers.iter().chain(&self.containers)
    }

    pub fn volume(&self, mount: &VolumeMount) -> Option<&Volume> {
        self.volumes.iter().find(|volume| volume.name == mount.name)
    }

    /// Whether a directory in the container is on one of the `volumes` that outlive the pod.
    pub(crate) fn has_persistent_volume(&self, container: &str, directory: &str) -> bool {
        let mut mounts = self.container(container).into_iter().flat_map(|it| &it.volume_mounts);
        mounts.any(|mount| {
            mount.contains(directory) && self.volume(mount).is_some_and(|it| !it.is_temporary())
        })
    }
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct SecurityContext {
    pub run_as_user: Option<u64>,
    pub fs_group: Option<u64>,
    pub fs_group_change_policy: Option<String>,
}

/// A volume, or one source of a projected volume.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct Volume {
    pub name: String,
    pub secret: Option<SecretSource>,
    pub config_map: Option<SecretSource>,
    projected: Option<Projected>,
    /// Any other kind of source.
    #[serde(flatten)]
    pub(super) other: BTreeMap<String, Value>,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
struct Projected {
    sources: Vec<Volume>,
}

impl Volume {
    /// Returns the volume itself and its projected sources.
    pub fn sources(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(self.projected.iter().flat_map(|projected| &projected.sources))
    }

    /// The PVC name, if the volume is backed by one.
    pub fn claim(&self) -> Option<&str> {
        self.other.get("persistentVolumeClaim")?["claimName"].as_str()
    }

    /// Returns whether the content is lost with the pod. A volume without a source is an
    /// `emptyDir`. An `ephemeral` one has a claim, but Kubernetes deletes that with the pod.
    pub fn is_temporary(&self) -> bool {
        self.other.keys().all(|kind| ["emptyDir", "downwardAPI", "ephemeral"].contains(&&**kind))
    }
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct PodStatus {
    pub phase: String,
    pub message: Option<String>,
    pub conditions: Vec<Condition>,
    pub init_container_statuses: Vec<ContainerStatus>,
    pub container_statuses: Vec<ContainerStatus>,
    #[serde(rename = "hostIP")]
    pub host_ip: Option<String>,
    #[serde(rename = "podIP")]
    pub ip: Option<String>,
    #[serde(rename = "podIPs")]
    pub ips: Vec<PodAddress>,
}

impl PodStatus {
    pub fn condition(&self, kind: &str, status: &str) -> Option<&Condition> {
        self.conditions
            .iter()
            .find(|condition| condition.kind == kind && condition.status == status)
    }

    pub fn container(&self, name: &str) -> Option<&ContainerStatus> {
        self.container_statuses.iter().find(|container| container.name == name)
    }
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct PodAddress {
    pub ip: String,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct ContainerStatus {
    pub name: String,
    pub ready: bool,
    pub restart_count: u64,
    pub state: ContainerState,
    pub last_state: ContainerState,
}

impl ContainerStatus {
    /// Whether there may be a log to read.
    pub(crate) fn has_run(&self) -> bool {
        self.state.running.is_some() || self.restart_count > 0 || self.latest_exit().is_some()
    }

    pub(crate) fn has_succeeded(&self) -> bool {
        self.state.terminated.as_ref().is_some_and(|exit| exit.exit_code == 0)
    }

    pub(crate) fn latest_exit(&self) -> Option<&StateDetails> {
        self.state.terminated.as_ref().or(self.last_state.terminated.as_ref())
    }

    /// Returns how the previous container terminated, falling back to the current one.
    pub fn last_termination(&self) -> Option<&StateDetails> {
        self.last_state.terminated.as_ref().or(self.state.terminated.as_ref())
    }
}

/// Kubernetes sets at most one of these fields.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct ContainerState {
    pub waiting: Option<StateDetails>,
    pub running: Option<StateDetails>,
    pub terminated: Option<StateDetails>,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct StateDetails {
    pub reason: String,
    pub message: String,
    pub started_at: Option<String>,
    pub finished_at: Option<String>,
    pub exit_code: i64,
}

impl StateDetails {
    /// How long a terminated container ran. One that never started reports the Unix epoch.
    pub(crate) fn seconds(&self) -> Option<i64> {
        let start = Timestamp::read(self.started_at.as_ref()?).filter(|start| start.0 > 0)?;
        Some(Timestamp::read(self.finished_at.as_ref()?)?.0 - start.0)
    }
}
