//! Scalars that YAML 1.1 and 1.2 interpret differently. mqctl and Helm use different parsers, so
//! these must be quoted.

use super::positions::{Node, PositionedValue};
use super::{Diagnostic, octal_mode};

pub(super) fn collect(
    value: &PositionedValue,
    path: &mut Vec<String>,
    errors: &mut Vec<Diagnostic>,
) {
    match &value.node {
        Node::Scalar { plain: Some(plain), .. } => {
            if let Some(other) = other_reading(plain) {
                errors.push(Diagnostic::at(value.at, path, value_advice(plain, path, other)));
            }
        }
        Node::Scalar { plain: None, .. } | Node::Unknown => {}
        Node::List(items) => {
            for (index, item) in items.iter().enumerate() {
                path.push(index.to_string());
                collect(item, path, errors);
                path.pop();
            }
        }
        Node::Map(entries) => {
            for entry in &entries.list {
                path.push(entry.key.clone());
                if entry.key_is_plain
                    && let Some(other) = other_reading(&entry.key)
                {
                    let advice = format!("quote it: some YAML parsers read it as {other}");
                    errors.push(Diagnostic::at(entry.at, path, advice));
                }
                collect(&entry.value, path, errors);
                path.pop();
            }
        }
    }
}

/// Quotes alone would turn a switch or a number into text, and Helm takes `"no"` for true.
fn value_advice(plain: &str, path: &[String], other: &str) -> String {
    if let Some(mode) = path.last().and_then(|key| octal_mode(key, plain)) {
        return format!("write `{mode}`, which is this file mode in decimal");
    }

    let unambiguous = match plain.to_lowercase().as_str() {
        "y" | "yes" | "on" => "`true`",
        "n" | "no" | "off" => "`false`",
        _ => "it in plain decimal digits",
    };
    format!("write {unambiguous}, or quote it if it's text: some YAML parsers read it as {other}")
}

/// Describes how else a YAML parser might interpret a plain scalar, based on the differences
/// between <https://yaml.org/type/> and the YAML 1.2 core schema.
fn other_reading(plain: &str) -> Option<&'static str> {
    if ["y", "n", "yes", "no", "on", "off"].iter().any(|word| plain.eq_ignore_ascii_case(word)) {
        return Some("true or false");
    }

    let number = plain.trim_start_matches(['-', '+']);
    if !number.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    is_other_number(number).then_some("a different number")
}

fn is_other_number(number: &str) -> bool {
    let after_radix = number.strip_prefix("0o").or_else(|| number.strip_prefix("0b"));
    after_radix.is_some_and(has_only_digits)
        || (number.len() > 1 && number.starts_with('0') && has_only_digits(number))
        || (number.contains('_') && has_only_digits(&number.replace(['_', '.'], "")))
        || is_base_60(number)
        || is_bare_exponent(number)
}

/// Returns whether the number is in base 60, such as `12:30:45`.
fn is_base_60(number: &str) -> bool {
    let Some((first, rest)) = number.split_once(':') else { return false };
    has_only_digits(first)
        && rest
            .split(':')
            .all(|part| part.len() <= 2 && part.parse::<u8>().is_ok_and(|part| part < 60))
}

/// Whether the number has an exponent but no decimal point, such as `1e3`. Parsers disagree on
/// whether that's a number or a string, and image tags can look like this.
fn is_bare_exponent(number: &str) -> bool {
    let Some((whole, exponent)) = number.split_once(['e', 'E']) else {
        return false;
    };
    let exponent = exponent.trim_start_matches(['-', '+']);
    [whole, exponent].into_iter().all(|part| !part.is_empty() && has_only_digits(part))
}

fn has_only_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_words_that_yaml_versions_read_differently() {
        for word in ["yes", "No", "ON", "off", "y", "N"] {
            assert_eq!(other_reading(word), Some("true or false"), "{word}");
        }
        for word in ["012", "0o17", "0b11", "1_000", "12:30:45", "-08", "1e3", "12E-4", "1_0.5"] {
            assert_eq!(other_reading(word), Some("a different number"), "{word}");
        }
    }

    #[test]
    fn accepts_unambiguous_words() {
        for word in [
            "",
            "yesterday",
            "none",
            "true",
            "0",
            "-1",
            "10",
            "0.5",
            "0x1F",
            "8080:80",
            "4.3.6",
            "1.5e3",
            "_1",
            "12:3:",
            "10Gi",
            "rabbitmq:4",
            "~",
            "2026-01-31",
            "1e",
            "12:60",
            "a_1",
        ] {
            assert_eq!(other_reading(word), None, "{word}");
        }
    }
}
