//! Runs the commands from every page in a terminal, against a fake helm and kubectl.

use std::os::unix::fs::symlink;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use regex::Regex;
use rexpect::process::WaitStatus;

use super::pages::all_pages;
use super::states::given;
use crate::fixtures::releases::reachable_release;
use crate::harness::world::World;
use crate::program::{self, REPOSITORY};
use crate::shown::{CONTEXT, HOME, Page, Stop};

/// Pages with these path prefixes have their own tests.
const TESTED_ELSEWHERE: [&str; 9] = [
    "docs/leave-bitnami.md",
    "docs/deleted-namespace.md",
    "docs/secrets-in-git.md",
    "docs/backup-restore.md",
    "docs/throughput.md",
    "docs/tour.md",
    "docs/from-a-makefile.md",
    "docs/from-a-runbook.md",
    "docs/reference/commands",
];

/// Returns a shell with mqctl on PATH, in which every plan is confirmed.
fn shell(world: &World, command: &str) -> Command {
    if !world.path("bin/mqctl").exists() {
        symlink(program::mqctl(), world.path("bin/mqctl")).unwrap();
    }
    let mut shell = world.shell(command, &[]);
    shell
        .env("PATH", format!("{}:/usr/bin:/bin", world.path("bin").display()))
        .env("MQCTL_YES", "true");
    shell
}

/// Checks the exit code of a command, and the output that the page shows.
pub fn run_example(world: &World, stop: &Stop) {
    let expected = stop
        .command
        .split_once("exit code ")
        .map_or("0", |(_, rest)| rest.split(' ').next().unwrap());
    let (seen, code) = stop.at_terminal(shell(world, &stop.command), Duration::from_secs(60));
    assert_eq!(code.to_string(), expected, "`{}`: {seen}", stop.command);
    let seen = seen.replace("test / rabbitmq", &format!("{CONTEXT} / rabbitmq"));
    let seen = seen.replace("--context test ", &format!("--context {CONTEXT} "));
    stop.assert_shown(&seen.replace(&*world.path("home").to_string_lossy(), HOME));
}

/// Presses Ctrl-C as soon as the command offers it.
fn run_until_interrupted(world: &World, stop: &Stop) {
    let shell = shell(world, &format!("exec {}", stop.command));
    let mut session = rexpect::session::spawn_command(shell, Some(60_000)).unwrap();
    session.exp_string("Ctrl-C").unwrap();
    session.send_control('c').unwrap();
    let rest = session.exp_eof().unwrap();
    assert!(matches!(session.process().wait().unwrap(), WaitStatus::Exited(_, 0 | 130)), "{rest}");
}

fn run_command(world: &World, stop: &Stop) {
    let program = stop.command.split(' ').next().unwrap();
    if program.starts_with("tests/") {
        // These scripts would start a cluster or rerun this test.
        let output =
            Command::new(Path::new(REPOSITORY).join(program)).arg("--help").output().unwrap();
        assert!(output.status.success(), "{output:?}");
    } else if program == "kubectl" {
        // The fake kubectl reads stdin until EOF, so it can't be given a terminal.
        world.transcribe(&[], &mut shell(world, &stop.command)).assert_exit(0);
    } else if stop.command.contains("until Ctrl-C") {
        run_until_interrupted(world, stop);
    } else {
        run_example(world, stop);
    }
}

/// Returns the commands in a fenced block. The block's first line is its language.
fn commands(block: &str) -> Vec<Stop> {
    let with_any_output =
        |line: &str| Stop { command: line.to_owned(), shown: vec!["...".to_owned()] };
    match block.split_once('\n').unwrap() {
        ("sh", text) => text.replace("\\\n", " ").lines().map(with_any_output).collect(),
        ("console", _) => Page(format!("\n```{block}")).stops(),
        (_, text) => {
            let is_command = |line: &str| line.starts_with("mqctl ") || line.starts_with("$ ");
            assert!(
                !text.lines().any(is_command),
                "commands belong in a sh or console block: {text}"
            );
            Vec::new()
        }
    }
}

/// Returns the commands that failed.
fn run_page(file: &str, text: &str) -> Vec<String> {
    let parts: Vec<&str> = text.split("\n```").collect();
    let mut world = reachable_release();
    let mut failed = Vec::new();
    for text_and_block in parts.chunks_exact(2) {
        if let Some((_, comment)) = text_and_block[0].split_once("<!-- given: ") {
            world = given(comment.split_once(" -->").unwrap().0);
        }
        // `tests/release` runs these blocks, with the files of a real release.
        if text_and_block[0].contains("<!-- tests/release: ") {
            continue;
        }
        for stop in commands(text_and_block[1]) {
            if catch_unwind(AssertUnwindSafe(|| run_command(&world, &stop))).is_err() {
                failed.push(format!("{file}: {}", stop.command));
            }
        }
    }
    failed
}

/// Returns the path and the text of each page.
fn pages() -> impl Iterator<Item = (String, String)> {
    let mut files = all_pages();
    files.retain(|file| !TESTED_ELSEWHERE.iter().any(|start| file.starts_with(start)));
    files.into_iter().map(|file| (file.clone(), Page::read(&file).0))
}

#[test]
fn documented_commands_work() {
    // Not every machine has jq, so the next test covers its filters.
    let jq = &Regex::new(r"\| jq .*").unwrap();
    let pages: Vec<_> = pages().collect();

    // One page after another would take longer than all other tests of this topic.
    let failed: Vec<String> = std::thread::scope(|scope| {
        let run =
            move |(file, text): &(String, String)| run_page(file, &jq.replace_all(text, "| cat"));
        let parts = pages.chunks(pages.len().div_ceil(3));
        let threads: Vec<_> = parts
            .map(|part| scope.spawn(move || part.iter().flat_map(run).collect::<Vec<_>>()))
            .collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    assert!(failed.is_empty(), "{failed:#?}");
}

#[test]
#[ignore = "needs jq; tests/run includes it"]
fn documented_jq_filters_work() {
    let with_jq = pages().filter(|(_, text)| text.contains("| jq "));
    let failed: Vec<String> = with_jq.flat_map(|(file, text)| run_page(&file, &text)).collect();
    assert!(failed.is_empty(), "{failed:#?}");
}
