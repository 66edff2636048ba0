//! A Service.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::Deserialize;
use serde_json::Value;

use super::Metadata;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Service {
    pub metadata: Metadata,
    pub spec: ServiceSpec,
    status: Status,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ServiceSpec {
    r#type: Option<String>,
    #[serde(rename = "clusterIP")]
    cluster_ip: String,
    #[serde(rename = "loadBalancerIP")]
    pub load_balancer_ip: Option<String>,
    pub load_balancer_source_ranges: Vec<String>,
    pub ports: Vec<ServicePort>,
    pub selector: BTreeMap<String, String>,
    pub publish_not_ready_addresses: bool,
    pub internal_traffic_policy: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ServicePort {
    pub name: String,
    pub port: u16,
    /// A container port's number or name.
    pub target_port: Value,
    pub node_port: Option<u16>,
    pub protocol: Option<String>,
    pub app_protocol: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    load_balancer: LoadBalancer,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct LoadBalancer {
    ingress: Vec<Ingress>,
}

#[derive(Clone, Debug, Deserialize)]
struct Ingress {
    ip: Option<String>,
    hostname: Option<String>,
}

impl ServicePort {
    /// The port number or name on the pod.
    pub fn target(&self) -> String {
        match &self.target_port {
            Value::String(name) => name.clone(),
            Value::Number(number) => number.to_string(),
            _ => self.port.to_string(),
        }
    }
}

impl Service {
    /// The Services among rendered objects. Skips a malformed one, which the API server rejects.
    pub(crate) fn among<'a>(objects: impl IntoIterator<Item = &'a Value>) -> Vec<Self> {
        let services = objects.into_iter().filter(|object| super::kind(object) == "Service");
        services.filter_map(|service| super::parse(service).ok()).collect()
    }

    pub fn service_type(&self) -> &str {
        self.spec.r#type.as_deref().unwrap_or("ClusterIP")
    }

    pub fn is_managed_by_mqctl(&self) -> bool {
        self.metadata.label("app.kubernetes.io/managed-by") == Some("mqctl")
    }

    /// A Service without a selector selects no pods.
    pub(crate) fn selects(&self, pod: &Metadata) -> bool {
        let selector = &self.spec.selector;
        !selector.is_empty() && selector.iter().all(|(key, value)| pod.label(key) == Some(value))
    }

    pub fn is_headless(&self) -> bool {
        self.spec.cluster_ip == "None"
    }

    /// Returns whether the Service is headless and publishes DNS records only for ready pods.
    pub fn hides_not_ready_pods(&self) -> bool {
        self.is_headless() && !self.spec.publish_not_ready_addresses
    }

    /// Returns the requested address if the load balancer hasn't assigned it.
    pub fn unassigned_ip(&self) -> Option<&str> {
        if self.service_type() != "LoadBalancer" {
            return None;
        }
        let requested = self.spec.load_balancer_ip.as_deref()?;

        // Compare parsed addresses, because an IPv6 address can be written in several ways.
        let address: IpAddr = requested.parse().ok()?;
        let is_assigned =
            self.load_balancer_addresses().iter().any(|assigned| assigned.parse() == Ok(address));
        (!is_assigned).then_some(requested)
    }

    /// Returns the load balancer's addresses. On some clouds, these are hostnames.
    pub fn load_balancer_addresses(&self) -> Vec<String> {
        let ingress = self.status.load_balancer.ingress.iter().cloned();
        ingress.filter_map(|ingress| ingress.ip.or(ingress.hostname)).collect()
    }
}
