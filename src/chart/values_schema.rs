//! Validates values against a chart's values.schema.json, as Helm does before rendering.
//!
//! Only the keywords that charts actually use are checked; the rest accept anything. Required keys
//! aren't checked, because the chart's defaults supply them.
//!
//! A full validator would be a poor fit. It would judge the profile's values without those
//! defaults, and would check nothing at all if the schema references another file.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::slice;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Number, Value};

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
    if let Ok(schema) = Schema::deserialize(schema) {
        checker.check(&schema, values);
    }
    checker.violations
}

#[derive(Clone, Deserialize)]
#[serde(untagged)]
enum Schema {
    Boolean(bool),
    Keywords(Box<Keywords>),
    /// mqctl leaves this part to Helm, and still checks the rest.
    Other(IgnoredAny),
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Keywords {
    #[serde(rename = "$ref")]
    reference: Option<String>,
    #[serde(rename = "type")]
    types: Option<Types>,
    #[serde(rename = "enum")]
    choices: Option<Vec<Value>>,
    any_of: Option<Vec<Schema>>,
    all_of: Vec<Schema>,
    properties: BTreeMap<String, Schema>,
    pattern_properties: BTreeMap<String, Schema>,
    additional_properties: Option<Schema>,
    items: Option<Schema>,
    min_items: Option<u64>,
    unique_items: bool,
    min_length: Option<u64>,
    max_length: Option<u64>,
    pattern: Option<String>,
    minimum: Option<Number>,
    maximum: Option<Number>,
    /// Older drafts don't define this keyword, so it can have any type.
    examples: Value,
}

#[derive(Clone, Deserialize)]
#[serde(untagged)]
enum Types {
    One(String),
    Several(Vec<String>),
}

impl Types {
    fn names(&self) -> &[String] {
        match self {
            Self::One(name) => slice::from_ref(name),
            Self::Several(names) => names,
        }
    }
}

struct Checker<'a> {
    /// The whole file, since a reference can point anywhere in it.
    root: &'a Value,
    /// The path of the value being checked.
    path: Vec<String>,
    violations: Vec<Violation>,
}

impl Checker<'_> {
    fn check(&mut self, schema: &Schema, value: &Value) {
        let Some(schema) = self.resolve(schema) else { return };
        if let Some(expected) = expected(&schema, value) {
            self.refuse(Refused::Value(expected));
            return;
        }

        if let Some(choices) = &schema.any_of
            && !choices.iter().any(|choice| self.accepts(choice, value))
        {
            let resolved = choices.iter().filter_map(|choice| self.resolve(choice));
            let types: Vec<String> = resolved.filter_map(|it| describe_types(&it)).collect();
            self.refuse(Refused::Value(types.join(" or ")));
        }
        for part in &schema.all_of {
            self.check(part, value);
        }

        match (value, &schema.items) {
            (Value::Object(map), _) => self.check_object(&schema, map),
            (Value::Array(items), Some(schema)) => {
                for (index, item) in items.iter().enumerate() {
                    self.check_child(&index.to_string(), schema, item);
                }
            }
            _ => {}
        }
    }

    fn check_object(&mut self, schema: &Keywords, map: &Map<String, Value>) {
        // Helm drops null values before validating.
        for (key, value) in map.iter().filter(|(_, value)| !value.is_null()) {
            match (schema_of_key(schema, key), &schema.additional_properties) {
                (None, Some(Schema::Boolean(false))) => {
                    self.path.push(key.clone());
                    self.refuse(Refused::Key(schema.properties.keys().cloned().collect()));
                    self.path.pop();
                }
                (Some(child), _) | (None, Some(child)) => self.check_child(key, child, value),
                (None, None) => {}
            }
        }
    }

    fn check_child(&mut self, step: &str, schema: &Schema, value: &Value) {
        self.path.push(step.to_owned());
        self.check(schema, value);
        self.path.pop();
    }

    fn accepts(&self, schema: &Schema, value: &Value) -> bool {
        let mut checker = Checker { root: self.root, path: Vec::new(), violations: Vec::new() };
        checker.check(schema, value);
        checker.violations.is_empty()
    }

    /// Resolves `$ref`. References to other files aren't followed, so they accept any value.
    fn resolve<'s>(&self, schema: &'s Schema) -> Option<Cow<'s, Keywords>> {
        let Schema::Keywords(keywords) = schema else { return None };
        let Some(reference) = &keywords.reference else { return Some(Cow::Borrowed(keywords)) };
        let target = self.root.pointer(reference.strip_prefix('#')?)?;
        Keywords::deserialize(target).ok().map(Cow::Owned)
    }

    fn refuse(&mut self, what: Refused) {
        self.violations.push(Violation { path: self.path.clone(), what });
    }
}

/// Looks up a key in `properties`, then in `patternProperties`.
fn schema_of_key<'a>(schema: &'a Keywords, key: &str) -> Option<&'a Schema> {
    if let Some(named) = schema.properties.get(key) {
        return Some(named);
    }
    let mut patterns = schema.pattern_properties.iter();
    patterns.find(|(pattern, _)| may_match(pattern)(key)).map(|(_, schema)| schema)
}

/// Describes what the schema expects instead of this value, without quoting the value.
fn expected(schema: &Keywords, value: &Value) -> Option<String> {
    if let Some(types) = &schema.types
        && !types.names().iter().any(|name| is_of_type(name, value))
    {
        return describe_types(schema);
    }

    if let Some(choices) = &schema.choices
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

fn expected_text(schema: &Keywords, text: &str) -> Option<String> {
    let length = text.chars().count() as u64;
    if schema.min_length.is_some_and(|least| length < least) {
        return Some("a non-empty string".to_owned());
    }
    if let Some(most) = schema.max_length.filter(|most| length > *most) {
        return Some(format!("at most {most} characters"));
    }

    let pattern = schema.pattern.as_ref()?;
    if may_match(pattern)(text) {
        return None;
    }
    Some(match schema.examples[0].as_str() {
        Some(example) => format!("a value such as {}", sanitize(example)),
        None => format!("a string matching {pattern}"),
    })
}

fn expected_number(schema: &Keywords, number: f64) -> Option<String> {
    if let Some(least) = &schema.minimum
        && number < least.as_f64()?
    {
        return Some(format!("{least} or more"));
    }
    let most = schema.maximum.as_ref()?;
    (number > most.as_f64()?).then(|| format!("{most} or less"))
}

fn expected_list(schema: &Keywords, items: &[Value]) -> Option<String> {
    if let Some(least) = schema.min_items.filter(|least| (items.len() as u64) < *least) {
        return Some(format!("{least} or more items"));
    }

    let repeats = items.iter().enumerate().any(|(index, item)| items[..index].contains(item));
    (schema.unique_items && repeats).then(|| "a list without duplicates".to_owned())
}

fn is_of_type(name: &str, value: &Value) -> bool {
    match name {
        "object" => value.is_object(),
        "array" => value.is_array(),
        "string" => value.is_string(),
        "boolean" => value.is_boolean(),
        "integer" => value.as_f64().is_some_and(|number| number.fract() == 0.0),
        "number" => value.is_number(),
        "null" => value.is_null(),
        _ => true,
    }
}

/// The types that a schema allows, such as `a string or a number`.
fn describe_types(schema: &Keywords) -> Option<String> {
    let words = schema.types.as_ref()?.names().iter().map(|name| match name.as_str() {
        "object" => "a mapping",
        "array" => "a list",
        "string" => "a string",
        "boolean" => "true or false",
        "integer" => "a whole number",
        "number" => "a number",
        _ => "nothing",
    });
    Some(words.collect::<Vec<_>>().join(" or "))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_unreadable_part_leaves_the_rest_checked() {
        let schema = json!({
            "definitions": {"count": {"type": ["integer", "null"], "minimum": 1}},
            "properties": {
                "odd": {"type": {"oneOf": []}},
                "pair": {"items": [{"type": "string"}]},
                "replicas": {"$ref": "#/definitions/count"},
            },
        });
        let found = violations(&schema, &json!({"odd": 1, "pair": [1], "replicas": 0}));

        let what = Refused::Value("1 or more".to_owned());
        assert_eq!(found, [Violation { path: vec!["replicas".to_owned()], what }]);
    }
}
