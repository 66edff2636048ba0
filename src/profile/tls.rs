//! A profile's TLS settings for the built-in chart.

use std::path::PathBuf;

use serde_json::Value;

use super::Profile;
use crate::system::secrets_file;

/// The `tls` keys that aren't chart values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateOptions {
    pub(crate) is_generated: bool,
    /// Host names and addresses that clients connect to.
    pub(crate) names: Vec<String>,
}

/// Returns the name of the Secret holding the generated certificate.
pub(crate) fn generated_secret(release: &str) -> String {
    format!("{release}-mqctl-tls")
}

impl Profile {
    /// Returns the Secret holding the brokers' certificate, if the built-in chart serves TLS.
    pub(crate) fn tls_secret(&self) -> Option<&str> {
        self.builtin_text(&["tls", "existingSecret"])
    }

    /// Returns the Secret holding the generated certificate authority. No pod mounts it.
    pub(crate) fn authority_secret(&self) -> String {
        format!("{}-mqctl-ca", self.release)
    }

    /// Returns the path to the local copy of the certificate authority.
    pub(crate) fn authority_file(&self) -> PathBuf {
        secrets_file::secrets_file_path(&self.path, &format!("{}.ca", self.name))
    }

    pub(crate) fn has_tls_between_nodes(&self) -> bool {
        self.builtin_value(&["tls", "betweenNodes"]) == Some(&Value::Bool(true))
    }

    pub(crate) fn has_only_tls_listeners(&self) -> bool {
        self.builtin_value(&["tls", "plainListeners"]) == Some(&Value::Bool(false))
    }

    /// Returns the hostname of the built-in chart's Service, as printed for clients.
    pub(crate) fn service_host(&self) -> String {
        format!("{}.{}.svc", self.names().client_service(), self.namespace)
    }

    pub(crate) fn cluster_domain(&self) -> &str {
        self.builtin_value(&["clusterDomain"]).and_then(Value::as_str).unwrap_or("cluster.local")
    }

    /// Returns the names in a generated certificate. Stream clients connect to individual pods, and
    /// `mqctl connect` uses `localhost`.
    pub(crate) fn generated_names(&self) -> Vec<String> {
        let namespace = &self.namespace;
        let name = self.names().client_service().to_owned();
        let service = self.service_host();
        let domain = self.cluster_domain();
        let headless = self.names().headless_service().to_owned();

        let mut names = vec![
            name.clone(),
            format!("{name}.{namespace}"),
            service.clone(),
            format!("{service}.{domain}"),
            format!("*.{headless}.{namespace}.svc.{domain}"),
            "localhost".to_owned(),
        ];

        // The operator's brokers advertise this shorter name.
        if self.uses_operator() {
            names.push(format!("*.{headless}.{namespace}"));
        }
        if let Some(ip) = self.expose.as_ref().and_then(|exposure| exposure.ip) {
            names.push(ip.to_string());
        }

        let advertised = self.builtin_value(&["stream", "brokers"]).and_then(Value::as_array);
        for broker in advertised.into_iter().flatten() {
            if let Some(host) = broker["host"].as_str()
                && !host.is_empty()
            {
                names.push(host.to_lowercase());
            }
        }

        names.extend_from_slice(&self.certificate.names);
        names
    }
}
