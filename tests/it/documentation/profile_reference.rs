//! Generates `docs/reference/profile.md` from the profile schema.

use std::path::Path;

use serde_json::Value;

use crate::harness::world::World;
use crate::program::REPOSITORY;
use crate::shown::Page;

const FILE: &str = "docs/reference/profile.md";
const TABLE: &str = "| field | type | default | example | description |\n|---|---|---|---|---|";
const INTRODUCTION: &str = "# Profile

<!-- Generated from `mqctl export schema`: MQCTL_UPDATE_DOCS=1 cargo test --test it reference -->

This page lists every profile field. To get started, see [Write a profile](../write-a-profile.md).
Write sizes as `8Gi`, `500Mi` or `1.5Ti`, and durations as `90s`, `10m` or `1h30m`.
A nested field marked as required is only needed when you set its parent.";

fn as_code(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => format!("`{}`", text.trim().replace('\n', "\\n")),
        other => format!("`{other}`"),
    }
}

fn type_name(field: &Value) -> String {
    if let Some(choices) = field["enum"].as_array() {
        return choices.iter().map(as_code).collect::<Vec<_>>().join(", ");
    }
    match field["type"].as_str().or(field["type"][0].as_str()) {
        _ if field["$ref"] == "#/$defs/source" => "[source](#sources)".into(),
        _ if field["maximum"].is_number() => {
            format!("{} to {}", field["minimum"], field["maximum"])
        }
        Some("object") => "mapping".into(),
        Some("array") => "list".into(),
        Some(other) => other.into(),
        None => as_code(&field["const"]),
    }
}

/// Returns a row for each field in a mapping, including nested fields.
fn rows(mapping: &Value, prefix: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for (key, field) in mapping["properties"].as_object().into_iter().flatten() {
        let is_required = mapping["required"]
            .as_array()
            .or(mapping["anyOf"][0]["required"].as_array())
            .is_some_and(|keys| keys.iter().any(|name| name == key));
        let default = if is_required { "required".into() } else { as_code(&field["default"]) };
        let (kind, example) = (type_name(field), as_code(&field["examples"][0]));
        let meaning = field["description"]
            .as_str()
            .unwrap_or_else(|| panic!("{prefix}{key} has no description"));
        assert!(!kind.is_empty(), "{prefix}{key} has no type");
        assert!(
            !example.is_empty() || field["properties"].is_object(),
            "{prefix}{key} has no example"
        );
        assert!(kind != "string" || field["pattern"].is_string(), "{prefix}{key} has no pattern");
        lines.push(format!("| `{prefix}{key}` | {kind} | {default} | {example} | {meaning} |"));
        lines.extend(rows(field, &format!("{prefix}{key}.")));
        lines.extend(rows(&field["items"], &format!("{prefix}{key}[].")));
    }
    lines
}

#[test]
fn page_matches_the_schema() {
    let run = World::new().run(&["export", "schema"]).assert_exit(0);
    assert!(run.calls.is_empty(), "{run}");
    let schema = run.json();
    assert_eq!(schema["$schema"], "https://json-schema.org/draft/2020-12/schema");
    let fields = rows(&schema, "").join("\n");
    let sources = rows(&schema["$defs"]["source"], "").join("\n");
    let page = format!(
        "{INTRODUCTION}\n\n{TABLE}\n{fields}\n\n## Sources\n\nA source must set exactly one of these keys.\n\n{TABLE}\n{sources}\n"
    );
    if std::env::var_os("MQCTL_UPDATE_DOCS").is_some() {
        std::fs::write(Path::new(REPOSITORY).join(FILE), &page).unwrap();
    }
    assert!(Page::read(FILE).0 == page, "{FILE} is stale: run this test with MQCTL_UPDATE_DOCS=1");
}
