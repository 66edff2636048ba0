//! Generates the reference of all commands from their help pages, and the schema of their results.

use std::path::Path;

use crate::cli::help::{page, pages};
use crate::harness::world::World;
use crate::program::REPOSITORY;

const UPDATE: &str = "MQCTL_UPDATE_DOCS=1 cargo test --test it documentation::commands";

fn block(page: &str) -> String {
    let lines: Vec<&str> = page.lines().map(str::trim_end).collect();
    format!("```text\n{}\n```\n", lines.join("\n"))
}

fn reference() -> String {
    let mut parts = vec![format!("# Commands\n\n<!-- Generated from the help by: {UPDATE} -->\n")];
    parts.push(block(&page(&[], "--help")));
    parts.push("## Global flags\n".to_owned());
    parts.push(block(&World::new().run(&["help", "flags"]).assert_exit(0).stdout));
    let mut commands = pages(&mqctl::app::command(), &[]).split_off(1);
    commands.sort();
    for path in commands {
        parts.push(format!("#{} mqctl {}\n", "#".repeat(path.len()), path.join(" ")));
        parts.push(block(&page(&path, "--help")));
    }
    parts.join("\n")
}

#[test]
fn command_reference_is_up_to_date() {
    assert_up_to_date("docs/reference/commands.md", &reference());
}

#[test]
fn output_schema_is_up_to_date() {
    let schema = mqctl::app::output_schema();
    assert_up_to_date("docs/reference/output.schema.json", &format!("{schema:#}\n"));
}

fn assert_up_to_date(file: &str, generated: &str) {
    let file = Path::new(REPOSITORY).join(file);
    if std::env::var("MQCTL_UPDATE_DOCS").is_ok_and(|value| value == "1") {
        std::fs::write(&file, generated).unwrap();
    }
    let is_current = std::fs::read_to_string(&file).is_ok_and(|text| text == generated);
    assert!(is_current, "{} is stale; run: {UPDATE}", file.display());
}
