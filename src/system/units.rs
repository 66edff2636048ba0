//! Sizes and durations in Kubernetes and Helm notation. Values are validated once, when they're
//! parsed.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use jiff::fmt::friendly::{Spacing, SpanPrinter};
use serde::{Serialize, Serializer};
use serde_json::Value;

use super::parse_error::{ParseError, expected};

/// The longest timeout a user can set. Anything over a day is probably a typo.
pub const MAX_TIMEOUT: Duration = Duration::from_secs(86_400);

const EXPECTED_SIZE: &str = "a size such as 8Gi";
pub(crate) const EXPECTED_DURATION: &str = "a duration such as 10m, 90s or 1h30m";

/// The suffixes of a [`Quantity`].
const SIZE_SUFFIXES: [&str; 10] = ["Ki", "Mi", "Gi", "Ti", "Pi", "k", "M", "G", "T", "P"];

/// A Kubernetes byte quantity such as `8Gi`, `500Mi`, `10G` or `1.5Ti`. It's positive, at most
/// 2^63-1 bytes, and remembers how it was written.
///
/// This is for user input, so signs, exponents and fractional suffixes (`m`, `u`, `n`) are
/// rejected: for a volume, `500m` is always a typo for `500Mi`. Use [`parse_bytes`] for quantities
/// from live objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quantity {
    text: String,
    bytes: u64,
}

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

impl fmt::Display for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Serialize for Quantity {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl FromStr for Quantity {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let number =
            SIZE_SUFFIXES.iter().find_map(|suffix| text.strip_suffix(suffix)).unwrap_or(text);
        if !number.split('.').all(is_digits) {
            return expected(EXPECTED_SIZE);
        }

        match parse_bytes(text) {
            Some(0) => expected("a size greater than zero, such as 8Gi"),
            Some(bytes) => Ok(Self { text: text.to_owned(), bytes }),
            None => expected(EXPECTED_SIZE),
        }
    }
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Parses any Kubernetes quantity into thousandths, rounding up: `500m` and `0.5` are 500, and
/// `1e3` is a million. Returns `None` for a negative quantity. Source: Kubernetes apimachinery,
/// `resource.Quantity`.
pub fn parse_thousandths(text: &str) -> Option<u128> {
    const DECIMAL: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];
    const BINARY: [&str; 6] = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];

    let text = text.strip_prefix('+').unwrap_or(text);
    let number_end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, suffix) = text.split_at(number_end);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;

    // The suffix multiplies the number by `factor` and by ten to the power of `exponent`.
    let (factor, exponent) =
        if let Some((power, _)) = (1..).zip(BINARY).find(|(_, known)| *known == suffix) {
            (1024_u128.pow(power), 0)
        } else if let Some((power, _)) = (-3..).zip(DECIMAL).find(|(_, known)| *known == suffix) {
            (1, 3 * power)
        } else {
            (1, i32::from(suffix.strip_prefix(['e', 'E'])?.parse::<i8>().ok()?))
        };

    let exponent = exponent + 3 - i32::try_from(fraction.len()).ok()?;
    let amount = digits.checked_mul(factor)?;
    let scale = 10_u128.checked_pow(exponent.unsigned_abs())?;
    if exponent < 0 { Some(amount.div_ceil(scale)) } else { amount.checked_mul(scale) }
}

/// Whether both are the same Kubernetes quantity, such as `2048Mi` and `2Gi`, or `1` and `1000m`.
pub(crate) fn is_same_quantity(one: &Value, other: &Value) -> bool {
    let [one, other] = [one, other].map(|quantity| match quantity {
        Value::String(text) => parse_thousandths(text),
        number => parse_thousandths(&number.to_string()),
    });
    one.is_some() && one == other
}

/// Parses any Kubernetes quantity into bytes, rounding up. Kubernetes stores `1.1Gi` as
/// `1181116006400m`.
pub fn parse_bytes(text: &str) -> Option<u64> {
    i64::try_from(parse_thousandths(text)?.div_ceil(1000)).ok()?.try_into().ok()
}

/// Returns a live quantity in a notation that a profile accepts: `1.1Gi` for `1181116006400m`.
pub fn readable_size(text: &str) -> String {
    match parse_bytes(text) {
        Some(bytes) if text.parse::<Quantity>().is_err() => ["Ti", "Gi", "T", "G", "Mi", "M"]
            .into_iter()
            .find_map(|suffix| exact_size(bytes, suffix))
            .unwrap_or_else(|| bytes.to_string()),
        _ => text.to_owned(),
    }
}

/// Formats `bytes` in this unit, if the result is at least 1 and exact to three decimal places.
fn exact_size(bytes: u64, suffix: &str) -> Option<String> {
    let unit = parse_bytes(&format!("1{suffix}"))?;
    let thousandths = u128::from(bytes) * 1000 / u128::from(unit);
    let number = format!("{}.{:03}", thousandths / 1000, thousandths % 1000);
    let size = format!("{}{suffix}", number.trim_end_matches('0').trim_end_matches('.'));

    (thousandths >= 1000 && parse_bytes(&size) == Some(bytes)).then_some(size)
}

/// Parses a duration such as `10m`, `90s` or `1h30m`: whole hours, minutes and seconds, in that
/// order. Zero is allowed.
///
/// # Errors
/// `text` is in any other format.
pub fn duration(text: &str) -> Result<Duration, ParseError> {
    let mut rest = text;
    let mut seconds = 0_u64;
    for (unit, length) in [('h', 3600), ('m', 60), ('s', 1)] {
        let Some((number, after)) = rest.split_once(unit) else { continue };
        match number.parse::<u64>() {
            // The six-digit limit rules out overflow.
            Ok(count) if is_digits(number) && number.len() <= 6 => seconds += count * length,
            _ => return expected(EXPECTED_DURATION),
        }
        rest = after;
    }

    if text.is_empty() || !rest.is_empty() {
        return expected(EXPECTED_DURATION);
    }
    Ok(Duration::from_secs(seconds))
}

/// Formats a duration in whole seconds, so that [`duration`] can parse it: `10m`, `1h30m`, `0s`.
pub fn format_duration(duration: Duration) -> String {
    let whole_seconds = Duration::from_secs(duration.as_secs());
    SpanPrinter::new().spacing(Spacing::None).unsigned_duration_to_string(&whole_seconds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::dns_names::ReleaseName;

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
        for (live, shown) in
            [("1181116006400m", "1.1Gi"), ("5e9", "5G"), ("1536Mi", "1536Mi"), ("1500m", "2")]
        {
            assert_eq!(readable_size(live), shown);
        }
    }

    #[test]
    fn rejects_invalid_quantities() {
        let too_large = "9".repeat(20);
        let errors =
            "8GB 8gi Gi -1Gi +1Gi 1Ei 8192Pi 500m 1e9 1.2.3Gi 8i 8K 8ki ٣Gi . .Gi .5Gi 1.Gi";
        for text in errors.split(' ').chain(["", "8 GB", "8Gi ", &too_large]) {
            assert_eq!(text.parse::<Quantity>(), expected(EXPECTED_SIZE), "{text}");
        }
        assert_eq!("0.0Gi".parse::<Quantity>(), expected("a size greater than zero, such as 8Gi"));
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
        for text in [
            "", "10", "m", "10 m", "30m1h", "1.5h", "10ms", "-5m", "+5m", "1h1h", "9999999s",
            "10m ",
        ] {
            assert_eq!(duration(text), expected(EXPECTED_DURATION), "{text}");
        }
    }

    #[test]
    fn serializes_as_text() {
        let size: Quantity = "8Gi".parse().unwrap();
        let name: ReleaseName = "prodmq".parse().unwrap();
        assert_eq!(serde_json::json!([size, name]).to_string(), r#"["8Gi","prodmq"]"#);
    }
}
