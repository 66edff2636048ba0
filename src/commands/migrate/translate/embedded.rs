//! Carries values between the built-in chart and its operator variant, which share the same keys.

use super::{Translator, keys, table};
use crate::chart;
use crate::profile::remove;
use crate::system::yaml;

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

        let excluded = [table::ADDRESS, table::POD_RULES, &["rabbitmqCluster"]].concat();
        for (path, value) in yaml::leaves("values", &self.rest) {
            let path: Vec<&str> = path[1..].iter().map(String::as_str).collect();
            if !excluded.iter().any(|section| path.starts_with(&keys(section))) {
                remove(&mut self.rest, &path);
                chart::set(&mut self.values, &path, value);
            }
        }
    }

    fn shared_certificate(&mut self) {
        if self.old.certificate.is_generated {
            self.take("tls.existingSecret");
            self.generates_certificate = true;
            let note =
                "mqctl will generate a new certificate authority, and clients will need its ca.crt";
            self.notes.push(note.to_owned());

            if !self.old.certificate.names.is_empty() {
                self.leave_behind(
                    "tls.names",
                    "add the hostnames that clients will use for the new release",
                );
            }
        } else if self.old.tls_secret().is_some() {
            let host = format!("{}.{}.svc", self.release, self.old.namespace);
            self.notes.push(format!(
                "both releases will share a certificate, so it must also be valid for {host}"
            ));
        }
    }

    pub(super) fn remove_operator_managed(&mut self) {
        for path in ["serviceAccount.annotations", "storage.accessModes"] {
            let Some(values) = self.values.as_object_mut() else { return };
            if chart::find_in(values, &keys(path)).is_some() {
                remove(values, &keys(path));
                self.leave_behind(path, "the operator manages this");
            }
        }
    }
}
