//! Fails if the shape of a stored format changes and its number doesn't. Each number has a file in
//! `tests/formats/shapes` that never changes once it's on main.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

use super::backup::attachments::Attachments;
use super::backup::manifest::{self, Manifest};
use crate::live::journal::{self, Journal};

/// One line for each field that can be written, with its type.
fn shape<T: JsonSchema>(name: &str) -> String {
    let settings = SchemaSettings::default().for_serialize().with(|it| it.inline_subschemas = true);
    let mut lines = BTreeSet::new();
    describe(settings.into_generator().into_root_schema_for::<T>().as_value(), name, &mut lines);
    lines.into_iter().map(|line| line + "\n").collect()
}

fn describe(schema: &Value, path: &str, lines: &mut BTreeSet<String>) {
    let list = |key: &str| match &schema[key] {
        Value::Array(values) => values.clone(),
        Value::Null => Vec::new(),
        single => vec![single.clone()],
    };

    for value in ["type", "enum", "const"].into_iter().flat_map(list) {
        lines.insert(format!("{path} {}", value.as_str().unwrap_or("null")));
    }
    if *schema == json!(true) {
        lines.insert(format!("{path} any"));
    }

    for variant in ["anyOf", "oneOf", "allOf"].into_iter().flat_map(list) {
        describe(&variant, path, lines);
    }
    for element in ["items", "prefixItems", "additionalProperties"].into_iter().flat_map(list) {
        describe(&element, &format!("{path}[]"), lines);
    }
    for (key, field) in schema["properties"].as_object().into_iter().flatten() {
        lines.insert(format!("{path}.{key}"));
        describe(field, &format!("{path}.{key}"), lines);
    }
}

#[expect(clippy::disallowed_methods, reason = "reads the recorded shape")]
fn assert_recorded(format: &str, shape: &str) {
    let file = format!("{}/tests/formats/shapes/{format}.txt", env!("CARGO_MANIFEST_DIR"));
    let Ok(recorded) = fs_err::read_to_string(&file) else {
        fs_err::write(&file, shape).unwrap();
        panic!("{format} is new: commit {file}, and add fixtures as tests/formats/README.md says");
    };

    let changes =
        similar::TextDiff::from_lines(recorded.as_str(), shape).unified_diff().to_string();
    assert!(changes.is_empty(), "{format} changed, so it needs a new number:\n{changes}");
}

#[test]
fn the_journal_has_the_shape_of_its_number() {
    assert_recorded(&format!("journal-{}", journal::FORMAT), &shape::<Journal>("journal"));
}

#[test]
fn a_backup_has_the_shape_of_its_number() {
    let files = shape::<Manifest>("manifest") + &shape::<Attachments>("attachments");
    assert_recorded(&format!("backup-{}", manifest::FORMAT), &files);
}
