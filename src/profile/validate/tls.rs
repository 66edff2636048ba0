//! The `tls` section. Messages never echo the Secret name, in case the user pasted a private key
//! there.

use std::net::IpAddr;

use schemars::JsonSchema;
use serde_json::Value;

use super::section::Section;
use crate::profile::errors::Diagnostics;
use crate::profile::patterns::DNS_NAME;
use crate::system::dns_names::is_dns_name;

const EXPECTED: &str =
    "expected `tls: {secret: NAME}` with the name of a Secret, or `tls: {generate: true}`";

const HOST_OR_ADDRESS: &str =
    r"^((\*\.)?[a-z0-9]([a-z0-9.-]*[a-z0-9])?|[0-9a-fA-F.]*:[0-9a-fA-F:.]*)$";

#[derive(Default, JsonSchema)]
#[schemars(inline, rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct RawTls<'a> {
    /// Name of a `kubernetes.io/tls` Secret in the release namespace.
    #[schemars(pattern(DNS_NAME), length(max = 253), extend("examples" = ["prodmq-tls"]))]
    pub(super) secret: Option<&'a str>,

    /// Have mqctl create a certificate authority on first use and issue the brokers' certificate.
    #[schemars(rename = "generate", default, extend("examples" = [true]))]
    pub(super) is_generated: bool,

    /// Hostnames and IP addresses that clients connect to. mqctl adds them to a generated
    /// certificate, or checks that your own certificate covers them.
    #[schemars(with = "Option<Vec<String>>", inner(pattern(HOST_OR_ADDRESS)))]
    #[schemars(extend("examples" = [["mq.example.com"]]))]
    pub(super) names: Vec<String>,

    /// Keep the plaintext ports open.
    #[schemars(extend("default" = true, "examples" = [false]))]
    pub(super) plain_listeners: Option<bool>,

    /// Encrypt traffic between brokers. Changing this stops all brokers at the same time.
    #[schemars(extend("default" = false, "examples" = [true]))]
    pub(super) between_nodes: Option<bool>,
}

impl<'a> RawTls<'a> {
    pub(super) fn read(top: &Section<'a>, errors: &mut Diagnostics) -> Self {
        match top.get("tls") {
            Some(Value::Object(_)) => {}
            None | Some(Value::Null) => return Self::default(),
            Some(_) => {
                errors.at_value(&["tls"], EXPECTED);
                return Self::default();
            }
        }

        let section = top.section::<Self>("tls", errors);
        let is_generated = section.flag("generate", errors) == Some(true);
        let secret = section.get("secret").and_then(Value::as_str).filter(|name| is_dns_name(name));
        if is_generated && section.has("secret") {
            let text = "conflicts with `tls.secret`; keep only one of them";
            errors.at_key(&["tls", "generate"], text);
        } else if !is_generated && secret.is_none() {
            errors.at_value(&["tls", "secret"], EXPECTED);
        }

        Self {
            secret,
            is_generated,
            names: read_names(&section, errors),
            plain_listeners: section.flag("plainListeners", errors),
            between_nodes: section.flag("betweenNodes", errors),
        }
    }
}

fn read_names(section: &Section<'_>, errors: &mut Diagnostics) -> Vec<String> {
    let words = section.words("names", errors).unwrap_or_default();

    let mut names = Vec::new();
    for (index, name) in words.into_iter().enumerate() {
        if let Ok(address) = name.parse::<IpAddr>() {
            names.push(address.to_string());
        } else if is_dns_name(name.strip_prefix("*.").unwrap_or(name)) {
            names.push(name.to_owned());
        } else {
            let text = "expected a lowercase hostname such as mq.example.com, or an IP address";
            errors.at_value(&["tls", "names", &index.to_string()], text);
        }
    }
    names
}
