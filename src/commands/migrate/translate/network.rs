//! Translates how clients reach the brokers: the Service, routes and metrics.

use serde_json::{Value, json};

use super::{TEMPLATE, Translator, items, table, text};
use crate::chart;
use crate::chart::families::translation::Rule;

/// Prefixes and suffixes of annotations that tie a Service to an address or hostname, which two
/// Services can't share.
const ADDRESS_ANNOTATIONS: &[&str] = &[
    "external-dns",
    "loadBalancerIPs",
    "eip-allocations",
    "-ipv4",
    "/ips",
    "-name",
    "hostname",
    "-id",
];

impl Translator<'_> {
    pub(super) fn ports(&mut self, from: &str, ports: &Value) {
        for entry in items(ports) {
            let from = format!("{from}.{}", text(&entry["name"]));
            let target = entry["containerPort"].as_u64().or(entry["targetPort"].as_u64());
            if target.is_some_and(|target| entry["port"] != target) {
                self.leave_behind(
                    &from,
                    "the new Service uses the port that the brokers listen on",
                );
            }
            if entry["nodePort"].is_number() {
                self.leave_behind(&format!("{from}.nodePort"), table::address_reason());
            }

            let port = target.map_or_else(|| entry["port"].clone(), Value::from);
            self.carry(&from, "service.extraPorts", json!([{"name": entry["name"], "port": port}]));
        }
    }

    /// Adds the AMQPS port, unless the chart or an extra port already exposes it.
    pub(super) fn listener_ports(&mut self) {
        let port =
            self.settings.get("listeners.ssl.default").and_then(|port| port.parse::<u16>().ok());
        let Some(port) = port else { return };

        let is_extra =
            items(&self.values["service"]["extraPorts"]).iter().any(|entry| entry["port"] == port);
        if port == 5671 && !self.values["tls"].is_null() {
            self.settings.remove("listeners.ssl.default");
        } else if !is_extra {
            self.add("service.extraPorts", json!([{"name": "amqps", "port": port}]));
        }
    }

    pub(super) fn service(&mut self) {
        let has_all_annotations = self.service_annotations();

        // Without these restrictions, the new Service would be open to more clients than the old
        // one. An annotation may be what keeps a load balancer private.
        let old = self.old_value("service");
        let is_restricted = !items(&old["loadBalancerSourceRanges"]).is_empty()
            || !chart::is_empty(&old["loadBalancerClass"])
            || old["managerPortEnabled"] == false
            || old["portEnabled"] == false;
        if has_all_annotations && !is_restricted {
            self.apply("service.type", Rule::To("service.type"));
        }
    }

    /// Carries the annotations over, and returns whether all of them made it (ignoring
    /// external-dns).
    fn service_annotations(&mut self) -> bool {
        let annotations = self.take("service.annotations").unwrap_or_default();
        if annotations.is_string() {
            self.leave_behind("service.annotations", TEMPLATE);
            return false;
        }

        let mut is_complete = true;
        for (key, value) in annotations.as_object().into_iter().flatten() {
            let from = format!("service.annotations.{key}");
            let is_address =
                ADDRESS_ANNOTATIONS.iter().any(|part| key.starts_with(part) || key.ends_with(part));
            if is_address && !self.is_in_place() {
                self.leave_behind(&from, table::address_reason());
            } else {
                self.carry(&from, "service.annotations", json!({key: value}));
            }

            is_complete &= key.starts_with("external-dns")
                || self.values["service"]["annotations"][key] == *value;
        }
        is_complete
    }

    /// Drops empty fields, as the `CloudPirates` chart does, because the Gateway API rejects them.
    pub(super) fn http_route(&mut self) {
        let parents =
            self.values.pointer_mut("/httpRoute/parentRefs").and_then(Value::as_array_mut);
        for parent in parents.into_iter().flatten().filter_map(Value::as_object_mut) {
            parent.retain(|_, value| *value != "");
        }
    }

    /// Keeps the annotations that Prometheus uses to discover the pods.
    pub(super) fn scrape_annotations(&mut self) {
        let annotates = self.family().is_some_and(|family| family.annotates_for_prometheus);
        if annotates && self.old_value("metrics.enabled") == true {
            let annotations =
                json!({"prometheus.io/scrape": "true", "prometheus.io/port": "15692"});
            self.add("podAnnotations", annotations);
        }
    }

    /// The label that a Bitnami chart's NetworkPolicy requires on clients, if it restricts them.
    fn client_label(&self) -> Option<Value> {
        let policy = self.old_value("networkPolicy");
        let by_default = self.family().is_none_or(|family| family.assumes_network_policy);
        let is_enabled = policy["enabled"].as_bool().unwrap_or(by_default);
        if !is_enabled || policy["allowExternal"] != false {
            return None;
        }

        let label = format!("{}-client", self.old.names().stateful_set);
        Some(json!({label: "true"}))
    }

    /// Lets the new brokers, which run the shovels, through the old release's NetworkPolicy.
    pub(super) fn admit_shovels(&mut self) {
        if let Some(label) = self.client_label() {
            self.add("podLabels", label);
        }
        if self.old.restricts_clients() {
            self.add("podLabels", json!({"mqctl/client-of": self.old.release}));
        }
    }
}
