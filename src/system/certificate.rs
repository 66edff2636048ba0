//! Reads names and dates from X.509 certificates (RFC 5280, section 4.1). Signatures aren't
//! verified, because the result is only used for diagnostics, never for trust decisions.

use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use schemars::JsonSchema;
use serde::{Serialize, Serializer};
use x509_parser::extensions::GeneralName;
use x509_parser::time::ASN1Time;

use super::digest;
use super::timestamp::Timestamp;

/// In seconds.
const DAY: i64 = 24 * 60 * 60;

#[derive(Clone, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Certificate {
    /// The SHA-256 fingerprint, in hex.
    #[serde(serialize_with = "with_algorithm")]
    pub(crate) fingerprint: String,
    /// The subject alternative names: hostnames and IP addresses.
    pub(crate) names: Vec<String>,
    #[serde(skip)]
    pub(crate) not_before: Timestamp,
    pub(crate) not_after: Timestamp,
    #[serde(skip)]
    pub(crate) allows_client_auth: bool,
    /// DER-encoded distinguished names.
    #[serde(skip)]
    subject: Vec<u8>,
    #[serde(skip)]
    issuer: Vec<u8>,
}

fn with_algorithm<S: Serializer>(fingerprint: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&format_args!("sha256:{fingerprint}"))
}

impl Certificate {
    /// Parses all certificates in a PEM string. Returns `None` if any is malformed.
    pub(crate) fn parse_pem(text: &str) -> Option<Vec<Self>> {
        let mut certificates = Vec::new();
        for block in text.split("-----BEGIN CERTIFICATE-----").skip(1) {
            let base64: String = block.split_once("-----END")?.0.split_whitespace().collect();
            certificates.push(Self::parse_der(&STANDARD.decode(base64).ok()?)?);
        }
        Some(certificates)
    }

    fn parse_der(der: &[u8]) -> Option<Self> {
        let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
        let names = match certificate.subject_alternative_name().ok()? {
            Some(names) => names.value.general_names.iter().filter_map(host_name).collect(),
            None => Vec::new(),
        };
        // Without this extension, a certificate is valid for any purpose.
        let usage = certificate.extended_key_usage().ok()?;

        Some(Self {
            fingerprint: digest::sha256_prefix([der], 64),
            names,
            not_before: timestamp(certificate.validity().not_before),
            not_after: timestamp(certificate.validity().not_after),
            allows_client_auth: usage.is_none_or(|usage| usage.value.client_auth),
            subject: certificate.subject().as_raw().to_vec(),
            issuer: certificate.issuer().as_raw().to_vec(),
        })
    }

    pub(crate) fn is_issued_by(&self, other: &Self) -> bool {
        self.issuer == other.subject
    }

    pub(crate) fn is_self_signed(&self) -> bool {
        self.is_issued_by(self)
    }

    /// Whether a client would accept the certificate for this host. A wildcard matches exactly one
    /// label.
    pub(crate) fn is_for(&self, host: &str) -> bool {
        let wildcard = host.split_once('.').map(|(_, domain)| format!("*.{domain}"));
        self.names.iter().any(|name| name == host || Some(name) == wildcard.as_ref())
    }

    /// Whether the time left is under both 30 days and a quarter of the lifetime. cert-manager
    /// renews with a third left, so a short lifetime alone isn't a problem.
    pub(crate) fn needs_renewal(&self, now: Timestamp) -> bool {
        let quarter = (self.not_after.0 - self.not_before.0) / 4;
        now.plus(quarter.clamp(0, 30 * DAY)) > self.not_after
    }
}

/// The last day of 9999 means "never", and is beyond the range of `Timestamp`.
fn timestamp(time: ASN1Time) -> Timestamp {
    Timestamp(time.timestamp().min(jiff::Timestamp::MAX.as_second()))
}

fn host_name(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(name) => {
            Some(name.as_bytes().escape_ascii().to_string().to_lowercase())
        }
        GeneralName::IPAddress(bytes) if bytes.len() == 4 => {
            Some(IpAddr::from(<[u8; 4]>::try_from(bytes).ok()?).to_string())
        }
        GeneralName::IPAddress(bytes) => {
            Some(IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_string())
        }
        _ => None,
    }
}
