//! The objects that the lint rules check, and how to find a setting in them.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::ChartSetting;
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::kube::objects::container::Container;
use crate::kube::objects::pod::PodSpec;
use crate::kube::objects::stateful_set::StatefulSetSpec;
use crate::kube::objects::{self, Service};
use crate::kube::target::Target;
use crate::live::rendered::files_among;
use crate::rabbitmq::versions::Series;
use crate::system::secret::Secret;

/// A release's objects, and the names that the lint rules need to navigate them.
#[derive(Clone, Copy, Debug)]
pub struct Manifests<'a> {
    pub objects: &'a [Value],
    /// The StatefulSet's name.
    pub name: &'a str,
    /// The broker container's name.
    pub container: &'a str,
    /// The parent of the broker's data directory, inside the container.
    pub base: &'a str,
    /// The chart family, which determines the value that fixes a warning.
    pub family: &'a str,
    /// mqctl's own Secret. If `None`, credentials aren't checked.
    pub secret: Option<&'a str>,
    /// Whether the existing data is in Khepri. If `None`, the version's default is assumed.
    pub uses_khepri: Option<bool>,
}

/// Turns a setting and its number into a fix.
pub(crate) type RenderFix<'a> = &'a dyn Fn(ChartSetting, u64) -> Fix;

/// The input to a lint rule: the objects, with their StatefulSet parsed.
pub(super) struct LintedWorkload<'a> {
    pub(super) manifests: Manifests<'a>,
    pub(super) target: &'a Target,
    pub(super) spec: &'a StatefulSetSpec,
    pub(super) pod: &'a PodSpec,
    pub(super) broker: &'a Container,
    pub(super) render: RenderFix<'a>,
}

/// Unlike a `SecretObject`, this keeps a key whatever the chart renders as its value.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct SecretKeys {
    data: Option<BTreeMap<String, Value>>,
    string_data: Option<BTreeMap<String, Value>>,
}

pub(super) fn secret_keys(secret: &Value) -> impl Iterator<Item = String> + use<> {
    let SecretKeys { data, string_data } = SecretKeys::deserialize(secret).unwrap_or_default();
    data.into_iter().chain(string_data).flat_map(BTreeMap::into_keys)
}

impl<'a> LintedWorkload<'a> {
    pub(super) fn objects(&self, kind: &'static str) -> impl Iterator<Item = &'a Value> + use<'a> {
        self.manifests.objects.iter().filter(move |object| objects::kind(object) == kind)
    }

    /// Null if the object is missing.
    pub(super) fn object(&self, kind: &'static str, name: &str) -> &'a Value {
        self.objects(kind).find(|object| objects::name(object) == name).unwrap_or(&Value::Null)
    }

    pub(super) fn stateful_set(&self) -> &'a Value {
        self.object("StatefulSet", self.manifests.name)
    }

    /// Kubernetes defaults to 1.
    pub(super) fn replicas(&self) -> u64 {
        self.spec.replicas.unwrap_or(1).into()
    }

    /// Whether there is more than one broker. A single broker does not wait for peers.
    pub(super) fn is_cluster(&self) -> bool {
        self.replicas() > 1
    }

    /// The Service that gives the pods their DNS names, or null if it is not among the objects.
    pub(super) fn headless_service(&self) -> &'a Value {
        self.spec.service_name.as_ref().map_or(&Value::Null, |name| self.object("Service", name))
    }

    /// The first PodDisruptionBudget that selects the pods.
    pub(super) fn disruption_budget(&self) -> Option<&'a Value> {
        let pod = &self.spec.template.metadata;
        self.objects("PodDisruptionBudget").find(|budget| {
            let labels = budget["spec"]["selector"]["matchLabels"].as_object();
            labels.into_iter().flatten().all(|(key, value)| pod.label(key) == value.as_str())
        })
    }

    /// The first Service that exposes one of these ports outside the cluster.
    pub(super) fn external_service(&self, ports: &[u16]) -> Option<(&'a Value, Service)> {
        let mut services = self
            .objects("Service")
            .filter_map(|it| Some((it, objects::parse::<Service>(it).ok()?)));
        services.find(|(_, service)| {
            matches!(service.service_type(), "LoadBalancer" | "NodePort")
                && service.spec.ports.iter().any(|it| ports.contains(&it.port))
        })
    }

    /// The contents of every `.conf` file in the ConfigMaps and Secrets.
    pub(super) fn configuration(&self) -> Vec<Secret> {
        files_among(self.manifests.objects, ".conf")
    }

    /// An unknown version counts as Mnesia, which has more risks.
    pub(super) fn uses_khepri(&self) -> bool {
        let series = self.series();
        let known = series.and_then(Series::uses_khepri).or(self.manifests.uses_khepri);
        known.unwrap_or_else(|| series.is_some_and(Series::defaults_to_khepri))
    }

    /// The RabbitMQ series, if the image tag reveals it.
    pub(super) fn series(&self) -> Option<Series> {
        let image = self.broker.image.as_ref()?.split('@').next()?;
        let (_, tag) = image.rsplit_once(':')?;
        Series::parse(tag)
    }
}

pub(super) fn warning(
    code: ErrorCode,
    object: &Value,
    message: impl Into<String>,
    fix: Fix,
) -> Finding {
    let kind = objects::kind(object);
    let name = objects::name(object);
    Finding::forecast(code, message).subjects([format!("{kind}/{name}")]).fix(fix)
}
