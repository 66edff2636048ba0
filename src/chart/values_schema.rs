//! Compares values with a chart's values.schema.json, as Helm does before it renders. Pure.
//!
//! Only the keywords that charts use are compared; every other keyword accepts all values. Required keys are not
//! checked, because the chart's defaults contain them.

use serde_json::{Map, Value};

use crate::tools::pattern::may_match;
use crate::tools::yaml::sanitize;

/// A value that the schema refuses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Violation {
    pub(crate) path: Vec<String>,
    pub(crate) what: Refused,
}

/// What the schema refuses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Refused {
    /// A key that the schema does not allow. Contains the keys that it allows at this place.
    Key(Vec<String>),
    /// A value that the schema does not allow. Contains what it expects instead: a part of a sentence. It never
    /// contains the value, which may be a secret.
    Value(String),
}

/// Returns everything that the schema refuses in these values.
pub(crate) fn violations(schema: &Value, values: &Value) -> Vec<Violation> {
    let mut checker = Checker { root: schema, path: Vec::new(), found: Vec::new() };
    checker.check(schema, values);
    checker.found
}

struct Checker<'a> {
    root: &'a Value,
    path: Vec<String>,
    found: Vec<Violation>,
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
        if let Some(any) = schema["anyOf"].as_array()
            && !any.iter().any(|one| self.accepts(one, value))
        {
            let kinds: Vec<String> = any.iter().filter_map(|one| types(self.resolve(one))).collect();
            self.refuse(Refused::Value(kinds.join(" or ")));
        }
        schema["allOf"].as_array().into_iter().flatten().for_each(|one| self.check(one, value));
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
        let (known, others) = (schema["properties"].as_object(), &schema["additionalProperties"]);
        let patterns = schema["patternProperties"].as_object();
        // Helm deletes a key whose value is null before it compares the values.
        for (key, value) in map.iter().filter(|(_, value)| !value.is_null()) {
            let matches = |(pattern, _): &(&String, &Value)| may_match(pattern)(key);
            let pattern = patterns.into_iter().flatten().find(matches).map(|(_, schema)| schema);
            if let Some(schema) = known.and_then(|known| known.get(key)).or(pattern) {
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
        let mut checker = Checker { root: self.root, path: Vec::new(), found: Vec::new() };
        checker.check(schema, value);
        checker.found.is_empty()
    }

    /// Returns the schema that `$ref` points to. A reference to another file is not followed, so that it accepts every
    /// value.
    fn resolve(&self, schema: &'a Value) -> &'a Value {
        let reference = schema["$ref"].as_str();
        reference.map_or(schema, |text| {
            text.strip_prefix('#').and_then(|pointer| self.root.pointer(pointer)).unwrap_or(&Value::Null)
        })
    }

    fn refuse(&mut self, what: Refused) {
        self.found.push(Violation { path: self.path.clone(), what });
    }
}

/// Returns what the schema expects instead of this value. The text never contains the value.
fn expected(schema: &Value, value: &Value) -> Option<String> {
    if types(schema).is_some() && !is_of_type(&schema["type"], value) {
        return types(schema);
    }
    if let Some(choices) = schema["enum"].as_array().filter(|choices| !choices.contains(value)) {
        let words: Vec<String> =
            choices.iter().map(|one| one.as_str().map_or(one.to_string(), str::to_owned)).collect();
        return Some(words.join(" or "));
    }
    expected_text(schema, value).or_else(|| expected_number(schema, value)).or_else(|| expected_list(schema, value))
}

fn expected_text(schema: &Value, value: &Value) -> Option<String> {
    let text = value.as_str()?;
    let length = text.chars().count() as u64;
    match (&schema["pattern"], &schema["minLength"], &schema["maxLength"]) {
        (_, least, _) if least.as_u64().is_some_and(|least| length < least) => {
            Some("text that is not empty".to_owned())
        }
        (_, _, most) if most.as_u64().is_some_and(|most| length > most) => Some(format!("at most {most} characters")),
        (Value::String(pattern), ..) if !may_match(pattern)(text) => Some(match schema["examples"][0].as_str() {
            Some(example) => format!("a value such as {}", sanitize(example)),
            None => format!("text that matches {pattern}"),
        }),
        _ => None,
    }
}

fn expected_number(schema: &Value, value: &Value) -> Option<String> {
    let (number, limit) = (value.as_f64()?, |key: &str| schema[key].as_f64());
    if limit("minimum").is_some_and(|least| number < least) {
        return Some(format!("{} or more", schema["minimum"]));
    }
    limit("maximum").is_some_and(|most| number > most).then(|| format!("{} or less", schema["maximum"]))
}

fn expected_list(schema: &Value, value: &Value) -> Option<String> {
    let items = value.as_array()?;
    if schema["minItems"].as_u64().is_some_and(|least| (items.len() as u64) < least) {
        return Some(format!("{} items or more", schema["minItems"]));
    }
    let repeats = items.iter().enumerate().any(|(index, item)| items[..index].contains(item));
    (schema["uniqueItems"] == true && repeats).then(|| "each item once".to_owned())
}

fn is_of_type(types: &Value, value: &Value) -> bool {
    let is = |name: &Value| match name.as_str() {
        Some("object") => value.is_object(),
        Some("array") => value.is_array(),
        Some("string") => value.is_string(),
        Some("boolean") => value.is_boolean(),
        Some("integer") => value.as_f64().is_some_and(|number| number.fract() == 0.0),
        Some("number") => value.is_number(),
        Some("null") => value.is_null(),
        _ => true,
    };
    types.as_array().map_or_else(|| is(types), |types| types.iter().any(is))
}

/// Returns the types that a schema allows, as text for messages.
fn types(schema: &Value) -> Option<String> {
    let word = |name: &Value| match name.as_str() {
        Some("object") => "a mapping",
        Some("array") => "a list",
        Some("string") => "text",
        Some("boolean") => "true or false",
        Some("integer") => "a whole number",
        Some("number") => "a number",
        _ => "nothing",
    };
    match &schema["type"] {
        Value::Array(types) => Some(types.iter().map(word).collect::<Vec<_>>().join(" or ")),
        Value::String(_) => Some(word(&schema["type"]).to_owned()),
        _ => None,
    }
}
