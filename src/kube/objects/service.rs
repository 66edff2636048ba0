//! A Service.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::Deserialize;
use serde_json::Value;

use super::Metadata;
use super::{Kind, Resource};

/// Cloud providers accept this annotation in place of `loadBalancerSourceRanges`.
const SOURCE_RANGES: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Service {
    pub metadata: Metadata,
    pub spec: ServiceSpec,
    status: Status,
}

impl Resource for Service {
    const KIND: Kind = Kind::Service;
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
    #[serde(rename = "externalIPs")]
    pub external_ips: Vec<String>,
    pub ports: Vec<ServicePort>,
    pub selector: BTreeMap<String, String>,
    pub publish_not_ready_addresses: bool,
    pub internal_traffic_policy: Option<String>,
    pub ip_family_policy: Option<String>,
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

    /// Whether this is a load balancer that may be on the internet, and doesn't say who may use it.
    pub(crate) fn lacks_source_ranges(&self) -> bool {
        self.may_be_public() && self.source_ranges().next().is_none()
    }

    /// Like [`Self::lacks_source_ranges`], but also true if the ranges include every address.
    pub(crate) fn admits_every_network(&self) -> bool {
        let has_catch_all = self.source_ranges().any(|range| range.trim().ends_with("/0"));
        self.lacks_source_ranges() || (self.may_be_public() && has_catch_all)
    }

    /// A load balancer may ignore the request for a private address.
    fn may_be_public(&self) -> bool {
        let assigned = self.load_balancer_addresses();
        let stays_private = self.requested_ip().is_some_and(is_private)
            && assigned.iter().all(|address| address.parse().is_ok_and(is_private));
        self.service_type() == "LoadBalancer" && !stays_private
    }

    fn source_ranges(&self) -> impl Iterator<Item = &str> {
        let annotated = self.metadata.annotation(SOURCE_RANGES).filter(|list| !list.is_empty());
        let listed = self.spec.load_balancer_source_ranges.iter().map(String::as_str);
        listed.chain(annotated.into_iter().flat_map(|list| list.split(',')))
    }

    pub(crate) fn requested_ip(&self) -> Option<IpAddr> {
        self.spec.load_balancer_ip.as_deref()?.parse().ok()
    }

    /// Whether the load balancer has assigned this address. An IPv6 address can be written in
    /// several ways.
    pub(crate) fn has_address(&self, address: IpAddr) -> bool {
        self.load_balancer_addresses().iter().any(|assigned| assigned.parse() == Ok(address))
    }

    /// Returns the requested address if the load balancer hasn't assigned it.
    pub fn unassigned_ip(&self) -> Option<&str> {
        if self.service_type() != "LoadBalancer" {
            return None;
        }
        let is_assigned = self.has_address(self.requested_ip()?);
        self.spec.load_balancer_ip.as_deref().filter(|_| !is_assigned)
    }

    /// Returns the load balancer's addresses. On some clouds, these are hostnames.
    pub fn load_balancer_addresses(&self) -> Vec<String> {
        let ingress = self.status.load_balancer.ingress.iter().cloned();
        ingress.filter_map(|ingress| ingress.ip.or(ingress.hostname)).collect()
    }
}

/// Whether the internet has no route to this address.
fn is_private(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => {
            let is_carrier_grade = matches!(address.octets(), [100, 64..128, ..]);
            address.is_private() || address.is_loopback() || is_carrier_grade
        }
        IpAddr::V6(address) => address.is_unique_local() || address.is_loopback(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tells_private_addresses_from_public_ones() {
        let is_private = |text: &str| is_private(text.parse().unwrap());
        let private = ["192.168.1.39", "10.0.0.1", "172.31.0.1", "100.127.0.1", "fd00::9"];
        let public = ["172.32.0.1", "100.128.0.1", "203.0.113.7", "2001:db8::1", "0.0.0.0"];
        assert!(private.into_iter().all(is_private));
        assert!(!public.into_iter().any(is_private));
    }

    #[test]
    fn a_private_request_only_counts_while_the_assigned_address_is_private() {
        for (ingress, is_open) in [
            (json!([]), false),
            (json!([{"ip": "10.0.0.1"}]), false),
            (json!([{"ip": "203.0.113.7"}]), true),
            (json!([{"hostname": "lb.example.com"}]), true),
        ] {
            let service: Service = serde_json::from_value(json!({
                "spec": {"type": "LoadBalancer", "loadBalancerIP": "192.168.1.39"},
                "status": {"loadBalancer": {"ingress": ingress}},
            }))
            .unwrap();
            assert_eq!(service.admits_every_network(), is_open, "{ingress}");
        }
    }
}
