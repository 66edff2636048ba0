//! Carries values between the built-in chart and its operator variant, which share the same keys.

use serde_json::Value;

use super::table::BITNAMI_DATA_LINK;
use super::{Translator, keys, table};
use crate::chart;
use crate::profile::ports::METRICS_PORT;
use crate::profile::remove;
use crate::system::yaml;

/// Values that tie a release to its own pods and volumes.
const IDENTITY: [&str; 3] = ["fullnameOverride", "selectorLabels", "storage.mountPath"];

/// Values that may claim the old Services' addresses, node ports or monitors.
const OLD_SERVICES: [&str; 4] =
    ["service.headlessAnnotations", "service.labels", "service.ports", "service.spec"];

const BITNAMI_USER: u32 = 1001;

impl Translator<'_> {
    /// Carries all values over, except for those that two releases cannot share.
    pub(super) fn shared_values(&mut self) {
        if self.take_switch("ingress.enabled") {
            self.add("ingress.enabled", false.into());
            self.leave_behind(
                "ingress.enabled",
                "two Ingresses cannot share a host; set it to true after --retire",
            );
        }
        self.shared_certificate();
        self.public_ports();
        self.remove_switch_values();

        for path in IDENTITY {
            self.take(path);
        }
        for path in OLD_SERVICES {
            if self.take(path).is_some() {
                self.leave_behind(path, "the new release gets its own Services");
            }
        }

        let excluded = [table::ADDRESS, table::POD_RULES, &["rabbitmqCluster"]].concat();
        for (path, value) in yaml::leaves("values", &self.rest) {
            let path: Vec<&str> = path[1..].iter().map(String::as_str).collect();
            if !excluded.iter().any(|section| path.starts_with(&keys(section))) {
                remove(&mut self.rest, &path);
                chart::set(&mut self.values, &path, value);
            }
        }
    }

    /// `expose` opens these ports by itself, but the new profile only gets it with the Service.
    fn public_ports(&mut self) {
        if self.old.expose.is_some() && self.old.restricts_clients() {
            let ports = self.old.chart_values()["networkPolicy"]["publicPorts"].clone();
            chart::set_in(&mut self.rest, &["networkPolicy", "publicPorts"], ports);
        }
    }

    /// Leaves out what a switch in place added to suit the previous chart's volumes and image.
    fn remove_switch_values(&mut self) {
        if self.old_value("selectorLabels").is_null() {
            return;
        }

        self.take("nodeNames");
        if self.old_value("podSecurityContext.runAsUser") == BITNAMI_USER {
            for key in ["runAsUser", "runAsGroup", "fsGroup"] {
                self.take(&format!("podSecurityContext.{key}"));
            }
        }
        if let Some(Value::Array(mut mounts)) = self.take("extraVolumeMounts") {
            mounts.retain(|mount| mount["mountPath"] != BITNAMI_DATA_LINK);
            if !mounts.is_empty() {
                self.add("extraVolumeMounts", mounts.into());
            }
        }
    }

    fn shared_certificate(&mut self) {
        if self.old.certificate.is_generated {
            self.take("tls.existingSecret");

            // The external address will move to the new brokers, and so will its hostnames.
            let address = self.old.expose.as_ref().and_then(|exposure| exposure.ip);
            let mut names = self.old.certificate.names.clone();
            names.extend(address.map(|ip| ip.to_string()).filter(|ip| !names.contains(ip)));
            self.certificate_names = Some(names);

            let note =
                "mqctl will generate a new certificate authority, and clients will need its ca.crt";
            self.notes.push(note.to_owned());
        } else if self.old.tls_secret().is_some() {
            let host = format!("{}.{}.svc", self.release, self.old.namespace);
            self.notes.push(format!(
                "both releases will share a certificate, so it must also be valid for {host}"
            ));
        }
    }

    pub(super) fn remove_operator_managed(&mut self) {
        self.remove_settings(|line| line.key == METRICS_PORT, "the operator manages this");

        for path in ["serviceAccount.annotations", "serviceAccount.name", "storage.accessModes"] {
            let Some(values) = self.values.as_object_mut() else { return };
            if chart::find_in(values, &keys(path)).is_some() {
                remove(values, &keys(path));
                self.leave_behind(path, "the operator manages this");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde_json::{Value, json};

    use crate::commands::migrate::translate::translate;
    use crate::profile;

    #[test]
    fn a_new_release_does_not_inherit_names_or_addresses() {
        let read = |file: &str, more: &str| {
            profile::read(&format!("format: 1\nnamespace: mq\n{more}"), Path::new(file)).unwrap()
        };
        let old = r#"values:
          fullnameOverride: shop-rabbitmq
          selectorLabels: {app: rabbitmq, release: shop}
          storage: {mountPath: /var/lib/rabbitmq/mnesia}
          serviceAccount: {name: shared}
          configuration: "prometheus.tcp.port = 9419\nheartbeat = 30"
          service:
            spec: {clusterIP: 10.0.0.7}
            ports: [{name: amqp, port: 5672, nodePort: 30672}]"#;

        let new = translate(&read("shop.yaml", old), &read("next.yaml", "chart: operator"));
        assert_eq!(Value::Object(new.values), json!({"configuration": "heartbeat = 30"}));
    }
}
