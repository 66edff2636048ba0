//! Generates the command reference from the help pages, as well as the output schema.

use std::path::Path;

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
