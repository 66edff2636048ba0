//! Reads names and dates from X.509 certificates (RFC 5280, section 4.1). It checks no signature: the result explains
//! problems and never decides whom to trust. Pure.

use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::digest;
use super::timestamp::Timestamp;

// DER tags.
const UTC_TIME: u8 = 0x17;
const DNS_NAME: u8 = 0x82;
const IP_ADDRESS: u8 = 0x87;
const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;

// Object identifiers.
const SUBJECT_ALT_NAME: &[u8] = &[0x55, 0x1d, 0x11];
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 0x1d, 0x25];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];

const DAY: i64 = 24 * 60 * 60;

#[derive(Clone, Debug)]
pub(crate) struct Certificate {
    /// SHA-256 in hexadecimal digits.
    pub(crate) fingerprint: String,
    /// The subject alternative names: host names and addresses.
    pub(crate) names: Vec<String>,
    pub(crate) not_before: Timestamp,
    pub(crate) not_after: Timestamp,
    pub(crate) allows_client_auth: bool,
    subject: Vec<u8>,
    issuer: Vec<u8>,
}

impl Certificate {
    /// Returns the certificates in a PEM text, or `None` if one of them is damaged.
    pub(crate) fn parse_pem(text: &str) -> Option<Vec<Self>> {
        let mut certificates = Vec::new();
        for block in text.split("-----BEGIN CERTIFICATE-----").skip(1) {
            let base64: String = block.split_once("-----END")?.0.split_whitespace().collect();
            certificates.push(Self::parse_der(&STANDARD.decode(base64).ok()?)?);
        }
        Some(certificates)
    }

    fn parse_der(der: &[u8]) -> Option<Self> {
        let mut fields = parse_elements(parse_sequence(der)?.first()?.content)?;
        fields.retain(|field| field.tag != VERSION);
        let [_serial, _algorithm, issuer, validity, subject, rest @ ..] = &fields[..] else { return None };
        let validity = parse_elements(validity.content)?;
        let mut certificate = Self {
            fingerprint: digest::sha256_prefix([der], 64),
            names: Vec::new(),
            not_before: parse_time(validity.first()?)?,
            not_after: parse_time(validity.last()?)?,
            allows_client_auth: true,
            subject: subject.content.to_vec(),
            issuer: issuer.content.to_vec(),
        };
        let Some(extensions) = rest.iter().find(|field| field.tag == EXTENSIONS) else { return Some(certificate) };
        for extension in parse_sequence(extensions.content)? {
            let parts = parse_elements(extension.content)?;
            let items = parse_sequence(parts.last()?.content);
            match parts.first()?.content {
                SUBJECT_ALT_NAME => certificate.names = items?.iter().filter_map(parse_name).collect(),
                EXTENDED_KEY_USAGE => {
                    certificate.allows_client_auth = items?.iter().any(|usage| usage.content == CLIENT_AUTH);
                }
                _ => {}
            }
        }
        Some(certificate)
    }

    pub(crate) fn is_issued_by(&self, other: &Self) -> bool {
        self.issuer == other.subject
    }

    pub(crate) fn is_self_signed(&self) -> bool {
        self.is_issued_by(self)
    }

    /// Returns whether a client accepts the certificate for this host. A wildcard stands for exactly one label.
    pub(crate) fn is_for(&self, host: &str) -> bool {
        let wildcard = host.split_once('.').map(|(_, domain)| format!("*.{domain}"));
        self.names.iter().any(|name| name == host || Some(name) == wildcard.as_ref())
    }

    /// Returns whether less than 30 days and less than a quarter of the lifetime are left. cert-manager renews a
    /// certificate when a third is left, so a short lifetime alone is no problem.
    pub(crate) fn needs_renewal(&self, now: Timestamp) -> bool {
        let quarter = (self.not_after.0 - self.not_before.0) / 4;
        now.plus(quarter.clamp(0, 30 * DAY)) > self.not_after
    }
}

/// A DER element.
struct Element<'a> {
    tag: u8,
    content: &'a [u8],
}

/// Returns the elements that follow each other in these bytes.
fn parse_elements(mut bytes: &[u8]) -> Option<Vec<Element<'_>>> {
    let mut elements = Vec::new();
    while !bytes.is_empty() {
        let (length, rest) = match &bytes[1..] {
            [length @ 0..=0x7f, rest @ ..] | [0x81, length, rest @ ..] => (u16::from(*length), rest),
            [0x82, high, low, rest @ ..] => (u16::from_be_bytes([*high, *low]), rest),
            _ => return None,
        };
        let (content, following) = rest.split_at_checked(length.into())?;
        elements.push(Element { tag: bytes[0], content });
        bytes = following;
    }
    Some(elements)
}

/// Returns the elements inside the first element.
fn parse_sequence(bytes: &[u8]) -> Option<Vec<Element<'_>>> {
    parse_elements(parse_elements(bytes)?.first()?.content)
}

/// Parses `YYMMDDHHMMSSZ` or `YYYYMMDDHHMMSSZ`.
fn parse_time(element: &Element<'_>) -> Option<Timestamp> {
    let text = std::str::from_utf8(element.content).ok()?;
    let full = match element.tag {
        UTC_TIME if text < "50" => format!("20{text}"),
        UTC_TIME => format!("19{text}"),
        _ => text.to_owned(),
    };
    let (date, time) = full.split_at_checked(8)?;
    // The last day of 9999 means "never", and is beyond the range of `Timestamp`.
    Timestamp::read(&format!("{}T{time}", date.min("99991201")))
}

fn parse_name(element: &Element<'_>) -> Option<String> {
    let bytes = element.content;
    match element.tag {
        DNS_NAME => Some(bytes.escape_ascii().to_string().to_lowercase()),
        IP_ADDRESS if bytes.len() == 4 => Some(IpAddr::from(<[u8; 4]>::try_from(bytes).ok()?).to_string()),
        IP_ADDRESS => Some(IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_string()),
        _ => None,
    }
}
