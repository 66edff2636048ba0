//! DNS names, and the Kubernetes and Helm names that are based on them: objects, labels and releases.

use std::fmt;
use std::str::FromStr;

use serde::Serialize;

use super::parse_error::{ParseError, expected};

/// An RFC 1123 DNS label, such as a namespace name: 1 to 63 lowercase letters, digits or hyphens,
/// starting and ending with a letter or digit.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct DnsLabel(String);

impl DnsLabel {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for DnsLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for DnsLabel {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        if is_dns_label(text) && text.len() <= 63 {
            return Ok(Self(text.to_owned()));
        }
        expected("1 to 63 characters (a-z, 0-9, `-`), not starting or ending with `-`")
    }
}

/// Whether `text` is an RFC 1123 DNS subdomain, as most Kubernetes object names must be:
/// dot-separated labels, up to 253 characters.
pub fn is_dns_name(text: &str) -> bool {
    text.len() <= 253 && text.split('.').all(is_dns_label)
}

pub(crate) fn is_dns_label(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    !text.is_empty()
        && text.chars().all(is_allowed)
        && !text.starts_with('-')
        && !text.ends_with('-')
}

/// Whether `text` is a valid label or annotation key, such as `example.com/name`.
pub(crate) fn is_label_key(text: &str) -> bool {
    let name = match text.split_once('/') {
        Some((domain, name)) if is_dns_name(domain) => name,
        Some(_) => return false,
        None => text,
    };
    !name.is_empty() && is_label_value(name)
}

pub(crate) fn is_label_value(text: &str) -> bool {
    text.len() <= 63 && text.chars().all(is_name_char) && text.trim_matches(['.', '_', '-']) == text
}

/// Whether the character is allowed in labels, Secret keys, image tags and similar names.
pub(crate) fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-')
}

/// A Helm release name: a DNS label of at most 40 characters that starts with a letter.
///
/// Helm allows 53 characters, but longer names are derived from the release name: pod and headless
/// Service names (limited to 63 characters), StatefulSet revision labels (also 63), and broker
/// names such as `rabbit@REL-0.REL-headless.NS.svc.cluster.local`. It must start with a letter
/// because Services are named after the release (RFC 1035).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct ReleaseName(String);

impl ReleaseName {
    /// The maximum length in characters.
    pub const LONGEST: usize = 40;

    /// Accepts any DNS label, because the limits matter only for a new release.
    pub(crate) fn existing(text: &str) -> Result<Self, ParseError> {
        text.parse::<DnsLabel>().map(|_| Self(text.to_owned()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for ReleaseName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for ReleaseName {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let begins_with_letter = text.starts_with(|c: char| c.is_ascii_lowercase());
        if is_dns_label(text) && begins_with_letter && text.len() <= Self::LONGEST {
            return Ok(Self(text.to_owned()));
        }
        expected(
            "1 to 40 characters (a-z, 0-9, `-`), starting with a letter and not ending with `-`",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validates_dns_labels() {
        for text in ["a", "0", "prod-eu1", &"a".repeat(63)] {
            assert_eq!(text.parse::<DnsLabel>().unwrap().as_str(), text);
        }
        for text in ["", "-a", "a-", "A", "a.b", "a_b", "ä", "a b", &"a".repeat(64)] {
            assert!(text.parse::<DnsLabel>().is_err(), "{text}");
        }
    }

    #[test]
    fn validates_object_names() {
        assert!(["rook-ceph-block", "a.b", "0"].iter().all(|text| is_dns_name(text)));
        assert!(!["", "a..b", ".a", "A", "a_b"].iter().any(|text| is_dns_name(text)));
    }

    #[test]
    fn validates_release_names() {
        for text in ["a", "prodmq-2", &"a".repeat(40)] {
            assert_eq!(text.parse::<ReleaseName>().unwrap().to_string(), text);
        }
        for text in ["", "2mq", "Prod", "a-", &"a".repeat(41)] {
            assert!(text.parse::<ReleaseName>().is_err(), "{text}");
        }
    }
}
