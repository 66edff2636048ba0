//! Reads a stream of documents as Helm and Kubernetes do, which is YAML 1.1 converted to JSON.
//!
//! `serde_yaml` has the same scanner as they do, but gives unquoted text the meaning that it has in
//! YAML 1.2. This adds what differs: `no` and `0555`, merge keys, other keys than strings, and tags.

use std::fmt;
use std::sync::LazyLock;

use regex::Regex;
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error, IgnoredAny, MapAccess, SeqAccess,
    VariantAccess as _, Visitor,
};
use serde_json::{Map, Value};

use crate::system::pattern::pattern;

/// Returns the documents that aren't empty. Errors never quote the text.
pub(crate) fn parse(text: &str) -> Result<Vec<Value>, String> {
    // `serde_yaml` hides this tag, and leaves its value encoded.
    static BINARY: LazyLock<Regex> = LazyLock::new(|| pattern(r"(^|[\s\[{,])!!binary\s"));
    if BINARY.is_match(text) {
        return Err("it has a `!!binary` value".to_owned());
    }
    super::require_bounded(text)?;

    let mut documents = Vec::new();
    for document in serde_yaml::Deserializer::from_str(text) {
        match (Node { source: text }).deserialize(document) {
            Ok(Value::Null) => {}
            Ok(document) => documents.push(document),
            Err(error) => {
                let line = error.location().map_or(1, |location| location.line());
                return Err(format!("line {line} isn't valid YAML"));
            }
        }
    }
    Ok(documents)
}

#[derive(Clone, Copy)]
struct Node<'de> {
    source: &'de str,
}

impl Node<'_> {
    /// Whether this slice of the source stands there without quotes or a tag.
    fn is_plain(self, scalar: &str) -> bool {
        let offset = scalar.as_ptr().addr().wrapping_sub(self.source.as_ptr().addr());
        let Some(before) = self.source.get(..offset) else { return false };

        let mut words = before.trim_end_matches(' ').rsplit([' ', '\n', '[', '{', ',']);
        let is_tagged = words.next().is_some_and(|it| it.starts_with('!') && !it.ends_with(':'));
        !is_tagged && !before.ends_with(['"', '\''])
    }
}

impl<'de> DeserializeSeed<'de> for Node<'de> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Node<'de> {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a value that JSON can hold")
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_none<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    /// Helm renders a large number, such as an `OpenShift` user ID, as `1.00068e+09`, but sends it as
    /// an integer.
    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        Ok(value.to_string().parse::<i64>().map_or_else(|_| value.into(), Value::from))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Value, E> {
        Ok(text.into())
    }

    /// A word without quotes always arrives here.
    fn visit_borrowed_str<E: Error>(self, text: &'de str) -> Result<Value, E> {
        let meaning = in_yaml_1_1(text).filter(|_| self.is_plain(text));
        Ok(meaning.unwrap_or_else(|| text.into()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = access.next_element_seed(self)? {
            items.push(item);
        }
        Ok(items.into())
    }

    /// A later key replaces an earlier one, even if it comes from a merge.
    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let mut fields = Map::new();
        while let Some((key, value)) = access.next_entry_seed(self, self)? {
            match key {
                Value::String(key) if key == "<<" => merge(&mut fields, value)?,
                Value::String(key) => drop(fields.insert(key, value)),
                Value::Bool(_) | Value::Number(_) => drop(fields.insert(key.to_string(), value)),
                _ => return Err(Error::custom("JSON has no such key")),
            }
        }
        Ok(fields.into())
    }

    /// An unknown tag only turns a scalar into a string.
    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<Value, A::Error> {
        let (IgnoredAny, tagged) = access.variant()?;
        Ok(match tagged.newtype_variant_seed(self)? {
            Value::Null => "".into(),
            scalar @ (Value::Bool(_) | Value::Number(_)) => scalar.to_string().into(),
            other => other,
        })
    }
}

fn merge<E: Error>(fields: &mut Map<String, Value>, merged: Value) -> Result<(), E> {
    match merged {
        Value::Object(more) => fields.extend(more),
        // Within a list, the first one wins.
        Value::Array(list) => list.into_iter().rev().try_for_each(|it| merge::<E>(fields, it))?,
        _ => return Err(E::custom("only a mapping can be merged")),
    }
    Ok(())
}

/// The value of a word that's a string in YAML 1.2, but not in YAML 1.1.
fn in_yaml_1_1(word: &str) -> Option<Value> {
    match word {
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" => Some(true.into()),
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" => Some(false.into()),
        _ if word.starts_with(|first: char| first.is_ascii_digit() || "+-".contains(first)) => {
            let digits = word.replace('_', "");
            let has_leading_zero = digits.trim_start_matches(['+', '-']).starts_with('0');
            let octal = i64::from_str_radix(&digits, 8).ok().filter(|_| has_leading_zero);
            octal.or_else(|| digits.parse().ok()).map(Value::from)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// `expected.json` is what Helm itself makes of the documents.
    #[test]
    fn reads_what_helm_reads() {
        let documents = parse(include_str!("../../../tests/scenarios/yaml-1.1/documents.yaml"));
        let expected = include_str!("../../../tests/scenarios/yaml-1.1/expected.json");
        assert_eq!(json!(documents.unwrap()), expected.parse::<Value>().unwrap());
    }

    #[test]
    fn skips_empty_documents() {
        assert_eq!(parse("").unwrap(), Vec::<Value>::new());
        assert_eq!(parse("---\n# a\n---\na: 1\n---\n").unwrap(), [json!({"a": 1})]);
    }

    #[test]
    fn refuses_what_it_would_misread() {
        for text in ["a: !!binary aGk=", "a: *b", "[a]: b", "<<: a"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
