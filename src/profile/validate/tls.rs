//! Checks the section `tls` of a profile. No message repeats the Secret's name: a user may have pasted a private key.

use std::net::IpAddr;

use serde_json::Value;

use super::raw::{Section, TLS};
use crate::profile::errors::Diagnostics;
use crate::profile::tls::CertificateOptions;
use crate::tools::units;

const EXPECTED: &str = "expected `tls: {secret: NAME}` with the name of a Secret, or `tls: {generate: true}`";

#[derive(Default)]
pub(super) struct RawTls<'a> {
    pub(super) secret: Option<&'a str>,
    pub(super) certificate: CertificateOptions,
    pub(super) plain_listeners: Option<bool>,
    pub(super) between_nodes: Option<bool>,
}

impl<'a> Section<'a> {
    pub(super) fn tls(&self, errors: &mut Diagnostics) -> RawTls<'a> {
        let Some(content) = self.get("tls").filter(|tls| !tls.is_null()) else { return RawTls::default() };
        if !content.is_object() {
            errors.at_value(&["tls"], EXPECTED);
            return RawTls::default();
        }
        let section = self.section("tls", &TLS, errors);
        let is_generated = section.flag("generate", errors) == Some(true);
        let secret = section.get("secret").and_then(Value::as_str).filter(|name| units::is_dns_name(name));
        if is_generated && section.get("secret").is_some() {
            errors.at_key(&["tls", "generate"], "`tls.secret` names a certificate already; keep only one of them");
        } else if !is_generated && secret.is_none() {
            errors.at_value(&["tls", "secret"], EXPECTED);
        }
        RawTls {
            secret,
            certificate: CertificateOptions { is_generated, names: names(&section, errors) },
            plain_listeners: section.flag("plainListeners", errors),
            between_nodes: section.flag("betweenNodes", errors),
        }
    }
}

fn names(section: &Section<'_>, errors: &mut Diagnostics) -> Vec<String> {
    let mut names = Vec::new();
    for (index, name) in section.words("names", errors).unwrap_or_default().into_iter().enumerate() {
        if let Ok(address) = name.parse::<IpAddr>() {
            names.push(address.to_string());
        } else if units::is_dns_name(name.strip_prefix("*.").unwrap_or(name)) {
            names.push(name.to_owned());
        } else {
            let text = "expected a host name in lower case, such as mq.example.com, or an IP address";
            errors.at_value(&["tls", "names", &index.to_string()], text);
        }
    }
    names
}
