//! Generates the command reference from the help pages, as well as the output schema.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use crate::fixtures::commands::{command_paths, help_page};
use crate::harness::repository_files::files_with_extension;
use crate::harness::world::World;
use crate::program::REPOSITORY;

const UPDATE: &str = "MQCTL_UPDATE_DOCS=1 cargo test --test it documentation::commands";

fn block(page: &str) -> String {
    let lines: Vec<&str> = page.lines().map(str::trim_end).collect();
    format!("```text\n{}\n```\n", lines.join("\n"))
}

fn title(heading: &str) -> String {
    format!("# {heading}\n\n<!-- Generated from the help text. To update: {UPDATE} -->\n")
}

/// The page for one command and its subcommands.
fn command_page(name: &str, all: &[Vec<String>]) -> String {
    let mut parts = vec![title(&format!("mqctl {name}"))];
    for path in all.iter().filter(|path| path[0] == name) {
        if path.len() > 1 {
            parts.push(format!("## mqctl {}\n", path.join(" ")));
        }
        parts.push(block(&help_page(path, "--help")));
    }
    parts.join("\n")
}

#[test]
fn command_reference_is_up_to_date() {
    let mut all = command_paths(&mqctl::app::command(), &[]).split_off(1);
    all.sort();

    let mut links = Vec::new();
    for name in all.iter().filter(|path| path.len() == 1).map(|path| &path[0]) {
        assert_up_to_date(&format!("docs/reference/commands/{name}.md"), &command_page(name, &all));
        links.push(format!("[{name}](commands/{name}.md)"));
    }
    let files = files_with_extension("docs/reference/commands", "md");
    assert_eq!(files.len(), links.len(), "delete the pages of removed commands: {files:?}");

    let overview = [
        title("Commands"),
        block(&help_page(&[], "--help")),
        format!("Each command has its own page:\n{}\n", links.join(",\n")),
        "## Global flags\n".to_owned(),
        block(&World::new().run(&["help", "flags"]).assert_exit(0).stdout),
    ];
    assert_up_to_date("docs/reference/commands.md", &overview.join("\n"));
}

#[test]
fn output_schema_is_up_to_date() {
    const FILE: &str = "docs/reference/output.schema.json";

    let schema = mqctl::app::output_schema();
    let released = std::fs::read_to_string(Path::new(REPOSITORY).join(FILE)).unwrap();
    let removed = &promises(&serde_json::from_str(&released).unwrap()) - &promises(&schema);
    assert!(
        removed.is_empty() || std::env::var_os("MQCTL_BREAK_JSON").is_some(),
        "scripts may rely on {removed:?}; add an upgrade step to CHANGELOG.md, then run: MQCTL_BREAK_JSON=1 {UPDATE}"
    );
    assert_up_to_date(FILE, &format!("{schema:#}\n"));
}

/// Every field of every kind of result, with its types and its fixed values.
fn promises(schema: &Value) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    add_promises(schema, schema, "", &mut Vec::new(), &mut all);
    all
}

/// `within` has the definitions on the way here, since some refer to themselves.
fn add_promises<'a>(
    root: &'a Value,
    schema: &'a Value,
    path: &str,
    within: &mut Vec<&'a str>,
    all: &mut BTreeSet<String>,
) {
    let list = |key: &str| match &schema[key] {
        Value::Array(values) => values.iter().collect(),
        Value::Null => Vec::new(),
        single => vec![single],
    };
    let kind = schema["properties"]["kind"]["const"].as_str().filter(|_| path.is_empty());
    let path = kind.unwrap_or(path);

    if let Some(reference) = schema["$ref"].as_str().filter(|it| !within.contains(it)) {
        within.push(reference);
        add_promises(root, root.pointer(&reference[1..]).unwrap(), path, within, all);
        within.pop();
    }
    all.extend(
        ["type", "enum", "const"].into_iter().flat_map(list).map(|it| format!("{path}: {it}")),
    );
    for inner in
        ["anyOf", "oneOf", "allOf", "items", "additionalProperties"].into_iter().flat_map(list)
    {
        add_promises(root, inner, path, within, all);
    }
    for (key, field) in schema["properties"].as_object().into_iter().flatten() {
        all.insert(format!("{path}.{key}"));
        add_promises(root, field, &format!("{path}.{key}"), within, all);
    }
}

#[test]
fn notices_a_lost_field_and_another_kind() {
    let schema = mqctl::app::output_schema();
    for (old, new, lost) in [
        ("\"chartDigest\"", "\"digest\"", "Version.versions.chartDigest"),
        ("\"const\":\"Version\"", "\"const\":\"Versions\"", "Version.versions"),
    ] {
        let changed = serde_json::from_str(&schema.to_string().replace(old, new)).unwrap();
        assert!((&promises(&schema) - &promises(&changed)).contains(lost), "{lost}");
    }
}

fn assert_up_to_date(file: &str, generated: &str) {
    let file = Path::new(REPOSITORY).join(file);
    if std::env::var("MQCTL_UPDATE_DOCS").is_ok_and(|value| value == "1") {
        std::fs::write(&file, generated).unwrap();
    }
    let is_current = std::fs::read_to_string(&file).is_ok_and(|text| text == generated);
    assert!(is_current, "{} is stale; run: {UPDATE}", file.display());
}
