//! Validates values against a chart's values.schema.json, as Helm does before rendering.
//!
//! Only the keywords that charts actually use are checked; the rest accept anything. Required keys
//! aren't checked, because the chart's defaults supply them.
//!
//! A full validator would be a poor fit. It would judge the profile's values without those
//! defaults, and would check nothing at all if the schema references another file.

use std::slice;

use serde_json::{Map, Value};

use crate::system::pattern::may_match;
use crate::system::yaml::sanitize;

/// A value that the schema rejects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Violation {
    pub(crate) path: Vec<String>,
    pub(crate) what: Refused,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Refused {
    /// A disallowed key. Carries the keys that are allowed here.
    Key(Vec<String>),
    /// A disallowed value. Carries a phrase describing what was expected, but never the value
    /// itself, which may be a secret.
    Value(String),
}

pub(crate) fn violations(schema: &Value, values: &Value) -> Vec<Violation> {
    let mut checker = Checker { root: schema, path: Vec::new(), violations: Vec::new() };
    checker.check(schema, values);
    checker.violations
}

struct Checker<'a> {
    root: &'a Value,
    /// The path of the value being checked.
    path: Vec<String>,
    violations: Vec<Violation>,
}

impl<'a> Checker<'a> {
    fn check(&mut self, schema: &'a Value, value: &Value) {
        let schema = self.resolve(schema);
        if !schema.is_object() {
            return;
        }
        if let Some(expected) = expected(schema, value) {
            self.refuse(Refused::Value(expected));
            return;
        }

        if let Some(choices) = schema["anyOf"].as_array()
            && !choices.iter().any(|choice| self.accepts(choice, value))
        {
            let types: Vec<String> =
                choices.iter().filter_map(|choice| describe_types(self.resolve(choice))).collect();
            self.refuse(Refused::Value(types.join(" or ")));
        }
        for part in schema["allOf"].as_array().into_iter().flatten() {
            self.check(part, value);
        }

        match value {
            Value::Object(map) => self.check_object(schema, map),
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.check_child(&index.to_string(), &schema["items"], item);
                }
            }
            _ => {}
        }
    }

    fn check_object(&mut self, schema: &'a Value, map: &Map<String, Value>) {
        let known = schema["properties"].as_object();
        let others = &schema["additionalProperties"];

        // Helm drops null values before validating.
        for (key, value) in map.iter().filter(|(_, value)| !value.is_null()) {
            if let Some(schema) = schema_of_key(schema, key) {
                self.check_child(key, schema, value);
            } else if *others == false {
                self.path.push(key.clone());
                self.refuse(Refused::Key(known.into_iter().flat_map(Map::keys).cloned().collect()));
                self.path.pop();
            } else {
                self.check_child(key, others, value);
            }
        }
    }

    fn check_child(&mut self, step: &str, schema: &'a Value, value: &Value) {
        self.path.push(step.to_owned());
        self.check(schema, value);
        self.path.pop();
    }

    fn accepts(&self, schema: &'a Value, value: &Value) -> bool {
        let mut checker = Checker { root: self.root, path: Vec::new(), violations: Vec::new() };
        checker.check(schema, value);
        checker.violations.is_empty()
    }

    /// Resolves `$ref`. References to other files aren't followed, so they accept any value.
    fn resolve(&self, schema: &'a Value) -> &'a Value {
        let Some(reference) = schema["$ref"].as_str() else { return schema };
        let target = reference.strip_prefix('#').and_then(|pointer| self.root.pointer(pointer));
        target.unwrap_or(&Value::Null)
    }

    fn refuse(&mut self, what: Refused) {
        self.violations.push(Violation { path: self.path.clone(), what });
    }
}

/// Looks up a key in `properties`, then in `patternProperties`.
fn schema_of_key<'a>(schema: &'a Value, key: &str) -> Option<&'a Value> {
    if let Some(named) = schema["properties"].get(key) {
        return Some(named);
    }
    let patterns = schema["patternProperties"].as_object()?;
    patterns.iter().find(|(pattern, _)| may_match(pattern)(key)).map(|(_, schema)| schema)
}

/// Describes what the schema expects instead of this value, without quoting the value.
fn expected(schema: &Value, value: &Value) -> Option<String> {
    if let Some(names) = type_names(schema)
        && !names.iter().any(|name| is_of_type(name, value))
    {
        return describe_types(schema);
    }

    if let Some(choices) = schema["enum"].as_array()
        && !choices.contains(value)
    {
        let words = choices
            .iter()
            .map(|choice| choice.as_str().map_or_else(|| choice.to_string(), str::to_owned));
        return Some(words.collect::<Vec<_>>().join(" or "));
    }

    match value {
        Value::String(text) => expected_text(schema, text),
        Value::Number(number) => expected_number(schema, number.as_f64()?),
        Value::Array(items) => expected_list(schema, items),
        _ => None,
    }
}

fn expected_text(schema: &Value, text: &str) -> Option<String> {
    let length = text.chars().count() as u64;
    if schema["minLength"].as_u64().is_some_and(|least| length < least) {
        return Some("a non-empty string".to_owned());
    }
    if schema["maxLength"].as_u64().is_some_and(|most| length > most) {
        return Some(format!("at most {} characters", schema["maxLength"]));
    }

    let pattern = schema["pattern"].as_str()?;
    if may_match(pattern)(text) {
        return None;
    }
    Some(match schema["examples"][0].as_str() {
        Some(example) => format!("a value such as {}", sanitize(example)),
        None => format!("a string matching {pattern}"),
    })
}

fn expected_number(schema: &Value, number: f64) -> Option<String> {
    if schema["minimum"].as_f64().is_some_and(|least| number < least) {
        return Some(format!("{} or more", schema["minimum"]));
    }
    if schema["maximum"].as_f64().is_some_and(|most| number > most) {
        return Some(format!("{} or less", schema["maximum"]));
    }
    None
}

fn expected_list(schema: &Value, items: &[Value]) -> Option<String> {
    if schema["minItems"].as_u64().is_some_and(|least| (items.len() as u64) < least) {
        return Some(format!("{} or more items", schema["minItems"]));
    }

    let repeats = items.iter().enumerate().any(|(index, item)| items[..index].contains(item));
    (schema["uniqueItems"] == true && repeats).then(|| "a list without duplicates".to_owned())
}

/// `type` is one name or a list of names. `None` if the schema allows all types.
fn type_names(schema: &Value) -> Option<&[Value]> {
    match &schema["type"] {
        Value::Array(names) => Some(names),
        name @ Value::String(_) => Some(slice::from_ref(name)),
        _ => None,
    }
}

fn is_of_type(name: &Value, value: &Value) -> bool {
    match name.as_str() {
        Some("object") => value.is_object(),
        Some("array") => value.is_array(),
        Some("string") => value.is_string(),
        Some("boolean") => value.is_boolean(),
        Some("integer") => value.as_f64().is_some_and(|number| number.fract() == 0.0),
        Some("number") => value.is_number(),
        Some("null") => value.is_null(),
        _ => true,
    }
}

/// The types that a schema allows, such as `a string or a number`.
fn describe_types(schema: &Value) -> Option<String> {
    let words = type_names(schema)?.iter().map(|name| match name.as_str() {
        Some("object") => "a mapping",
        Some("array") => "a list",
        Some("string") => "a string",
        Some("boolean") => "true or false",
        Some("integer") => "a whole number",
        Some("number") => "a number",
        _ => "nothing",
    });
    Some(words.collect::<Vec<_>>().join(" or "))
}
