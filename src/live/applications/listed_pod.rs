//! Any pod in the cluster, with only what it takes to recognize a client.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer};

use crate::kube::objects::pod::{ContainerStatus, PodAddress};
use crate::kube::objects::{Metadata, Owner};
use crate::system::timestamp::Timestamp;
use crate::system::units;

/// How far Kubernetes has come with starting a pod's containers.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Startup {
    Pending,
    /// A container has exited. Holds the time of its next start, if that is known.
    BackOff(Option<Timestamp>),
    /// When its newest container started.
    Started(Timestamp),
}

/// A cluster may have thousands of pods, so these types parse only a subset of
/// `kube::objects::pod`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ListedPod {
    #[serde(deserialize_with = "brief_metadata")]
    pub(crate) metadata: Metadata,
    pub(crate) spec: ListedSpec,
    pub(crate) status: ListedStatus,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ListedSpec {
    pub(crate) host_network: bool,
    pub(crate) node_name: String,
    pub(crate) restart_policy: String,
    pub(crate) containers: Vec<ListedContainer>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ListedContainer {
    pub(crate) command: Vec<String>,
    pub(crate) args: Vec<String>,
    pub(crate) env: Vec<Named>,
    pub(crate) ports: Vec<Named>,
}

/// An environment variable or a port.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Named {
    pub(crate) name: String,
    pub(crate) value: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ListedStatus {
    pub(crate) phase: String,
    #[serde(rename = "hostIP")]
    pub(crate) host_ip: String,
    #[serde(rename = "podIPs")]
    pub(crate) ips: Vec<PodAddress>,
    #[serde(rename = "containerStatuses")]
    pub(crate) containers: Vec<ContainerStatus>,
}

/// Skips the annotations and managed fields, which can be far larger than the rest of a pod.
fn brief_metadata<'de, D: Deserializer<'de>>(input: D) -> Result<Metadata, D::Error> {
    #[derive(Default, Deserialize)]
    #[serde(default, rename_all = "camelCase")]
    struct Brief {
        name: String,
        namespace: String,
        creation_timestamp: String,
        deletion_timestamp: Option<String>,
        labels: BTreeMap<String, String>,
        owner_references: Vec<Owner>,
    }

    let brief = Brief::deserialize(input)?;
    Ok(Metadata {
        name: brief.name,
        namespace: brief.namespace,
        creation_timestamp: brief.creation_timestamp,
        deletion_timestamp: brief.deletion_timestamp,
        labels: brief.labels,
        owner_references: brief.owner_references,
        ..Metadata::default()
    })
}

impl ListedPod {
    pub(crate) fn full_name(&self) -> String {
        format!("{}/{}", self.metadata.namespace, self.metadata.name)
    }

    pub(crate) fn startup(&self) -> Option<Startup> {
        let containers = &self.status.containers;
        let exited = containers
            .iter()
            .find(|it| it.state.running.is_none() && it.last_termination().is_some());

        match (self.status.phase.as_str(), exited) {
            ("Pending", _) => Some(Startup::Pending),
            ("Running", Some(container)) if self.spec.restart_policy != "Never" => {
                Some(Startup::BackOff(next_start(container)))
            }
            _ => {
                let starts = containers
                    .iter()
                    .filter_map(|it| it.state.running.as_ref()?.started_at.as_deref());
                starts.filter_map(Timestamp::read).max().map(Startup::Started)
            }
        }
    }

    /// A sidecar can keep a pod running after its job has succeeded.
    pub(crate) fn is_finished(&self) -> bool {
        let mut exits = self.status.containers.iter().filter_map(|it| it.state.terminated.as_ref());
        let has_succeeded =
            self.spec.restart_policy != "Always" && exits.any(|it| it.exit_code == 0);
        has_succeeded
            || self.status.phase == "Succeeded"
            || self.metadata.deletion_timestamp.is_some()
    }
}

/// The kubelet only gives the delay in its message: `back-off 2m40s restarting failed container`.
fn next_start(container: &ContainerStatus) -> Option<Timestamp> {
    let message = container.state.waiting.as_ref()?.message.strip_prefix("back-off ")?;
    let delay = units::duration(message.split(' ').next()?).ok()?;
    let exited = Timestamp::read(container.last_termination()?.finished_at.as_deref()?)?;
    Some(exited.plus(i32::try_from(delay.as_secs()).ok()?.into()))
}
