//! Reads values from one mapping in a profile. Each method reports an invalid value and returns
//! `None`, so that the caller can keep going and find the remaining errors.

use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value};

use super::guesses::line_for_guess;
use crate::chart::builtin_contents;
use crate::profile::errors::{Diagnostics, nearest};
use crate::system::parse_error::ParseError;
use crate::system::yaml::{self, Document};

/// How to describe the expected string when a value has the wrong type.
#[derive(Clone, Copy)]
pub(super) enum Expected<'a> {
    /// Any string. For a number or boolean, the message suggests quoting it.
    Text,
    /// A description such as "a size such as 8Gi".
    Form(&'a str),
}

/// The name of each nested mapping, and its keys.
type NestedKeys = [(&'static str, Vec<String>)];

/// A mapping in the file.
pub(super) struct Section<'a> {
    document: &'a Document,
    path: Vec<&'a str>,
    /// `None` if the mapping is missing, in which case all its keys are too.
    pub(super) map: Option<&'a Map<String, Value>>,
}

impl<'a> Section<'a> {
    /// The whole file. Reports keys that aren't `known`, and points out those that belong in a
    /// `nested` mapping.
    pub(super) fn top(
        document: &'a Document,
        known: &[String],
        nested: &NestedKeys,
        errors: &mut Diagnostics,
    ) -> Self {
        let top = Self { document, path: Vec::new(), map: document.value.as_object() };
        top.refuse_unknown_keys(known, nested, errors);
        top
    }

    /// The mapping at this key. Reports keys that `T` doesn't define.
    pub(super) fn section<T: JsonSchema>(
        &self,
        key: &'static str,
        errors: &mut Diagnostics,
    ) -> Self {
        self.section_with_keys(key, &keys_of::<T>(), errors)
    }

    pub(super) fn section_with_keys(
        &self,
        key: &'static str,
        known: &[impl AsRef<str>],
        errors: &mut Diagnostics,
    ) -> Self {
        let map = self.mapping(key, errors);
        let section = Self { document: self.document, path: self.path(key), map };
        section.refuse_unknown_keys(known, &[], errors);
        section
    }

    /// Calls `read` for each mapping in a list, and reports keys that `T` doesn't define. A list
    /// whose entries are all commented out is treated as empty.
    pub(super) fn each_entry<T: JsonSchema>(
        &self,
        key: &str,
        errors: &mut Diagnostics,
        read: &mut dyn FnMut(&Section<'_>, &mut Diagnostics),
    ) {
        let items = match self.get(key) {
            None | Some(Value::Null) => return,
            Some(Value::Array(items)) => items,
            Some(other) => {
                self.refuse_type(key, "a list", other, errors);
                return;
            }
        };

        let known = keys_of::<T>();
        for (index, item) in items.iter().enumerate() {
            let index = index.to_string();
            let path = [&self.path(key)[..], &[&index]].concat();
            if item.is_object() {
                let entry = Section { document: self.document, path, map: item.as_object() };
                entry.refuse_unknown_keys(&known, &[], errors);
                read(&entry, errors);
            } else {
                errors.at_value(&path, format!("expected a mapping with {}", known.join(", ")));
            }
        }
    }

    /// The full path to this key.
    pub(super) fn path<'k>(&self, key: &'k str) -> Vec<&'k str>
    where
        'a: 'k,
    {
        [&self.path[..], &[key]].concat()
    }

    pub(super) fn get(&self, key: &str) -> Option<&'a Value> {
        self.map?.get(key)
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.get(key).is_some()
    }

    /// A mapping with arbitrary keys. It's treated as missing if they are all commented out.
    pub(super) fn mapping(
        &self,
        key: &str,
        errors: &mut Diagnostics,
    ) -> Option<&'a Map<String, Value>> {
        let value = self.get(key)?;
        if !value.is_object() && !value.is_null() {
            self.refuse_type(key, "a mapping", value, errors);
        }
        value.as_object()
    }

    pub(super) fn integer(&self, key: &str, errors: &mut Diagnostics) -> Option<i64> {
        let value = self.get(key)?;
        if !value.is_i64() {
            self.refuse_type(key, "a whole number", value, errors);
        }
        value.as_i64()
    }

    pub(super) fn flag(&self, key: &str, errors: &mut Diagnostics) -> Option<bool> {
        let value = self.get(key)?;
        if !value.is_boolean() {
            self.refuse_type(key, "true or false", value, errors);
        }
        value.as_bool()
    }

    pub(super) fn text(
        &self,
        key: &str,
        expected: Expected<'_>,
        errors: &mut Diagnostics,
    ) -> Option<&'a str> {
        let value = self.get(key)?;
        match (value, expected) {
            (Value::String(text), _) => return Some(text),
            (_, Expected::Form(form)) => self.refuse_type(key, form, value, errors),
            (Value::Number(_) | Value::Bool(_), Expected::Text) => {
                let text =
                    format!("expected a string, found {}; quote it", self.describe(key, value));
                errors.at_value(&self.path(key), text);
            }
            (_, Expected::Text) => self.refuse_type(key, "a string", value, errors),
        }
        None
    }

    /// If `parse` fails, the error message quotes the value.
    pub(super) fn parsed<T>(
        &self,
        key: &str,
        expected: Expected<'_>,
        parse: fn(&str) -> Result<T, ParseError>,
        errors: &mut Diagnostics,
    ) -> Option<T> {
        let text = self.text(key, expected, errors)?;
        errors.parsed(&self.path(key), text, parse)
    }

    /// A required string. Unlike `parsed`, this doesn't quote an invalid one in the error.
    pub(super) fn required_text(
        &self,
        key: &str,
        expected: &str,
        is_valid: fn(&str) -> bool,
        errors: &mut Diagnostics,
    ) -> Option<String> {
        if !self.has(key) {
            errors.at_value(&self.path(key), format!("missing; expected {expected}"));
            return None;
        }

        let text = self.text(key, Expected::Form(expected), errors)?;
        if !is_valid(text) {
            errors.at_value(&self.path(key), format!("expected {expected}"));
            return None;
        }
        Some(text.to_owned())
    }

    /// A path, resolved against the profile's directory.
    pub(super) fn file(
        &self,
        key: &str,
        profile: &Path,
        errors: &mut Diagnostics,
    ) -> Option<PathBuf> {
        let path = self.text(key, Expected::Form("a path"), errors)?;
        if path.is_empty() || path.starts_with('~') || path.contains('\0') {
            let text = "expected a path, absolute or relative to the profile; `~` is not expanded";
            errors.at_value(&self.path(key), text);
            return None;
        }
        Some(profile.parent().unwrap_or(Path::new("")).join(path))
    }

    /// A list of strings. Numbers are returned as written, so that a later message can quote them.
    pub(super) fn words(&self, key: &str, errors: &mut Diagnostics) -> Option<Vec<&'a str>> {
        let value = self.get(key)?;
        let Some(items) = value.as_array() else {
            self.refuse_type(key, "a list", value, errors);
            return None;
        };

        let mut words = Vec::new();
        for (index, item) in items.iter().enumerate() {
            let index = index.to_string();
            let path = [&self.path(key)[..], &[&index]].concat();
            match item.as_str().or_else(|| self.document.plain(&path)) {
                Some(word) => words.push(word),
                None => errors.at_value(&path, "expected a string"),
            }
        }
        (words.len() == items.len()).then_some(words)
    }

    /// A string-to-string mapping, such as Kubernetes labels or annotations.
    pub(super) fn labels(
        &self,
        key: &'static str,
        errors: &mut Diagnostics,
    ) -> Vec<(&'a str, &'a str)> {
        let Some(map) = self.mapping(key, errors) else { return Vec::new() };

        let section = Self { document: self.document, path: self.path(key), map: Some(map) };
        let mut labels = Vec::new();
        for name in map.keys() {
            if let Some(text) = section.text(name, Expected::Text, errors) {
                labels.push((name.as_str(), text));
            }
        }
        labels
    }

    fn refuse_unknown_keys(
        &self,
        known: &[impl AsRef<str>],
        nested: &NestedKeys,
        errors: &mut Diagnostics,
    ) {
        let Some(map) = self.map else { return };

        let known: Vec<&str> = known.iter().map(AsRef::as_ref).collect();
        for key in map.keys() {
            if !known.contains(&key.as_str()) && key != "<<" {
                errors.at_key(&self.path(key), self.unknown_key_message(key, &known, nested));
            }
        }
    }

    fn unknown_key_message(&self, key: &str, known: &[&str], nested: &NestedKeys) -> String {
        let is_top = self.path.is_empty();

        if (is_top || self.path == ["resources"])
            && let Some(line) = line_for_guess(key)
        {
            return format!("unknown key; try `{line}`");
        }
        if let Some((section, _)) =
            nested.iter().find(|(_, keys)| keys.iter().any(|inner| inner == key))
        {
            return format!("unknown key; did you mean `{section}.{key}`?");
        }
        if let Some(similar) = nearest(key, known) {
            return format!("unknown key; did you mean `{similar}`?");
        }
        if is_top && builtin_contents().defaults.get(key).is_some() {
            return "unknown key; chart values go under `values:`".to_owned();
        }
        if known.len() < 5 {
            return format!("unknown key; valid keys: {}", known.join(", "));
        }
        "unknown key".to_owned()
    }

    fn refuse_type(&self, key: &str, expected: &str, value: &Value, errors: &mut Diagnostics) {
        let text = format!("expected {expected}, found {}", self.describe(key, value));
        errors.at_value(&self.path(key), text);
    }

    /// Describes a value for a message. Under `credentials` and `users` it gives only the type, in
    /// case the user put a secret there.
    fn describe(&self, key: &str, value: &Value) -> String {
        let kind = match value {
            Value::Null => return "nothing".to_owned(),
            Value::Array(_) => return "a list".to_owned(),
            Value::Object(_) => return "a mapping".to_owned(),
            Value::Bool(_) => "a boolean",
            Value::Number(_) => "a number",
            Value::String(_) => "a string",
        };

        let path = self.path(key);
        let may_be_secret = matches!(path[0], "credentials" | "users");
        match self.document.plain(&path).or(value.as_str()) {
            Some(written) if !may_be_secret => format!("`{}`", yaml::sanitize(written)),
            _ => kind.to_owned(),
        }
    }
}

/// The keys of `T` in declaration order, which is how messages list them.
pub(super) fn keys_of<T: JsonSchema>() -> Vec<String> {
    // `properties` is sorted by name, but `required` isn't, and a serialization schema requires
    // every field, even an `Option`.
    let generator = SchemaSettings::draft2020_12().for_serialize().into_generator();
    let mut schema = generator.into_root_schema_for::<T>();
    serde_json::from_value(schema.remove("required").unwrap_or_default()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::profile::exposure::Exposure;

    #[test]
    fn lists_keys_in_the_order_of_the_fields() {
        let keys = ["type", "ip", "ports", "sourceRanges", "annotations", "name"];
        assert_eq!(keys_of::<Exposure>(), keys);
    }
}
