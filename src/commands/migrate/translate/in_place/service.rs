//! Keeps the ways that clients reach the brokers exactly as they are. Helm leaves alone whatever
//! Kubernetes or a person has added to a Service, so only the chart's own fields are copied.

use anyhow::Result;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::Drafter;
use super::workload::Object;
use crate::kube::objects::{self, ServicePort};

#[derive(Default, Deserialize)]
#[serde(default)]
struct ServiceSpec {
    ports: Vec<Port>,
    #[serde(flatten)]
    other: Map<String, Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Port {
    #[serde(flatten)]
    mapping: ServicePort,
    protocol: Option<String>,
    app_protocol: Option<String>,
}

impl Drafter<'_> {
    pub(super) fn services(&mut self) -> Result<()> {
        let names = &self.source.old.names;
        let manifest = self.source.require("Service", names.client_service())?;
        let Object { metadata, spec } = objects::read(manifest)?;

        self.service_spec(&spec);
        self.service_ports(&spec);
        self.carry_metadata("Service label", "values.service.labels", &metadata.labels);
        self.carry_metadata(
            "Service annotation",
            "values.service.annotations",
            &metadata.annotations,
        );

        if let Some(headless) = self.source.object("Service", names.headless_service()) {
            let headless: Object<Value> = objects::read(headless)?;
            let path = "values.service.headlessAnnotations";
            self.carry_metadata(
                "headless Service annotation",
                path,
                &headless.metadata.annotations,
            );
        }
        Ok(())
    }

    fn service_spec(&mut self, spec: &ServiceSpec) {
        for (key, value) in &spec.other {
            let is_implied = match key.as_str() {
                "selector" => true,
                "allocateLoadBalancerNodePorts" => value == true,
                "externalTrafficPolicy" | "internalTrafficPolicy" => value == "Cluster",
                "ipFamilyPolicy" => value == "SingleStack",
                "sessionAffinity" => value == "None",
                _ => false,
            };

            match key.as_str() {
                _ if is_implied => {}
                "type" | "ipFamilyPolicy" => self.carry(&format!("values.service.{key}"), value),
                _ => self.carry(&format!("values.service.spec.{key}"), value),
            }
        }
    }

    fn service_ports(&mut self, spec: &ServiceSpec) {
        for Port { mapping, protocol, app_protocol } in &spec.ports {
            let ServicePort { name, port, node_port, .. } = mapping;
            let what = format!("Service port {port}");

            // The new containers have other names for their ports.
            let target = mapping.target();
            let mut containers = self.workload.containers.iter();
            let Some(target) =
                containers.find_map(|it| it.resolve_port(&target).parse::<u16>().ok())
            else {
                self.leave_behind(&what, "none of the chart's containers has its target port");
                continue;
            };

            let mut entry = json!({
                "name": name,
                "port": port,
                "targetPort": (target != *port).then_some(target),
                "protocol": protocol.as_ref().filter(|protocol| *protocol != "TCP"),
                "appProtocol": app_protocol,
                "nodePort": node_port,
            });
            if let Some(fields) = entry.as_object_mut() {
                fields.retain(|_, value| !value.is_null());
            }

            self.extend(&what, "values.service.ports", &json!([entry]));
        }
    }

    /// Policies add up, so the built-in chart's could admit clients that the namespace's policies
    /// keep out. It can't replace even Bitnami's default one, which also allows all egress.
    pub(super) fn network_policy(&mut self) {
        self.set("values.networkPolicy.enabled", false);
        if self.source.deployed.of_kind("NetworkPolicy").next().is_some() {
            self.note("the old NetworkPolicy stays, and won't open ports for plugins that you add");
        }
    }
}
