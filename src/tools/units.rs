//! Sizes, names and durations in the notation of Kubernetes and Helm. Each value is checked once, when it is parsed.
//!
//! A parse error says what was expected. It never repeats the input, so that it can be printed even if the input is
//! secret.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Serialize, Serializer};

use crate::terminal::printable::one_line;

/// Describes the input that a parser expects. `Display` adds the word "expected" before the description.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParseError(pub String);

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "expected {}", self.0)
    }
}

impl std::error::Error for ParseError {}

fn expected<T>(what: &str) -> Result<T, ParseError> {
    Err(ParseError(what.to_owned()))
}

/// Implements `Display` and `Serialize` for types that wrap a checked text. Both return that text.
macro_rules! display_as_str {
    ($($name:ident),+) => {$(
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.as_str())
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.as_str())
            }
        }
    )+};
}

display_as_str!(Quantity, DnsLabel, ReleaseName);

/// A Kubernetes quantity of bytes such as `8Gi`, `500Mi`, `10G` or `1.5Ti`. It is positive and at most 2^63-1 bytes,
/// and keeps the text as it was written.
///
/// This is a size that a user writes, so it has no sign, no exponent and no suffix for fractions (`m`, `u`, `n`): for a
/// volume, `500m` is always a mistake for `500Mi`. [`parse_bytes`] reads the quantities of live objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quantity {
    text: String,
    bytes: u64,
}

const SIZE: &str = "a size such as 8Gi";

impl Quantity {
    /// Returns the quantity as it was written.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the number of bytes. A fraction of a byte is rounded up, as in Kubernetes.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl FromStr for Quantity {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let number = SIZE_SUFFIXES.iter().find_map(|suffix| text.strip_suffix(suffix)).unwrap_or(text);
        let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        match parse_bytes(text).filter(|_| number.split('.').all(is_digits)) {
            Some(0) => expected("a size above zero, such as 8Gi"),
            Some(bytes) => Ok(Self { text: text.to_owned(), bytes }),
            None => expected(SIZE),
        }
    }
}

const SIZE_SUFFIXES: [&str; 10] = ["Ki", "Mi", "Gi", "Ti", "Pi", "k", "M", "G", "T", "P"];

/// Parses a quantity in any notation of Kubernetes, in thousandths and rounded up: `500m` and `0.5` are 500, `1e3` is
/// a million. Returns `None` for a negative quantity. Source: Kubernetes, apimachinery, `resource.Quantity`.
pub fn parse_thousandths(text: &str) -> Option<u128> {
    const DECIMAL: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];
    const BINARY: [&str; 6] = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];

    let text = text.strip_prefix('+').unwrap_or(text);
    let (number, suffix) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;

    let (factor, exponent) = if let Some((power, _)) = (1..).zip(BINARY).find(|(_, known)| *known == suffix) {
        (1024_u128.pow(power), 0)
    } else if let Some((power, _)) = (-3..).zip(DECIMAL).find(|(_, known)| *known == suffix) {
        (1, 3 * power)
    } else {
        (1, i32::from(suffix.strip_prefix(['e', 'E'])?.parse::<i8>().ok()?))
    };

    let exponent = exponent + 3 - i32::try_from(fraction.len()).ok()?;
    let (amount, scale) = (digits.checked_mul(factor)?, 10_u128.checked_pow(exponent.unsigned_abs())?);
    if exponent < 0 { Some(amount.div_ceil(scale)) } else { amount.checked_mul(scale) }
}

/// Parses a quantity of bytes in any notation of Kubernetes, which stores `1.1Gi` as `1181116006400m`. A fraction of a
/// byte is rounded up.
pub fn parse_bytes(text: &str) -> Option<u64> {
    i64::try_from(parse_thousandths(text)?.div_ceil(1000)).ok()?.try_into().ok()
}

/// Returns a live quantity in a notation that a profile accepts: `1.1Gi` for `1181116006400m`.
pub fn readable_size(text: &str) -> String {
    let Some(bytes) = parse_bytes(text).filter(|_| text.parse::<Quantity>().is_err()) else { return text.to_owned() };

    let in_unit = |suffix: &str| {
        let thousandths = u128::from(bytes) * 1000 / u128::from(parse_bytes(&format!("1{suffix}"))?);
        let number = format!("{}.{:03}", thousandths / 1000, thousandths % 1000);
        let size = format!("{}{suffix}", number.trim_end_matches('0').trim_end_matches('.'));
        (thousandths >= 1000 && parse_bytes(&size) == Some(bytes)).then_some(size)
    };
    ["Ti", "Gi", "T", "G", "Mi", "M"].into_iter().find_map(in_unit).unwrap_or_else(|| bytes.to_string())
}

/// A DNS label of RFC 1123, such as the name of a namespace: 1 to 63 characters from `a-z`, `0-9` and `-`, with a
/// letter or digit at both ends.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DnsLabel(String);

impl DnsLabel {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for DnsLabel {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        if is_dns_label(text) && text.len() <= 63 {
            return Ok(Self(text.to_owned()));
        }
        expected("1 to 63 of a-z, 0-9 and `-`, a letter or digit at both ends")
    }
}

/// Returns whether the text is a DNS subdomain of RFC 1123: labels with dots between them, at most 253 characters. Most
/// Kubernetes objects have such a name.
pub fn is_dns_name(text: &str) -> bool {
    text.len() <= 253 && text.split('.').all(is_dns_label)
}

fn is_dns_label(text: &str) -> bool {
    let inner = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    !text.is_empty() && text.chars().all(inner) && !text.starts_with('-') && !text.ends_with('-')
}

/// Returns whether the text is a valid key of a label or an annotation, such as `example.com/name`.
pub(crate) fn is_label_key(text: &str) -> bool {
    let name = text.split_once('/').map_or(Some(text), |(domain, name)| is_dns_name(domain).then_some(name));
    name.is_some_and(|name| !name.is_empty() && is_label_value(name))
}

pub(crate) fn is_label_value(text: &str) -> bool {
    text.len() <= 63 && text.chars().all(is_name_char) && text.trim_matches(['.', '_', '-']) == text
}

/// Returns whether the character is allowed in labels, keys of Secrets, image tags and similar names.
pub(crate) fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-')
}

/// The name of a Helm release: a DNS label of at most 40 characters that begins with a letter.
///
/// Helm itself permits 53 characters, but longer names are made from the release name: the names of the pods and of the
/// headless Service (at most 63 characters), the revision labels of the StatefulSet (at most 63), and the names of the
/// brokers, such as `rabbit@REL-0.REL-headless.NS.svc.cluster.local`. The first character must be a letter, because
/// Services are named after the release (RFC 1035).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReleaseName(String);

impl ReleaseName {
    /// The maximum length in characters.
    pub const LONGEST: usize = 40;

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for ReleaseName {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let lettered = text.starts_with(|c: char| c.is_ascii_lowercase());
        if is_dns_label(text) && lettered && text.len() <= Self::LONGEST {
            return Ok(Self(text.to_owned()));
        }
        expected("1 to 40 of a-z, 0-9 and `-`, a letter first, no `-` at the end")
    }
}

/// The longest timeout that a user can set, one day. A longer timeout is probably a typing mistake.
pub const MAX_TIMEOUT: Duration = Duration::from_secs(86_400);

/// Parses a duration such as `10m`, `90s` or `1h30m`: whole hours, minutes and seconds, in this order.
///
/// # Errors
/// The text has another format; the error says what was expected. Zero is accepted here.
pub fn duration(text: &str) -> Result<Duration, ParseError> {
    let mut rest = text;
    let mut seconds = 0_u64;
    for (unit, length) in [('h', 3600), ('m', 60), ('s', 1)] {
        if let Some((number, after)) = rest.split_once(unit) {
            // At most six digits are accepted, so that nothing can overflow.
            let is_number = number.len() <= 6 && number.bytes().all(|byte| byte.is_ascii_digit());
            let count: u64 = number.parse().ok().filter(|_| is_number).ok_or_else(invalid_duration)?;
            seconds += count * length;
            rest = after;
        }
    }
    if text.is_empty() || !rest.is_empty() {
        return Err(invalid_duration());
    }
    Ok(Duration::from_secs(seconds))
}

fn invalid_duration() -> ParseError {
    ParseError("a time such as 10m, 90s or 1h30m".to_owned())
}

/// Returns the number with its noun: `1 broker`, `3 brokers`.
pub fn format_brokers(count: u32) -> String {
    if count == 1 { "1 broker".to_owned() } else { format!("{count} brokers") }
}

/// Formats a duration in whole seconds, so that [`duration`] can parse it: `10m`, `1h30m`, `0s`.
pub fn format_duration(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let parts = [(seconds / 3600, 'h'), (seconds / 60 % 60, 'm'), (seconds % 60, 's')];
    let parts = parts.iter().filter(|(count, _)| *count > 0);
    let shown = parts.map(|(count, unit)| format!("{count}{unit}")).collect::<Vec<_>>().concat();
    if shown.is_empty() { "0s".to_owned() } else { shown }
}

/// The number of names that `named` lists.
const NAMED: usize = 5;

/// Lists the first names, and adds `…` if there are more.
pub(crate) fn named(names: &[String]) -> String {
    let more = if names.len() > NAMED { ", …" } else { "" };
    names.iter().take(NAMED).map(|name| one_line(name)).collect::<Vec<_>>().join(", ") + more
}

pub(crate) fn show_queues(n: usize) -> String {
    if n == 1 { "1 queue".to_owned() } else { format!("{n} queues") }
}

pub(crate) fn show_messages(n: u64) -> String {
    if n == 1 { "1 message".to_owned() } else { format!("{n} messages") }
}

pub(crate) fn show_clients(n: usize) -> String {
    if n == 1 { "1 client".to_owned() } else { format!("{n} clients") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_quantities_to_bytes() {
        for (text, bytes) in [
            ("8Gi", 8 << 30),
            ("500Mi", 500 << 20),
            ("10G", 10_000_000_000),
            ("1.5Ti", 3 << 39),
            ("1k", 1000),
            ("64Ki", 65_536),
            ("0.0000001Ki", 1),
            ("8589934592", 8 << 30),
            ("0.5Gi", 1 << 29),
        ] {
            let quantity: Quantity = text.parse().unwrap();
            assert_eq!((quantity.bytes(), quantity.to_string().as_str()), (bytes, text));
        }
    }

    #[test]
    fn parses_every_notation_of_kubernetes() {
        for (text, thousandths) in [
            ("500m", 500),
            (".5", 500),
            ("+2.", 2000),
            ("1n", 1),
            ("1500u", 2),
            ("12e6", 12_000_000_000),
            ("1E+3", 1_000_000),
            ("15e-1", 1500),
            ("1E", 10_u128.pow(21)),
            ("1Ei", 1000 << 60),
            ("1.1Gi", 1_181_116_006_400),
        ] {
            assert_eq!(parse_thousandths(text), Some(thousandths), "{text}");
        }
        for text in ["", ".", "-1", "1e", "1K", "1.2.3", "1Gi ", "1e1.5", "1e99"] {
            assert_eq!(parse_thousandths(text), None, "{text}");
        }
    }

    #[test]
    fn shows_live_sizes_as_a_profile_has_them() {
        for (live, shown) in [("1181116006400m", "1.1Gi"), ("5e9", "5G"), ("1536Mi", "1536Mi"), ("1500m", "2")] {
            assert_eq!(readable_size(live), shown);
        }
    }

    #[test]
    fn rejects_invalid_quantities() {
        let too_large = "9".repeat(20);
        let mistakes = "8GB 8gi Gi -1Gi +1Gi 1Ei 8192Pi 500m 1e9 1.2.3Gi 8i 8K 8ki ٣Gi . .Gi .5Gi 1.Gi";
        for text in mistakes.split(' ').chain(["", "8 GB", "8Gi ", &too_large]) {
            assert_eq!(text.parse::<Quantity>(), expected(SIZE), "{text}");
        }
        assert_eq!("0.0Gi".parse::<Quantity>(), expected("a size above zero, such as 8Gi"));
    }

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

    #[test]
    fn parses_and_formats_durations() {
        for (text, seconds, shown) in [
            ("10m", 600, "10m"),
            ("90s", 90, "1m30s"),
            ("1h30m", 5400, "1h30m"),
            ("2h0m5s", 7205, "2h5s"),
            ("0s", 0, "0s"),
            ("999999h", 3_599_996_400, "999999h"),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_secs(seconds)), "{text}");
            assert_eq!(format_duration(Duration::from_secs(seconds)), shown);
        }
    }

    #[test]
    fn rejects_invalid_durations() {
        for text in ["", "10", "m", "10 m", "30m1h", "1.5h", "10ms", "-5m", "+5m", "1h1h", "9999999s", "10m "] {
            assert_eq!(duration(text), Err(invalid_duration()), "{text}");
        }
    }

    #[test]
    fn serializes_as_text() {
        let size: Quantity = "8Gi".parse().unwrap();
        let name: ReleaseName = "prodmq".parse().unwrap();
        assert_eq!(serde_json::json!([size, name]).to_string(), r#"["8Gi","prodmq"]"#);
    }
}
