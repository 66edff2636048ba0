//! The old StatefulSet. Unlike the views in `kube::objects`, these keep the parts that are copied to
//! the new profile as they were written.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::Source;
use crate::kube::objects;
use crate::kube::objects::container::{Container, SecretSource, VolumeMount};
use crate::kube::objects::pod::Volume;

pub(super) struct Workload {
    pub(super) metadata: Metadata,
    pub(super) pod_metadata: Metadata,
    pub(super) pod: PodSpec,
    pub(super) claim: Object<ClaimSpec>,
    /// The broker and its sidecars.
    pub(super) containers: Vec<Container>,
    pub(super) broker: Container,
    pub(super) broker_spec: ContainerSpec,
    volumes: Vec<Volume>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Object<Spec: Default> {
    pub(super) metadata: Metadata,
    pub(super) spec: Spec,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Metadata {
    pub(super) labels: Map<String, Value>,
    pub(super) annotations: Map<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct SetSpec {
    template: Object<PodSpec>,
    volume_claim_templates: Vec<Object<ClaimSpec>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ClaimSpec {
    pub(super) storage_class_name: Value,
    pub(super) access_modes: Value,
    pub(super) selector: Value,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct PodSpec {
    pub(super) containers: Vec<Value>,
    pub(super) init_containers: Vec<Value>,
    volumes: Vec<Value>,
    pub(super) image_pull_secrets: Value,
    pub(super) security_context: SecurityContext,
    pub(super) service_account_name: Option<String>,
    #[serde(flatten)]
    pub(super) other: Map<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ContainerSpec {
    pub(super) env: Vec<Value>,
    pub(super) env_from: Value,
    pub(super) image_pull_policy: Value,
    pub(super) ports: Vec<Map<String, Value>>,
    pub(super) resources: Map<String, Value>,
    pub(super) security_context: SecurityContext,
    pub(super) volume_mounts: Vec<Value>,
}

/// Of a pod or a container.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct SecurityContext {
    pub(super) run_as_user: Option<u64>,
    pub(super) run_as_group: Option<u64>,
    pub(super) fs_group: Option<u64>,
    #[serde(flatten)]
    pub(super) other: Map<String, Value>,
}

/// A Secret or ConfigMap that the broker mounts.
pub(super) struct MountedObject<'a> {
    pub(super) kind: &'static str,
    pub(super) source: &'a SecretSource,
    pub(super) mount: &'a VolumeMount,
}

impl MountedObject<'_> {
    /// Where the broker sees this key, assuming that the object has it.
    pub(super) fn paths_of(&self, key: &str) -> Vec<PathBuf> {
        let items = self.source.items.iter().filter(|item| item.key == key);
        let mut files: Vec<&str> = items.map(|item| item.path.as_str()).collect();
        if self.source.items.is_empty() {
            files.push(key);
        }

        let sub_path = self.mount.sub_path.as_deref().unwrap_or_default();
        let visible = files.into_iter().filter_map(|it| Path::new(it).strip_prefix(sub_path).ok());
        visible.map(|file| Path::new(self.mount.path()).join(file)).collect()
    }

    pub(super) fn has_at(&self, key: &str, path: &str) -> bool {
        self.paths_of(key).iter().any(|own| own == Path::new(path))
    }
}

impl Workload {
    pub(super) fn read(source: &Source<'_>) -> Result<Self> {
        let names = &source.old.names;
        let set: Object<SetSpec> =
            objects::read(source.require("StatefulSet", &names.stateful_set)?)?;
        let pod = set.spec.template.spec;

        let containers: Vec<Container> = objects::read_all(&pod.containers)?;
        let index = containers
            .iter()
            .position(|container| container.name == names.container)
            .with_context(|| format!("Helm's record has no container `{}`", names.container))?;

        Ok(Self {
            metadata: set.metadata,
            pod_metadata: set.spec.template.metadata,
            claim: set.spec.volume_claim_templates.into_iter().next().unwrap_or_default(),
            broker: containers[index].clone(),
            broker_spec: objects::read(&pod.containers[index])?,
            volumes: objects::read_all(&pod.volumes)?,
            containers,
            pod,
        })
    }

    pub(super) fn volume(&self, name: &str) -> Option<&Value> {
        self.pod.volumes.get(self.volumes.iter().position(|volume| volume.name == name)?)
    }

    pub(super) fn mounted_objects(&self) -> Vec<MountedObject<'_>> {
        let mut mounted = Vec::new();
        for mount in &self.broker.volume_mounts {
            let volumes = self.volumes.iter().filter(|volume| volume.name == mount.name);
            for volume in volumes.flat_map(Volume::sources) {
                for (kind, source) in
                    [("Secret", &volume.secret), ("ConfigMap", &volume.config_map)]
                {
                    mounted.extend(source.iter().map(|source| MountedObject {
                        kind,
                        source,
                        mount,
                    }));
                }
            }
        }
        mounted
    }
}
