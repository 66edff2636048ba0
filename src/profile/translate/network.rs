//! Translates the ways to the brokers: Service, Ingress, metrics and NetworkPolicy.

use serde_json::{Value, json};

use super::{Translator, items, table, text};
use crate::chart::ChartFamily;

/// Parts of the annotations that bind a Service to one address or host name, which two Services cannot share.
const ADDRESS_ANNOTATIONS: &str = "external-dns loadBalancerIPs eip-allocations -ipv4 /ips -name hostname -id";

pub(super) const SHARED_HOST: &str = "two Ingresses cannot share a host; set it to true after --retire";

impl Translator<'_> {
    pub(super) fn ports(&mut self, from: &str, ports: &Value) {
        for entry in items(ports) {
            let from = format!("{from}.{}", text(&entry["name"]));
            let target = entry["containerPort"].as_u64().or(entry["targetPort"].as_u64());
            if target.is_some_and(|target| entry["port"] != target) {
                self.leave(&from, "the new Service uses the port on which the brokers listen");
            }
            if entry["nodePort"].is_number() {
                self.leave(&format!("{from}.nodePort"), table::ADDRESS);
            }
            let port = target.map_or_else(|| entry["port"].clone(), Value::from);
            self.carry(&from, "service.extraPorts", json!([{"name": entry["name"], "port": port}]));
        }
    }

    /// Adds the port for AMQP over TLS, unless the chart or an extra port opens it.
    pub(super) fn listener_ports(&mut self) {
        let port = self.settings.get("listeners.ssl.default").and_then(|port| port.parse::<u16>().ok());
        let Some(port) = port else { return };
        let is_extra = items(&self.values["service"]["extraPorts"]).iter().any(|entry| entry["port"] == port);
        if port == 5671 && !self.values["tls"].is_null() {
            self.settings.remove("listeners.ssl.default");
        } else if !is_extra {
            self.add("service.extraPorts", json!([{"name": "amqps", "port": port}]));
        }
    }

    pub(super) fn service(&mut self) {
        let annotations = self.take("service.annotations").unwrap_or_default();
        // An annotation may be what keeps a load balancer private.
        let mut is_complete = !annotations.is_string();
        if !is_complete {
            self.leave("service.annotations", super::TEMPLATE);
        }
        for (key, value) in annotations.as_object().into_iter().flatten() {
            let from = format!("service.annotations.{key}");
            let is_address = |part| key.starts_with(part) || key.ends_with(part);
            if !self.is_in_place() && ADDRESS_ANNOTATIONS.split(' ').any(is_address) {
                self.leave(&from, table::ADDRESS);
            } else {
                self.carry(&from, "service.annotations", json!({key: value}));
            }
            is_complete &= key.starts_with("external-dns") || self.values["service"]["annotations"][key] == *value;
        }
        // Without these restrictions, the new Service would be open to more clients than the old one.
        let old = self.old_value("service");
        let has_ranges = !items(&old["loadBalancerSourceRanges"]).is_empty();
        let has_class = !crate::chart::is_empty(&old["loadBalancerClass"]);
        if is_complete && !has_ranges && !has_class && old["managerPortEnabled"] != false && old["portEnabled"] != false
        {
            self.apply("service.type", table::Rule::To("service.type"));
        }
    }

    pub(super) fn ingress(&mut self) {
        // The chart of CloudPirates omits empty fields, which the Gateway API refuses.
        let parents = self.values.pointer_mut("/httpRoute/parentRefs").and_then(Value::as_array_mut);
        for parent in parents.into_iter().flatten().filter_map(Value::as_object_mut) {
            parent.retain(|_, value| *value != "");
        }
        if !self.take_switch("ingress.enabled") {
            return;
        }
        if let Some(hosts) = self.take("ingress.hosts") {
            self.carry("ingress.hosts", "ingress.host", hosts[0]["host"].clone());
            if let Some(path) = hosts[0]["paths"][0].get("path") {
                self.carry("ingress.hosts", "ingress.path", path.clone());
            }
            if !hosts[1].is_null() || !hosts[0]["paths"][1].is_null() {
                self.leave("ingress.hosts", "the new Ingress has only the first host and path");
            }
        }
        let named = self.take("ingress.existingSecret").or(self.take("ingress.tlsSecret"));
        let secret = match self.take("ingress.tls") {
            Some(Value::Bool(true)) => {
                named.or_else(|| Some(format!("{}-tls", self.values["ingress"]["host"].as_str()?).into()))
            }
            list => list.and_then(|list| list[0].get("secretName").cloned()),
        };
        if let Some(secret) = secret {
            self.carry("ingress.tls", "ingress.tlsSecret", secret);
        }
        self.add("ingress.enabled", self.is_in_place().into());
        if !self.is_in_place() {
            self.leave("ingress.enabled", SHARED_HOST);
        }
    }

    /// Keeps the annotations by which Prometheus finds the pods. The charts of Bitnami add them with `metrics.enabled`.
    pub(super) fn scrape_annotations(&mut self) {
        let is_bitnami = self.old.chart.family().is_some_and(|family| family.table().origin == "bitnami");
        if is_bitnami && self.old_value("metrics.enabled") == true {
            self.add("podAnnotations", json!({"prometheus.io/scrape": "true", "prometheus.io/port": "15692"}));
        }
    }

    /// Returns the label that the NetworkPolicy of a chart of Bitnami demands from clients, if it restricts them.
    fn client_label(&self) -> Option<Value> {
        let policy = self.old_value("networkPolicy");
        let label = format!("{}-client", self.old.names().stateful_set);
        let is_enabled = policy["enabled"].as_bool().unwrap_or(self.old.chart.family() != Some(ChartFamily::Stable));
        (policy["allowExternal"] == false && is_enabled).then(|| json!({label: "true"}))
    }

    /// Lets the new brokers, which run the shovels, pass the NetworkPolicy of the old release.
    pub(super) fn admit_shovels(&mut self) {
        if let Some(label) = self.client_label() {
            self.add("podLabels", label);
        }
        if self.old.restricts_clients() {
            self.add("podLabels", json!({"mqctl/client-of": self.old.release}));
        }
    }

    /// Admits the same clients as the old release.
    pub(super) fn network_policy(&mut self) {
        self.apply("networkPolicy.enabled", table::Rule::To("networkPolicy.enabled"));
        self.take("networkPolicy.allowExternal");
        let Some(label) = self.client_label() else { return };
        let mut clients = Vec::new();
        if self.take("networkPolicy.addExternalClientAccess") != Some(json!(false)) {
            clients.push(json!({"podSelector": {"matchLabels": label}}));
        }
        if let Some(labels) = self.take("networkPolicy.ingressPodMatchLabels") {
            clients.push(json!({"podSelector": {"matchLabels": labels}}));
        }
        if let Some(labels) = self.take("networkPolicy.ingressNSMatchLabels") {
            let pods = self.take("networkPolicy.ingressNSPodMatchLabels").unwrap_or(json!({}));
            clients.push(json!({"namespaceSelector": {"matchLabels": labels}, "podSelector": {"matchLabels": pods}}));
        }
        for selector in items(&self.take("networkPolicy.additionalRules").unwrap_or_default()) {
            clients.push(json!({"podSelector": selector}));
        }
        // An empty list would admit all clients.
        if clients.is_empty() {
            clients.push(json!({"podSelector": self.new_pods}));
        }
        self.carry("networkPolicy", "networkPolicy.clients", clients.into());
    }
}
