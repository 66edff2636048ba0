//! Rules for every help page. `docs/reference/commands/` is generated from the pages, and pins
//! their text.

use clap::{Command, Parser as _};
use mqctl::app::Cli;
use mqctl::profile::draft::InitField;
use strum::VariantArray as _;

use crate::fixtures::commands::{command_paths, help_page};
use crate::harness::world::World;

/// Returns whether the command only has subcommands.
fn is_group(path: &[String]) -> bool {
    ["credentials", "definitions"].iter().any(|group| path == [*group])
}

#[test]
fn each_page_has_a_working_example() {
    for path in command_paths(&mqctl::app::command(), &[])
        .iter()
        .filter(|path| !path.is_empty() && !is_group(path))
    {
        let page = help_page(path, "--help");
        let examples: Vec<&str> =
            page.lines().skip_while(|line| !line.starts_with("Example")).skip(1).collect();
        let examples: Vec<&str> =
            examples.into_iter().map(str::trim).filter(|line| !line.is_empty()).collect();
        assert!(!examples.is_empty(), "no example on the page of {path:?}");
        for example in examples {
            assert!(example.len() + "  ".len() <= 80, "a small terminal would break: {example}");
            // Strip any trailing description, pipe or redirect.
            let command = ["     ", " | ", " > "]
                .iter()
                .fold(example, |line, end| line.split(end).next().unwrap());
            let words = shell_words::split(command).unwrap();
            let parsed = Cli::try_parse_from(words.iter().take_while(|word| !word.is_empty()));
            assert!(parsed.is_ok(), "{example}: {}", parsed.unwrap_err());
        }
    }
}

/// Each command or flag gets a single line in a list.
#[test]
fn first_lines_have_no_full_stop() {
    fn check(command: &Command) {
        let flags = command.get_arguments().filter_map(clap::Arg::get_help);
        for line in command.get_about().into_iter().chain(flags).map(ToString::to_string) {
            assert!(!line.ends_with('.'), "{}: {line}", command.get_name());
        }
        command.get_subcommands().for_each(check);
    }
    check(&mqctl::app::command());
}

/// The help is written by hand, so a new default must be changed there, too.
#[test]
fn init_help_shows_the_defaults_of_a_profile() {
    let page = help_page(&["init".to_owned()], "--help");
    for field in InitField::VARIANTS.iter().filter(|field| **field != InitField::Namespace) {
        let (Some(flag), Some(default)) = (field.flag(), field.default()) else { continue };
        assert!(page.contains(&format!("(default: {default})")), "{flag}: {default}");
    }
    assert!(page.contains(InitField::Namespace.default().unwrap()));
}

#[test]
fn help_fits_into_100_columns() {
    for path in command_paths(&mqctl::app::command(), &[]) {
        let page = help_page(&path, "--help");
        let wide: Vec<&str> = page.lines().filter(|line| line.chars().count() > 100).collect();
        assert!(wide.is_empty(), "{path:?}: {wide:?}");
    }
}

#[test]
fn overview_opens_with_the_main_commands() {
    let overview = help_page(&[], "--help");
    let rows = overview.split("\n\n").nth(1).unwrap().lines();
    let names: Vec<&str> = rows.filter_map(|row| row.split_whitespace().next()).collect();
    assert_eq!(
        names.join(" "),
        "init install plan upgrade delete expose status doctor recover force-boot"
    );
}

#[test]
fn prints_the_overview_without_a_command() {
    let world = World::new();
    let overview = help_page(&[], "--help");
    assert_eq!(world.run(&[]).assert_exit(64).stderr, overview);
    assert_eq!(world.run_with(("MQCTL_CONTEXT", "test"), &[]).assert_exit(64).stderr, overview);
    assert_eq!(world.run(&["help"]).assert_exit(0).stdout, overview);
}

#[test]
fn a_missing_command_is_a_failure_in_json() {
    let run = World::new().run(&["-o", "json", "queues"]).assert_exit(64);
    assert!(run.json().to_string().contains("a command is required"), "{run}");
}

#[test]
fn a_mistake_is_json_in_each_spelling_of_the_flag() {
    for flag in ["--output json", "--output=json", "-ojson", "-o=json", "-Ao json", "-qvojson"] {
        let line = format!("list --unknown -nfoo {flag}");
        let run = World::new().run(&line.split(' ').collect::<Vec<_>>()).assert_exit(64);
        assert!(run.json().to_string().contains("--unknown"), "{run}");
    }
}

#[test]
fn global_flags_have_their_own_page() {
    let world = World::new();
    let command = world.run(&["help", "credentials", "show"]).assert_exit(0).stdout;
    assert_eq!(command, world.run(&["credentials", "show", "--help"]).stdout);
    assert!(command.contains("mqctl help flags") && !command.contains("--kubeconfig"), "{command}");
    let topic = world.run(&["help", "flags"]).assert_exit(0).stdout;
    for flag in mqctl::app::command().get_arguments().filter(|flag| flag.is_global_set()) {
        let name = flag.get_long().unwrap();
        assert!(topic.contains(&format!("--{name}")), "{name}");
        // The page states this rule instead of listing the variables.
        assert_eq!(
            flag.get_env().unwrap(),
            format!("MQCTL_{}", name.to_uppercase().replace('-', "_")).as_str()
        );
    }
}

#[test]
fn profile_topic_shows_a_valid_profile() {
    let world = World::new();
    let topic = world.run(&["help", "profile"]).assert_exit(0).stdout;
    world.profile("prodmq", topic.split("\n\n").nth(1).unwrap());
    world.run(&["plan", "--offline", "prodmq"]).assert_exit(0);
}
