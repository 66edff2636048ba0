//! Splits the argument of `--set` into assignments, so that its values can be kept out of Helm's
//! arguments. The keys are left for Helm to parse.
//!
//! Source: "The Format and Limitations of `--set`" in Helm's documentation.

use serde_json::Value;

use super::invalid;
use crate::error::Failure;
use crate::system::secret::detector::{contains_secret, is_secret_name};

/// Charts read these even if their defaults only mention them in a comment.
const CONVENTIONAL_KEYS: [&str; 3] = ["global", "nameOverride", "fullnameOverride"];

/// One `KEY=VALUE`.
#[derive(PartialEq)]
#[cfg_attr(test, derive(Debug))]
pub(super) struct Assignment {
    /// As typed, including escapes and list indices.
    pub(super) key: String,
    pub(super) value: Value,
}

impl Assignment {
    /// Whether the next key looks like the rest of a secret that contains a comma.
    fn may_continue_in(&self, next_key: &str, defaults: &Value) -> bool {
        let next = top_level(next_key);
        let is_known = defaults.get(next).is_some()
            || CONVENTIONAL_KEYS.contains(&next)
            || next == top_level(&self.key);
        !is_known && self.may_be_secret()
    }

    fn may_be_secret(&self) -> bool {
        // A variable's name may be in another flag, and a URL may be cut off before its `@`.
        let has_secret_key = self.key.split('.').any(|key| key == "value" || is_secret_name(key));
        match &self.value {
            Value::String(text) => has_secret_key || text.contains("://") || contains_secret(text),
            Value::Number(_) => has_secret_key,
            _ => false,
        }
    }
}

fn top_level(key: &str) -> &str {
    let (first, ..) = split(key, &['.', '[']);
    first
}

#[derive(Clone, Copy, PartialEq, Eq, strum::Display)]
pub(super) enum Flag {
    #[strum(to_string = "--set")]
    Set,
    #[strum(to_string = "--set-string")]
    SetString,
}

impl Flag {
    fn value_of(self, typed: &str) -> Value {
        let text = unescape(typed);
        if self == Self::SetString {
            return text.into();
        }

        // A number with a leading zero stays a string.
        match (text.to_ascii_lowercase().as_str(), text.parse::<i64>()) {
            ("true", _) => true.into(),
            ("false", _) => false.into(),
            ("null", _) => Value::Null,
            (_, Ok(number)) if text == "0" || !text.starts_with('0') => number.into(),
            _ => text.into(),
        }
    }
}

/// `defaults` are the chart's default values.
///
/// # Errors
/// Describes the mistake without quoting it, because it may be part of a password.
pub(super) fn parse(
    flag: Flag,
    argument: &str,
    defaults: &Value,
) -> Result<Vec<Assignment>, Failure> {
    let mut assignments: Vec<Assignment> = Vec::new();
    let mut rest = argument;
    while !rest.is_empty() {
        let (key, Some('='), after_key) = split(rest, &['=', ',']) else {
            let problem = match assignments.last() {
                Some(Assignment { key, .. }) => format!(
                    "expected KEY=VALUE after `{key}`; write a comma inside a value as `\\,`"
                ),
                None => "expected KEY=VALUE".to_owned(),
            };
            return Err(invalid(flag, &problem));
        };

        // From here on, the key would appear in Helm's arguments, in messages and in the profile.
        if let Some(previous) = assignments.last()
            && previous.may_continue_in(key, defaults)
        {
            return Err(split_secret(flag, &previous.key));
        }

        let Some((value, after_value)) = read_value(flag, after_key) else {
            return Err(invalid(flag, &format!("the list for `{key}` has no closing `}}`")));
        };
        assignments.push(Assignment { key: key.to_owned(), value });
        rest = after_value;
    }
    Ok(assignments)
}

fn split_secret(flag: Flag, key: &str) -> Failure {
    invalid(flag, &format!("the value of `{key}` ends at a comma, and an unknown key follows"))
        .hint(r"if the comma is part of the value, write it as `\,` and quote the argument")
        .hint(format!("otherwise, give the next key its own {flag}"))
}

/// Reads a scalar or a list such as `{a,b}`, and returns it with the remaining text.
fn read_value(flag: Flag, text: &str) -> Option<(Value, &str)> {
    let Some(mut rest) = text.strip_prefix('{') else {
        let (scalar, _, rest) = split(text, &[',']);
        return Some((flag.value_of(scalar), rest));
    };

    let mut items = Vec::new();
    loop {
        let (item, separator, after) = split(rest, &[',', '}']);
        items.push(flag.value_of(item));
        if separator? == '}' {
            return Some((items.into(), after.strip_prefix(',').unwrap_or(after)));
        }
        rest = after;
    }
}

/// Splits at the first separator that isn't escaped.
fn split<'a>(text: &'a str, separators: &[char]) -> (&'a str, Option<char>, &'a str) {
    let mut characters = text.char_indices();
    while let Some((offset, character)) = characters.next() {
        if character == '\\' {
            characters.next();
        } else if separators.contains(&character) {
            return (&text[..offset], Some(character), characters.as_str());
        }
    }
    (text, None, "")
}

fn unescape(text: &str) -> String {
    let mut plain = String::new();
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        plain.extend(if character == '\\' { characters.next() } else { Some(character) });
    }
    plain
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parsed(flag: Flag, argument: &str) -> Value {
        let assignments = parse(flag, argument, &json!({"tolerations": []})).unwrap();
        assignments.into_iter().map(|it| (it.key, it.value)).collect()
    }

    #[test]
    fn only_set_guesses_types() {
        let argument = "a=1,b=TRUE,c=null,d=007,e=0.4,f=";
        assert_eq!(
            parsed(Flag::Set, argument),
            json!({"a": 1, "b": true, "c": null, "d": "007", "e": "0.4", "f": ""})
        );
        assert_eq!(
            parsed(Flag::SetString, argument),
            json!({"a": "1", "b": "TRUE", "c": "null", "d": "007", "e": "0.4", "f": ""})
        );
    }

    #[test]
    fn reads_lists_and_escapes() {
        assert_eq!(
            parsed(Flag::Set, r"a={x,2,y\}},b\.c[0]=p\,q==\\,"),
            json!({"a": ["x", 2, "y}"], r"b\.c[0]": r"p,q==\"})
        );
    }

    #[test]
    fn a_plausible_key_may_follow_a_secret() {
        for key in ["tolerations[0].key", "auth.username", "global.storageClass"] {
            assert_eq!(parsed(Flag::Set, &format!("auth.password=x,{key}=y"))[key], "y");
        }
    }

    #[test]
    fn errors_quote_no_part_of_a_value() {
        for argument in [
            "canary",
            "password=x,canary",
            "password={canary",
            "auth.password=x,canary=y",
            "auth.password=1,canary=y,z",
            "auth.erlangCookie=x,canary={y",
            "extraEnvVars[0].value=x,canary=y",
            "uri=amqp://shop:x,canary=y@host",
        ] {
            let failure = parse(Flag::Set, argument, &Value::Null).unwrap_err();
            assert!(!failure.message.contains("canary"), "{argument}");
        }
    }
}
