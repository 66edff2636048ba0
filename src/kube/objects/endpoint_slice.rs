//! An `EndpointSlice`, which lists the pods behind a Service.

use serde::Deserialize;

use super::{Kind, Resource};

/// The label that has the name of a slice's Service.
pub(crate) const SERVICE_NAME: &str = "kubernetes.io/service-name";

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct EndpointSlice {
    /// Null if the Service selects no pod.
    endpoints: Option<Vec<Endpoint>>,
}

impl Resource for EndpointSlice {
    const KIND: Kind = Kind::EndpointSlice;
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Endpoint {
    conditions: Conditions,
    target_ref: Reference,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Conditions {
    ready: Option<bool>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Reference {
    name: String,
}

impl EndpointSlice {
    /// The pods that get connections. Kubernetes treats an unknown state as ready.
    pub(crate) fn ready_pods(&self) -> impl Iterator<Item = &str> {
        let endpoints = self.endpoints.iter().flatten();
        let ready = endpoints.filter(|endpoint| endpoint.conditions.ready != Some(false));
        ready.map(|endpoint| endpoint.target_ref.name.as_str())
    }
}
