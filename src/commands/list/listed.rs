//! The reads of `mqctl list`, and the few fields that it needs. A cluster may have thousands of
//! these objects, so they are parsed in one pass, and all other fields are skipped.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::kube::kubectl;
use crate::kube::objects::{Owner, rabbitmq_cluster};
use crate::kube::target::{INSTANCE, Target};
use crate::release::verdict::FailedRead;
use crate::system::process::{CommandOutput, CommandSpec};

/// The API and the name of each kind. Services and volume claims show releases without a
/// StatefulSet.
pub(super) const KINDS: [(&str, &str); 3] = [
    ("/apis/apps/v1", "statefulsets"),
    ("/api/v1", "services"),
    ("/api/v1", "persistentvolumeclaims"),
];

/// Returns the reads of `KINDS` in one namespace, or in all. With `is_raw`, kubectl passes the
/// answer on without converting it, which takes most of its time for many objects.
pub(super) fn calls(target: &Target, namespace: Option<&str>, is_raw: bool) -> [CommandSpec; 3] {
    KINDS.map(|(api, kind)| match (namespace, is_raw) {
        (None, true) => kubectl::get_raw(target, &format!("{api}/{kind}")),
        (Some(namespace), true) => {
            kubectl::get_raw(target, &format!("{api}/namespaces/{namespace}/{kind}"))
        }
        (None, false) => kubectl::list_everywhere(target, kind),
        (Some(namespace), false) => {
            kubectl::list_all(&Target { namespace: namespace.to_owned(), ..target.clone() }, kind)
        }
    })
}

pub(super) fn parse(kind: &str, reply: &CommandOutput) -> Result<Vec<Listed>, FailedRead> {
    #[derive(Deserialize)]
    struct List {
        items: Vec<Listed>,
    }

    match serde_json::from_str::<List>(&reply.stdout) {
        Ok(list) if reply.success() => Ok(list.items),
        _ => Err(FailedRead::from_reply(&format!("kubectl get {kind}"), reply)),
    }
}

/// A StatefulSet, a Service or a volume claim.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Listed {
    pub(super) metadata: Metadata,
    pub(super) spec: Spec,
    pub(super) status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Metadata {
    pub(super) name: String,
    pub(super) namespace: String,
    labels: BTreeMap<String, String>,
    annotations: Annotations,
    owner_references: Vec<Owner>,
}

#[derive(Default, Deserialize)]
struct Annotations {
    #[serde(rename = "meta.helm.sh/release-name")]
    release: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Spec {
    pub(super) replicas: Option<u32>,
    ports: Vec<Port>,
    template: Template,
}

#[derive(Deserialize)]
struct Port {
    port: u16,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Template {
    spec: PodSpec,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct PodSpec {
    containers: Vec<Container>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Container {
    name: String,
    image: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Status {
    pub(super) ready_replicas: u32,
}

impl Spec {
    pub(super) fn broker_image(&self) -> Option<&str> {
        let containers = &self.template.spec.containers;
        let named = containers.iter().find(|container| container.name == "rabbitmq");
        let similar = containers.iter().find(|container| {
            container.name.contains("rabbitmq") || container.image.contains("rabbitmq")
        });
        Some(&named.or(similar)?.image)
    }

    pub(super) fn has_port(&self, numbers: &[u16]) -> bool {
        self.ports.iter().any(|port| numbers.contains(&port.port))
    }
}

impl Metadata {
    pub(super) fn label(&self, key: &str) -> Option<&str> {
        self.labels.get(key).map(String::as_str)
    }

    pub(super) fn chart(&self) -> Option<&str> {
        self.label("helm.sh/chart").or(self.label("chart"))
    }

    pub(super) fn release_label(&self) -> Option<&str> {
        self.label(INSTANCE).or(self.label("release"))
    }

    pub(super) fn has_operator(&self) -> bool {
        self.owner_references.iter().any(|owner| owner.kind == rabbitmq_cluster::KIND)
    }

    /// Returns the name of the Helm release. Before version 3.2, Helm set no annotation, and charts
    /// had a label `heritage`.
    pub(super) fn helm_release(&self) -> Option<&str> {
        let by_label = self.label("heritage").and(self.label("release").or(self.label(INSTANCE)));
        self.annotations.release.as_deref().or(by_label)
    }
}
