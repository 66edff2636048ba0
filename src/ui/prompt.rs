//! Asks the user questions; no other module uses dialoguer. A prompt fails if the user presses
//! Ctrl-C or closes the terminal.

use std::sync::atomic::{AtomicBool, Ordering};
use std::{fmt, io};

use anyhow::Result;
use dialoguer::theme::Theme;
use dialoguer::{Input, Select};

use super::output;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::text::printable::{one_line, printable};

/// Whether mqctl can ask the user questions. This is determined once, from the terminal, the flags
/// and the `CI` variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Interactivity {
    Interactive,
    NonInteractive,
}

/// Whether a prompt waits for its answer. The signal handler and the prompt both reset it, and the
/// first of them reports the interruption.
static PROMPTING: AtomicBool = AtomicBool::new(false);

/// Asks a yes-or-no question. Every answer except `y` and `yes` means no.
pub(crate) fn agrees(question: &str) -> Result<bool> {
    let input = Input::<String>::with_theme(&YesOrNo).with_prompt(question).allow_empty(true);
    let answer = run_prompt(|| input.interact_text())?;
    Ok(is_yes(&answer))
}

/// Like [`agrees`], while a plan runs. Ctrl-C then counts as no, because the plan has to end in
/// good order.
pub(crate) fn agrees_midway(question: &str) -> bool {
    let input = Input::<String>::with_theme(&YesOrNo).with_prompt(question).allow_empty(true);
    let answer = input.interact_text().inspect_err(|_| output::show_cursor());
    answer.is_ok_and(|answer| is_yes(&answer))
}

/// Returns whether the answer is yes. The answer is a whole line, as in other programs: if a single
/// key were enough, the Enter after it would answer the next question.
fn is_yes(answer: &str) -> bool {
    ["y", "yes"].contains(&answer.trim().to_lowercase().as_str())
}

/// Asks for a line of text that may be empty.
pub(crate) fn text(prompt: &str) -> Result<String> {
    run_prompt(|| Input::<String>::new().with_prompt(prompt).allow_empty(true).interact_text())
}

/// Asks for a line of text, and repeats the question as long as `refusal` returns an error. Enter
/// accepts the default.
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
    // The names of kube contexts and objects do not come from mqctl and may contain control
    // characters.
    let items: Vec<_> = items.iter().map(|item| one_line(item)).collect();
    run_prompt(|| Select::new().with_prompt(printable(prompt)).items(&items).default(0).interact())
}

/// Runs a prompt.
///
/// # Errors
/// The user pressed Ctrl-C, or the terminal was closed. mqctl has not changed anything.
fn run_prompt<T>(ask: impl FnOnce() -> dialoguer::Result<T>) -> Result<T> {
    PROMPTING.store(true, Ordering::SeqCst);
    let answer = ask();
    let is_interrupted = !PROMPTING.swap(false, Ordering::SeqCst);

    // `restore_terminal` was faster: it prints the message and ends the process. This thread waits
    // for that end, so that the message is not printed twice.
    if is_interrupted {
        loop {
            std::thread::park();
        }
    }

    answer.map_err(|dialoguer::Error::IO(error)| cancelled(&error).into())
}

/// Returns the error for a prompt without an answer. In raw mode, the terminal sends Ctrl-C as a
/// key. dialoguer then returns an error and also raises the signal.
fn cancelled(error: &io::Error) -> Failure {
    output::show_cursor();
    output::print_status("");

    match error.kind() {
        io::ErrorKind::Interrupted => {
            Failure::before_changes(ErrorKind::Interrupted, "interrupted")
        }
        _ => Failure::before_changes(ErrorKind::Failed, "the answer could not be read"),
    }
}

/// Ends the process if the user presses Ctrl-C at a prompt, and shows the cursor again. mqctl has
/// not changed anything at this point.
#[expect(
    clippy::disallowed_methods,
    reason = "dialoguer reads on after the signal; a prompt can be left in no other way"
)]
pub(crate) fn restore_terminal() {
    if PROMPTING.swap(false, Ordering::SeqCst) {
        output::show_cursor();
        output::print_status("\ninterrupted; nothing was changed");
        std::process::exit(i32::from(ExitCode::Interrupted.code()));
    }
}

/// The prompt style without a colon at the end, because the question already ends with the possible
/// answers.
struct YesOrNo;

impl Theme for YesOrNo {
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
