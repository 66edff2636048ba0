//! The objects that the lint rules check, and how to find a setting in them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::chart::SecretField;
use crate::tools::kubectl::objects::container::Container;
use crate::tools::kubectl::objects::pod::PodSpec;
use crate::tools::kubectl::objects::stateful_set::StatefulSetSpec;
use crate::tools::rabbitmq::versions::Series;

/// The objects of a release, and the names that the lint rules need to find things in them.
#[derive(Clone, Copy, Debug)]
pub struct Manifests<'a> {
    pub objects: &'a [Value],
    /// The StatefulSet's name.
    pub name: &'a str,
    /// The name of the broker's container.
    pub container: &'a str,
    /// The folder in the broker's container that contains the broker's data folder.
    pub base: &'a str,
    /// The family of the chart. It decides which value fixes a warning.
    pub family: &'a str,
    pub namespace: &'a str,
    /// mqctl's own Secret. With `None` the credentials are not checked, for example because the chart takes them as
    /// values.
    pub secret: Option<&'a str>,
    /// The keys that the chart reads in mqctl's Secret, besides those of the known families.
    pub secret_keys: &'a [(String, SecretField)],
}

/// The input of a lint rule: the objects, with their StatefulSet parsed.
pub(super) struct Workload<'a> {
    pub(super) manifests: Manifests<'a>,
    pub(super) spec: &'a StatefulSetSpec,
    pub(super) pod: &'a PodSpec,
    pub(super) broker: &'a Container,
}

static NOTHING: Value = Value::Null;

/// Returns the list at a JSON pointer. It is empty if there is none.
fn list<'a>(object: &'a Value, pointer: &str) -> &'a [Value] {
    object.pointer(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

impl<'a> Workload<'a> {
    pub(super) fn object(&self, kind: &str, name: &str) -> &'a Value {
        let named = |object: &&Value| object["kind"] == kind && object["metadata"]["name"] == name;
        self.manifests.objects.iter().find(named).unwrap_or(&NOTHING)
    }

    /// Returns the StatefulSet as the subject of a warning.
    pub(super) fn set(&self) -> &'a Value {
        self.object("StatefulSet", self.manifests.name)
    }

    /// Returns the number of replicas. The default of Kubernetes is 1.
    pub(super) fn replicas(&self) -> u64 {
        self.spec.replicas.unwrap_or(1).into()
    }

    /// Returns the Service that gives the pods their DNS names, or null if it is not among the objects.
    pub(super) fn headless(&self) -> &'a Value {
        self.spec.service_name.as_ref().map_or(&NOTHING, |name| self.object("Service", name))
    }

    /// Returns each PodDisruptionBudget that selects the pods.
    pub(super) fn budgets(&self) -> impl Iterator<Item = &'a Value> + use<'a> {
        let pod = &self.spec.template.metadata;
        self.manifests.objects.iter().filter(move |object| {
            let selector = object["spec"]["selector"]["matchLabels"].as_object();
            object["kind"] == "PodDisruptionBudget"
                && selector.is_none_or(|selector| selector.iter().all(|(key, value)| pod.label(key) == value.as_str()))
        })
    }

    /// Returns the label selector of the pods, as kubectl takes it.
    pub(super) fn selector(&self) -> String {
        self.spec
            .selector
            .match_labels
            .iter()
            .map(|(key, value)| format!("{key}={value}"))
            .collect::<Vec<_>>()
            .join(",")
    }

    /// Returns the first Service that opens one of these ports to clients outside the cluster.
    pub(super) fn external_service(&self, ports: &[u64]) -> Option<&'a Value> {
        self.manifests.objects.iter().find(|object| {
            let is_open = |port: &Value| port["port"].as_u64().is_some_and(|port| ports.contains(&port));
            object["kind"] == "Service"
                && matches!(object["spec"]["type"].as_str(), Some("LoadBalancer" | "NodePort"))
                && list(object, "/spec/ports").iter().any(is_open)
        })
    }

    /// Returns the text of each `.conf` file of the broker that is among the objects.
    pub(super) fn configuration(&self) -> Vec<String> {
        let mut texts = Vec::new();
        for object in
            self.manifests.objects.iter().filter(|object| object["kind"] == "ConfigMap" || object["kind"] == "Secret")
        {
            for part in ["data", "stringData"] {
                let files = object[part].as_object().into_iter().flatten();
                for (_, text) in files.filter(|(name, _)| name.rsplit('.').next() == Some("conf")) {
                    let text = text.as_str().unwrap_or_default();
                    if part == "data" && object["kind"] == "Secret" {
                        texts.extend(STANDARD.decode(text).ok().and_then(|bytes| String::from_utf8(bytes).ok()));
                    } else {
                        texts.push(text.to_owned());
                    }
                }
            }
        }
        texts
    }

    /// Returns the RabbitMQ series from the image's tag. `None` if the tag does not contain it.
    pub(super) fn series(&self) -> Option<Series> {
        let image = self.broker.image.as_ref()?.split('@').next()?;
        Series::parse(image.rsplit_once(':')?.1)
    }
}
