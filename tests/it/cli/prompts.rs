//! Terminal prompts: confirmation, typed names and Ctrl-C.

use std::thread::sleep;
use std::time::Duration;

use rexpect::process::Signal;
use rexpect::session::spawn_command;
use stand_in::Call;

use crate::fixtures::terminal::{PROMPT_TIMEOUT_MS, at_terminal, read_until_exit};
use crate::harness::objects;
use crate::harness::world::World;

fn changes(world: &World) -> usize {
    world.calls().iter().filter(|call: &&Call| !call.is_read() && !call.is_lease_call()).count()
}

/// Answers an install's confirmation prompt. Returns the output, the exit code and the number of
/// changes.
fn answered(answer: &str) -> (String, i32, usize) {
    let world = World::with_secrets();
    let mut session = at_terminal(&world, &["install", "prodmq"]);
    let before = session.exp_string("Continue?").unwrap();
    assert!(before.contains("Install the Helm release"), "{before}");
    session.send(answer).unwrap();
    session.flush().unwrap();
    let (words, code) = read_until_exit(session);
    let changes = changes(&world);
    (words, code, changes)
}

#[test]
fn answering_yes_installs() {
    for answer in ["y\n", "Yes\n"] {
        let (words, code, changes) = answered(answer);
        assert_eq!((code, changes), (0, 3), "{answer:?}: {words}");
        assert!(words.contains("prodmq is ready."), "{words}");
    }
}

#[test]
fn expose_shows_opened_ports_before_asking() {
    let world = World::installed();
    let mut session = at_terminal(&world, &["expose", "prodmq", "--ip", "192.168.1.39"]);
    let before = session.exp_string("Continue?").unwrap();
    assert!(
        before.contains("LoadBalancer 192.168.1.39, amqp")
            && before.contains("warning: `sourceRanges`"),
        "{before}"
    );
    session.send_line("n").unwrap();
    let (words, code) = read_until_exit(session);
    assert_eq!((code, changes(&world)), (1, 0), "{words}");
}

#[test]
fn answering_no_or_enter_changes_nothing() {
    for answer in ["n\n", "\n", "maybe\n"] {
        let (words, code, changes) = answered(answer);
        assert_eq!((code, changes), (1, 0), "{answer:?}: {words}");
        assert!(words.contains("error: nothing was changed"), "{words}");
    }
}

fn named(protected: bool, args: &[&str], name: &str) -> (String, i32, usize) {
    let world = World::installed();
    world.profile("prodmq", &format!("{}protected: {protected}\n", crate::harness::world::PROFILE));
    let mut session = at_terminal(&world, &[&["delete", "prodmq", "--purge"], args].concat());
    session.exp_string("Type the release name to continue").unwrap();
    session.send_line(name).unwrap();
    let (words, code) = read_until_exit(session);
    let changes = changes(&world);
    (words, code, changes)
}

#[test]
fn purge_accepts_the_correct_name() {
    let (words, code, changes) = named(false, &[], "prodmq");
    assert_eq!((code, changes), (0, 7), "{words}");
}

#[test]
fn purge_rejects_a_wrong_or_empty_name() {
    for name in ["prodmp", "", "y"] {
        let (words, code, changes) = named(false, &["--yes"], name);
        assert_eq!((code, changes), (1, 0), "{name:?}: {words}");
        assert!(
            words.contains("that does not match the release name; nothing was changed"),
            "{words}"
        );
    }
}

#[test]
fn protected_profile_asks_despite_yes() {
    let (words, code, changes) = named(true, &["--confirm", "prodmq"], "prodmq");
    assert_eq!((code, changes), (0, 7), "{words}");
}

#[test]
fn ctrl_c_at_a_prompt_changes_nothing_and_restores_the_cursor() {
    for (args, prompt) in [
        (&["install", "prodmq"][..], "Continue?"),
        (&["delete", "prodmq", "--purge"], "Type the release name"),
    ] {
        let world = if args[0] == "install" { World::with_secrets() } else { World::installed() };
        let mut session = at_terminal(&world, args);
        session.exp_string(prompt).unwrap();
        session.send_control('c').unwrap();
        let (words, code) = read_until_exit(session);
        assert_eq!((code, changes(&world)), (130, 0), "{words}");
        assert!(
            words.contains("\x1b[?25h") && words.contains("interrupted; nothing was changed"),
            "{words:?}"
        );
    }
}

#[test]
fn a_child_process_that_exits_does_not_cancel_a_prompt() {
    let world = World::with_secrets();
    let mut session = at_terminal(&world, &["install", "prodmq"]);
    session.exp_string("Continue?").unwrap();

    // The question appears a moment before mqctl starts to wait for the answer.
    for _ in 0..10 {
        session.process_mut().signal(Signal::SIGCHLD).unwrap();
        sleep(Duration::from_millis(20));
    }

    session.send_line("y").unwrap();
    let (words, code) = read_until_exit(session);
    assert_eq!((code, changes(&world)), (0, 3), "{words}");
}

#[test]
fn ctrl_c_while_waiting_reports_completed_steps() {
    let world = World::with_secrets();
    world.chart("statefulset.prodmq", &objects::stateful_set(2, "DIGEST"));
    world.chart("pod.prodmq-2", &objects::pod("prodmq-2", &objects::unscheduled()));
    let mut session = at_terminal(&world, &["install", "prodmq", "--yes"]);
    session.exp_string("Installed the Helm release").unwrap();
    session.exp_string("cannot be scheduled").unwrap();
    session.send_control('c').unwrap();
    let (words, code) = read_until_exit(session);
    assert_eq!((code, changes(&world)), (130, 2), "{words}");
    let status = world.run(&["status", "prodmq", "-o", "json"]).json();
    assert_eq!(status["unfinished"]["finish"], "mqctl install prodmq", "{words}");
    for said in [
        "interrupted while waiting for 3 brokers to start",
        "hint: run the same command again",
        "Steps not run: Test the login",
    ] {
        assert!(words.contains(said), "{said}: {words}");
    }
}

#[test]
fn ci_and_no_input_disable_prompts() {
    let world = World::with_secrets();
    let mut command = world.command(&["install", "prodmq"]);
    command.env("CI", "1");
    let ci = spawn_command(command, Some(PROMPT_TIMEOUT_MS)).unwrap();
    for session in [ci, at_terminal(&world, &["install", "prodmq", "--no-input"])] {
        let (words, code) = read_until_exit(session);
        assert_eq!(code, 64, "{words}");
        assert!(words.contains("mqctl is not running interactively"), "{words}");
    }
    assert_eq!(changes(&world), 0);
}

#[test]
fn reveals_secrets_at_a_terminal_without_force() {
    let world = World::installed();
    let session = at_terminal(&world, &["credentials", "show", "prodmq", "--reveal"]);
    let (words, code) = read_until_exit(session);
    assert_eq!(code, 0, "{words}");
    assert!(words.contains(objects::PASSWORD), "at a terminal --reveal needs no --force: {words}");
}
