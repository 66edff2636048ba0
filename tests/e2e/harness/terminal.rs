//! Runs mqctl in a pseudo-terminal and answers its questions.

use rexpect::process::WaitStatus;
use rexpect::session::{PtySession, spawn_command};

use crate::harness::world::World;
use crate::program;

/// How long to wait for a prompt. This has to cover the slowest step.
const PATIENCE_MS: u64 = 420_000;

pub(crate) fn open_terminal(world: &World, args: &[&str]) -> PtySession {
    let mut command = world.command(program::mqctl());
    // mqctl wouldn't prompt if it saw that this test is running in CI.
    command.args(args).env_remove("CI");
    spawn_command(command, Some(PATIENCE_MS)).expect("a terminal")
}

/// Answers all questions, checks for success, and returns the output after the last answer.
#[track_caller]
pub(crate) fn at_terminal(world: &World, args: &[&str], answers: &[(&str, &str)]) -> String {
    at_terminal_until(0, world, args, answers)
}

/// Like [`at_terminal`], for a command that should end with this exit code.
#[track_caller]
pub(crate) fn at_terminal_until(
    code: i32,
    world: &World,
    args: &[&str],
    answers: &[(&str, &str)],
) -> String {
    let mut session = open_terminal(world, args);
    for (question, answer) in answers {
        let heard = session.exp_string(question);
        heard.unwrap_or_else(|e| panic!("mqctl {args:?} never asked `{question}`: {e}"));
        session.send(answer).and_then(|_| session.flush()).expect("a terminal takes keys");
    }
    let rest = session.exp_eof().expect("an end");
    let ended = session.process().wait().expect("an end");
    assert!(
        matches!(ended, WaitStatus::Exited(_, it) if it == code),
        "mqctl {args:?}: {ended:?}\n{rest}"
    );
    rest
}
