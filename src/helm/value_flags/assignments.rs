//! Splits the argument of `--set` into assignments, so that its values can be kept out of Helm's
//! arguments. The keys are left for Helm to parse.
//!
//! Source: "The Format and Limitations of `--set`" in Helm's documentation.

use serde_json::Value;

/// One `KEY=VALUE`.
#[derive(PartialEq)]
#[cfg_attr(test, derive(Debug))]
pub(super) struct Assignment {
    /// As typed, including escapes and list indices.
    pub(super) key: String,
    pub(super) value: Value,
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

/// # Errors
/// Describes the mistake without quoting it, because it may be part of a password.
pub(super) fn parse(flag: Flag, argument: &str) -> Result<Vec<Assignment>, String> {
    let mut assignments: Vec<Assignment> = Vec::new();
    let mut rest = argument;
    while !rest.is_empty() {
        let (key, Some('='), after_key) = split(rest, &['=', ',']) else {
            return Err(match assignments.last() {
                Some(Assignment { key, .. }) => format!(
                    "expected KEY=VALUE after `{key}`; write a comma inside a value as `\\,`"
                ),
                None => "expected KEY=VALUE".to_owned(),
            });
        };

        let Some((value, after_value)) = read_value(flag, after_key) else {
            return Err(format!("the list for `{key}` has no closing `}}`"));
        };
        assignments.push(Assignment { key: key.to_owned(), value });
        rest = after_value;
    }
    Ok(assignments)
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
        parse(flag, argument).unwrap().into_iter().map(|it| (it.key, it.value)).collect()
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
    fn errors_quote_no_part_of_a_value() {
        for argument in ["canary", "password=x,canary", "password={canary"] {
            assert!(!parse(Flag::Set, argument).unwrap_err().contains("canary"), "{argument}");
        }
    }
}
