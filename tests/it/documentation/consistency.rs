//! Commands, profiles and exit codes in the documentation and the examples match the program.

use std::path::{Path, PathBuf};

use clap::Parser as _;
use clap::error::ErrorKind;
use mqctl::app::Cli;
use mqctl::error::exit_code::ExitCode;
use mqctl::profile;

use crate::shown::Page;

const ROOT: &str = crate::program::REPOSITORY;

/// Returns the mqctl commands in a code block, joining continuation lines and dropping comments and
/// pipes.
fn commands(block: &str) -> Vec<String> {
    let joined = block.replace("\\\n", " ");
    let line = |line: &str| {
        let line = line.trim_start().trim_start_matches("$ ");
        let command = [" #", " | ", " > ", " && ", "; "]
            .iter()
            .fold(line, |l, end| l.split(end).next().unwrap());
        command.starts_with("mqctl ").then(|| command.to_owned())
    };
    joined.lines().filter_map(line).collect()
}

/// The end-to-end test runs the commands in code blocks. This test covers the ones in sentences and
/// tables.
#[test]
fn all_makefile_commands_are_tested() {
    let page = Page::makefile_guide();
    let run: Vec<String> = page.stops().into_iter().map(|stop| stop.command).collect();
    let named: Vec<&str> = page.0.split('`').filter(|text| text.starts_with("mqctl ")).collect();
    assert!(named.len() > 5, "{named:?}");
    for command in named {
        assert!(
            run.iter().any(|line| line.starts_with(command)),
            "`{command}` is not among {run:#?}"
        );
    }
}

#[test]
fn each_documented_make_target_exists() {
    let page = Page::makefile_guide();
    let makefile = page.blocks("make").next().unwrap();
    let targets: Vec<&str> =
        page.0.split('`').filter_map(|text| text.strip_prefix("make ")).collect();
    assert_eq!(targets.len(), 4, "{targets:?}");
    for target in targets {
        assert!(makefile.lines().any(|line| line == format!("{target}:")), "{target}");
    }
}

#[track_caller]
fn parses(command: &str) {
    let parsed = Cli::try_parse_from(shell_words::split(command).unwrap());
    let asks_for_a_page = |error: &clap::Error| {
        matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion)
    };
    assert!(
        parsed.as_ref().err().is_none_or(asks_for_a_page),
        "{command}: {}",
        parsed.unwrap_err()
    );
}

/// Returns the text of each YAML file in the examples.
fn examples() -> Vec<(PathBuf, String)> {
    let entries = std::fs::read_dir(Path::new(ROOT).join("examples")).unwrap();
    let files = entries.map(|entry| entry.unwrap().path());
    let yaml = files.filter(|file| file.extension().is_some_and(|ending| ending == "yaml"));
    yaml.map(|file| (file.clone(), std::fs::read_to_string(file).unwrap())).collect()
}

#[test]
fn all_example_profiles_load() {
    let is_profile = |text: &str| text.lines().any(|line| line.starts_with("format:"));
    let (profiles, pipelines): (Vec<_>, Vec<_>) =
        examples().into_iter().partition(|(_, text)| is_profile(text));
    assert!(!profiles.is_empty(), "no profile among the examples");
    for (file, _) in profiles {
        profile::load(&file).unwrap_or_else(|error| panic!("{error}"));
    }
    for (file, text) in pipelines {
        let commands = commands_of_pipeline(&text);
        assert!(!commands.is_empty(), "{} is no profile and runs nothing", file.display());
        commands.iter().for_each(|command| parses(command));
    }
}

/// Finds commands in `- run: mqctl …`, in `run: |` blocks and indented in comments.
fn commands_of_pipeline(text: &str) -> Vec<String> {
    let bare = |line: &str| {
        let line = line.trim_start_matches("#   ");
        line.trim_start().trim_start_matches("- ").trim_start_matches("run: ").to_owned()
    };
    let text = text.lines().map(bare).collect::<Vec<_>>().join("\n");
    commands(&text.replace(" $UPGRADE_FLAGS", " --enable-feature-flags"))
}

/// Parses a row such as `| 65 | bad profile … |`. The code may have backticks.
fn row(line: &str) -> Option<(u8, &str)> {
    let mut cells = line.strip_prefix('|')?.split('|').map(str::trim);
    let code = cells.next()?.trim_matches('`').parse().ok()?;
    Some((code, cells.next()?))
}

#[test]
fn exit_code_table_matches_the_program() {
    let page = Page::read("docs/reference/exit-codes-and-json.md");
    let told: Vec<(u8, &str)> = page.0.lines().filter_map(row).collect();
    let real: Vec<(u8, &str)> =
        ExitCode::ALL.iter().map(|outcome| (outcome.code(), outcome.meaning())).collect();
    assert_eq!(told, real);
}
