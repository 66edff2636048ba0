//! Interactive prompts, and the only module that uses dialoguer. A prompt fails if the user presses
//! Ctrl-C or closes the terminal.

use std::sync::atomic::{AtomicBool, Ordering};
use std::{fmt, io};

use anyhow::Result;
use dialoguer::theme::Theme;
use dialoguer::{Input, Password, Select};
use nix::sys::signal::{SigSet, Signal};

use super::output;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::text::printable::{one_line, printable};

/// Whether mqctl can prompt the user. Determined once, from the terminal, the flags and the `CI`
/// variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Interactivity {
    Interactive,
    NonInteractive,
}

/// Whether a prompt is waiting for input. The signal handler and the prompt both reset it, and
/// whichever gets there first reports the interruption.
static PROMPTING: AtomicBool = AtomicBool::new(false);

/// Asks a yes-or-no question. Anything other than `y` or `yes` means no.
pub(crate) fn confirm(question: &str) -> Result<bool> {
    let input = Input::<String>::with_theme(&Question).with_prompt(question).allow_empty(true);
    let answer = run_prompt(|| input.interact_text())?;
    Ok(is_yes(&answer))
}

/// Like [`confirm`], but for use while a plan is running. Ctrl-C counts as no, so that the plan can
/// stop cleanly.
pub(crate) fn confirm_midway(question: &str) -> bool {
    let input = Input::<String>::with_theme(&Question).with_prompt(question).allow_empty(true);
    let answer = undisturbed(|| input.interact_text()).inspect_err(|_| output::show_cursor());
    answer.is_ok_and(|answer| is_yes(&answer))
}

/// Answers are whole lines, as in other programs. If a single key were enough, the Enter after it
/// would answer the next question.
fn is_yes(answer: &str) -> bool {
    ["y", "yes"].contains(&answer.trim().to_lowercase().as_str())
}

/// Asks for a line of text that may be empty.
pub(crate) fn text(prompt: &str) -> Result<String> {
    run_prompt(|| Input::<String>::new().with_prompt(prompt).allow_empty(true).interact_text())
}

/// Asks for a password without echoing it. A new one has to be typed twice.
pub(crate) fn password(is_new: bool) -> Result<String> {
    let mut prompt = Password::new().with_prompt("Password");
    if is_new {
        prompt = prompt.with_confirmation("Repeat the password", "The passwords don't match.");
    }
    run_prompt(|| prompt.interact())
}

/// Asks for a line of text until `refusal` returns `None`. Enter accepts the default.
pub(crate) fn input(
    prompt: &str,
    default: &str,
    refusal: impl Fn(&str) -> Option<String>,
) -> Result<String> {
    let validate = |text: &String| refusal(text).map_or(Ok(()), Err);
    let mut input = Input::<String>::new()
        .with_prompt(printable(prompt))
        .allow_empty(true)
        .validate_with(validate);
    if !default.is_empty() {
        input = input.default(default.to_owned());
    }

    run_prompt(|| input.interact_text())
}

/// Asks the user to select an item and returns its index. Enter selects the first item.
pub(crate) fn select(prompt: &str, items: &[String]) -> Result<usize> {
    // Kube context and object names are untrusted, and may contain control characters.
    let items: Vec<_> = items.iter().map(|item| one_line(item)).collect();
    let menu = if prompt.ends_with('?') { Select::with_theme(&Question) } else { Select::new() };
    run_prompt(|| menu.with_prompt(printable(prompt)).items(&items).default(0).interact())
}

/// # Errors
/// The user pressed Ctrl-C or closed the terminal. Nothing has been changed at this point.
fn run_prompt<T>(ask: impl FnOnce() -> dialoguer::Result<T>) -> Result<T> {
    PROMPTING.store(true, Ordering::SeqCst);
    let answer = undisturbed(ask);
    let is_interrupted = !PROMPTING.swap(false, Ordering::SeqCst);

    // `restore_terminal` won the race, and will print the message and exit. Park this thread so the
    // message isn't printed twice.
    if is_interrupted {
        loop {
            std::thread::park();
        }
    }

    answer.map_err(|dialoguer::Error::IO(error)| canceled(&error).into())
}

/// Leaves SIGCHLD to the other threads while `ask` runs. dialoguer takes any signal that interrupts
/// its wait for Ctrl-C, so a child process that exits in the background would cancel the prompt.
fn undisturbed<T>(ask: impl FnOnce() -> T) -> T {
    let child_exits = SigSet::from(Signal::SIGCHLD);

    // Changing the mask only fails if the arguments are invalid.
    child_exits.thread_block().ok();
    let answer = ask();
    child_exits.thread_unblock().ok();
    answer
}

/// The error for an unanswered prompt. In raw mode, Ctrl-C arrives as a key press, and dialoguer
/// both returns an error and raises the signal.
fn canceled(error: &io::Error) -> Failure {
    output::show_cursor();
    output::print_status("");

    match error.kind() {
        io::ErrorKind::Interrupted => {
            Failure::before_changes(ErrorKind::Interrupted, "interrupted")
        }
        _ => Failure::before_changes(ErrorKind::Failed, "could not read the answer"),
    }
}

/// Restores the cursor and exits if the user pressed Ctrl-C at a prompt. Nothing has been changed
/// at this point.
#[expect(
    clippy::disallowed_methods,
    reason = "dialoguer keeps reading after the signal, so exiting is the only way out"
)]
pub(crate) fn restore_terminal() {
    if PROMPTING.swap(false, Ordering::SeqCst) {
        output::show_cursor();
        output::print_status("\ninterrupted; nothing was changed");
        std::process::exit(i32::from(ExitCode::Interrupted.code()));
    }
}

/// A prompt style without the trailing colon, for questions that end with `?` or `[y/N]`.
struct Question;

impl Theme for Question {
    fn format_prompt(&self, f: &mut dyn fmt::Write, prompt: &str) -> fmt::Result {
        f.write_str(prompt)
    }

    fn format_input_prompt(
        &self,
        f: &mut dyn fmt::Write,
        prompt: &str,
        _: Option<&str>,
    ) -> fmt::Result {
        write!(f, "{prompt} ")
    }

    fn format_input_prompt_selection(
        &self,
        f: &mut dyn fmt::Write,
        prompt: &str,
        answer: &str,
    ) -> fmt::Result {
        write!(f, "{prompt} {answer}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn continues_only_after_yes() {
        assert!(["y", "Y", "yes", " YES "].into_iter().all(is_yes));
        assert!(!["", "n", "no", "yess", "j", "yn", "ny", "prodmq"].into_iter().any(is_yes));
    }
}
