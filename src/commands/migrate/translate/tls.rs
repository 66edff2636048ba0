//! Translates the server certificate and the settings for verifying client certificates.

use serde_json::json;

use super::{Translator, text};
use crate::chart;

/// With any of these, the Secret isn't just a certificate, an unencrypted key and the clients' CA.
const OTHER_LAYOUTS: [&str; 3] =
    ["existingSecretFullChain", "overrideCaCertificate", "sslOptionsPassword.enabled"];

impl Translator<'_> {
    /// Carries over the TLS section of the stable or Bitnami chart, if it refers to a Secret.
    pub(super) fn tls(&mut self, section: &str) {
        let path = |key: &str| format!("{section}.{key}");

        let has_other_layout = OTHER_LAYOUTS.iter().any(|key| {
            let value = self.old_value(&path(key));
            value != false && !chart::is_empty(value)
        });
        if has_other_layout || !self.take_switch(&path("enabled")) {
            return;
        }
        let Some(secret) = self.take(&path("existingSecret")) else { return };
        self.carry(&path("existingSecret"), "tls.existingSecret", secret);

        // Unlike the built-in chart, these charts require a client certificate by default.
        let verify = text(&self.take(&path("sslOptionsVerify")).unwrap_or(json!("verify_peer")));
        let requires_cert = text(&self.take(&path("failIfNoPeerCert")).unwrap_or(json!(true)));
        self.set_line("ssl_options.verify", &verify);
        self.set_line("ssl_options.fail_if_no_peer_cert", &requires_cert);
        self.set_line("ssl_options.cacertfile", "/mqctl/tls/ca.crt");
    }
}
