//! Extracts names, labels and paths from rendered or live objects.

use serde_json::{Value, json};

use super::CONTAINER;
use crate::kube::objects::container::{Container, VolumeMount};
use crate::kube::objects::stateful_set::{ClaimTemplate, StatefulSet};
use crate::kube::objects::{self, Service, ServicePort, labels_with_value};
use crate::kube::target::INSTANCE;

/// The names, labels and paths that a chart's objects use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RenderedNames {
    pub stateful_set: String,
    /// The client Service, or the headless Service if the chart has no other one for AMQP.
    pub client_service: String,
    pub headless_service: String,
    pub claim_template: String,
    pub container: String,
    /// Where the container mounts its volume.
    pub volume: String,
    /// The parent of the brokers' data directories on the volume.
    pub data_dir: String,
    /// The StatefulSet's pod selector labels.
    pub pod_labels: Value,
    /// The label that holds the release name on the chart's objects.
    pub release_label: String,
    /// Whether the StatefulSet creates all pods at once.
    pub parallel: bool,
}

impl RenderedNames {
    pub(crate) fn from_stateful_set(
        set: &StatefulSet,
        broker: &Container,
        objects: &[Value],
        release: &str,
    ) -> Self {
        let claim = data_claim(set, broker).map_or("data", |claim| &claim.metadata.name);
        let of_template = broker.volume_mounts.iter().find(|mount| mount.name == claim);
        let mount = of_template.or_else(|| data_mounts(broker).max_by_key(|it| it.path().len()));
        let volume = mount.map_or("/var/lib/rabbitmq", VolumeMount::path);

        let for_clients = client_service(objects, set);
        let governing = set.spec.service_name.as_deref().filter(|name| !name.is_empty());
        let headless = governing.or(for_clients).unwrap_or(&set.metadata.name);

        // A selector may consist solely of `matchExpressions`.
        let selector = &set.spec.selector.match_labels;
        let pod_labels =
            if selector.is_empty() { &set.spec.template.metadata.labels } else { selector };

        Self {
            stateful_set: set.metadata.name.clone(),
            client_service: for_clients.unwrap_or(headless).to_owned(),
            headless_service: headless.to_owned(),
            claim_template: claim.to_owned(),
            container: broker.name.clone(),
            volume: volume.to_owned(),
            data_dir: data_dir(broker, volume),
            pod_labels: json!(pod_labels),
            release_label: release_label(set, release).to_owned(),
            parallel: set.spec.is_parallel(),
        }
    }
}

fn runs(container: &Container, image: &str) -> bool {
    let actual = container.image.as_deref().unwrap_or_default();
    [':', '@'].iter().any(|separator| actual.contains(&format!("{image}{separator}")))
}

/// Finds the broker container among any sidecars, first by name and then by image.
pub(crate) fn broker<'a>(set: &'a StatefulSet, image: &str) -> Option<&'a Container> {
    let pod = &set.spec.template.spec;
    let by_image = pod.containers.iter().find(|container| runs(container, image));
    pod.container(CONTAINER).or(by_image).or(pod.containers.first())
}

/// The claim template for the broker's data volume, or `None` if it's ambiguous.
pub(crate) fn data_claim<'a>(
    set: &'a StatefulSet,
    broker: &Container,
) -> Option<&'a ClaimTemplate> {
    let names: Vec<&String> = data_mounts(broker).map(|mount| &mount.name).collect();

    let claims = set.spec.volume_claim_templates.as_slice();
    let mounted: Vec<_> =
        claims.iter().filter(|claim| names.contains(&&claim.metadata.name)).collect();
    match (&mounted[..], claims) {
        ([claim], _) => Some(claim),
        (_, [claim]) => Some(claim),
        _ => None,
    }
}

/// The mounts that may contain the broker's data.
fn data_mounts(broker: &Container) -> impl Iterator<Item = &VolumeMount> {
    let data_dir =
        broker.variable("RABBITMQ_MNESIA_BASE").or_else(|| broker.variable("RABBITMQ_MNESIA_DIR"));
    broker.volume_mounts.iter().filter(move |mount| match data_dir {
        Some(dir) => dir.starts_with(mount.path()),
        None if mount.path().ends_with(".erlang.cookie") => false,
        None => mount.path().contains("lib/rabbitmq") || mount.path().contains("mnesia"),
    })
}

/// The parent of the data directories. The official image keeps it under /var/lib/rabbitmq by
/// default.
fn data_dir(broker: &Container, volume: &str) -> String {
    match broker.variable("RABBITMQ_MNESIA_BASE") {
        Some(dir) => dir.trim_end_matches('/').to_owned(),
        None if volume.ends_with("/mnesia") => volume.to_owned(),
        None => format!("{volume}/mnesia"),
    }
}

/// Finds the client Service: one that has a cluster IP and an AMQP port, and selects the pods. A
/// Service named after the workload counts even if its selector is wrong.
fn client_service<'a>(objects: &'a [Value], set: &StatefulSet) -> Option<&'a str> {
    let pod = &set.spec.template.metadata;
    let is_for_amqp = |port: &ServicePort| {
        port.name == "amqp"
            || matches!(port.port, 5672 | 5671)
            || matches!(port.target().as_str(), "5672" | "5671" | "amqp")
    };
    let is_for_clients = |service: Service| {
        !service.is_headless()
            && (service.selects(pod) || service.metadata.name == set.metadata.name)
            && service.spec.ports.iter().any(is_for_amqp)
    };

    let services = objects.iter().filter(|object| {
        objects::kind(object) == "Service" && objects::parse(object).is_ok_and(is_for_clients)
    });
    // Additional Services, such as `NAME-external`, have longer names.
    services.map(objects::name).min_by_key(|name| name.len())
}

/// Finds a StatefulSet label whose value is the release name, preferring one that the pods share.
fn release_label<'a>(set: &'a StatefulSet, release: &str) -> &'a str {
    let labels = labels_with_value(&set.metadata.labels, release);
    let of_pods = labels_with_value(&set.spec.selector.match_labels, release);
    let shared = labels.iter().find(|label| of_pods.contains(label));
    shared.or(labels.first()).copied().unwrap_or(INSTANCE)
}
