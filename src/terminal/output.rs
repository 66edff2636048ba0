//! Writes to stdout and stderr. Results go to stdout, and all other messages to stderr.
//!
//! `printable` removes control characters from the texts, because most of them contain data from the cluster. On a screen,
//! texts are also wrapped and coloured. Use the `verbatim` functions for scripts, files, logs and secrets.

use std::io::Write as _;
use std::panic::PanicHookInfo;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;

use super::printable::{one_line, printable};
use super::screen::Stream;
use super::{command_name, layout, spinner};
use crate::error;
use crate::error::exit_code::ExitCode;

static QUIET: AtomicBool = AtomicBool::new(false);

/// Sets the `-q` flag, with which mqctl prints only errors and results.
pub(crate) fn set_quiet(quiet: bool) {
    QUIET.store(quiet, Ordering::SeqCst);
}

/// Runs `work` as with `-q`, because it would only repeat its messages.
pub(crate) fn quietly<T>(work: impl FnOnce() -> T) -> T {
    let before = QUIET.swap(true, Ordering::SeqCst);
    let result = work();
    set_quiet(before);
    result
}

/// Prints a line of the result to stdout. It is not an error if the reader has closed the pipe, as in `| head`.
pub(crate) fn print_result(text: &str) {
    try_print_result(text);
}

/// Prints a line of the result to stdout. Returns false if the reader has closed the pipe.
pub(crate) fn try_print_result(text: &str) -> bool {
    let is_json = text.starts_with('{');
    if is_json { print_verbatim(text) } else { write_line(Stream::Stdout, &Stream::Stdout.format(text)) }
}

/// Prints to stdout without wrapping and colours. Returns false if the reader has closed the pipe.
pub(crate) fn print_verbatim(text: &str) -> bool {
    write_line(Stream::Stdout, &printable(text))
}

/// Prints to stderr without wrapping and colours, even with `-q`.
pub(crate) fn print_status_verbatim(text: &str) {
    write_line(Stream::Stderr, &printable(text));
}

/// Prints a line of `-v` or a workflow command to stderr without wrapping and colours, but not with `-q`.
pub(crate) fn print_trace(text: &str) {
    if !QUIET.load(Ordering::SeqCst) {
        print_status_verbatim(text);
    }
}

/// Names the next command below a result, if a person reads the result on a screen.
pub(crate) fn print_next_command(command: &str) {
    if Stream::Stdout.is_screen() {
        print_status(&format!("next: {command}"));
    }
}

/// Prepares paragraphs with fixed line breaks for a screen that is narrower than they are.
pub(crate) fn reflow(text: &str, stream: Stream) -> String {
    stream.width().map_or_else(|| text.to_owned(), |width| layout::reflow(text, width))
}

fn write_line(stream: Stream, text: &str) -> bool {
    let _no_spinner = spinner::erase();
    match stream {
        Stream::Stdout => writeln!(std::io::stdout(), "{text}").is_ok(),
        Stream::Stderr => writeln!(std::io::stderr(), "{text}").is_ok(),
    }
}

/// Prints a status message to stderr, but not with `-q`.
pub(crate) fn print_status(text: &str) {
    if !QUIET.load(Ordering::SeqCst) {
        print_status_always(text);
    }
}

/// Prints a text that the user needs at a prompt to stderr, even with `-q`.
pub(crate) fn print_status_always(text: &str) {
    write_line(Stream::Stderr, &Stream::Stderr.format(text));
}

/// Formats JSON with line breaks and sorted keys, so that users can read it and compare the output of two runs.
pub(crate) fn to_json_text(value: &Value) -> String {
    serde_json::to_string_pretty(value).unwrap_or_default()
}

/// Prints an error and returns the exit code of the process.
pub(crate) fn print_error(error: &anyhow::Error) -> ExitCode {
    print_status_always(&render(error));
    error::outcome_of(error)
}

/// Formats an error for printing: the error with its causes on one line, then the hints, then the `mqctl explain`
/// command.
pub(crate) fn render(error: &anyhow::Error) -> String {
    let mut text = format!("error: {error:#}");
    for hint in error::failure_of(error).map_or(&[][..], |f| &f.hints) {
        text.push_str("\nhint: ");
        text.push_str(&one_line(&command_name::localize(hint)));
    }
    if let Some(code) = error::error_code_of(error) {
        text.push_str("\nsee: ");
        text.push_str(&command_name::localize(&format!("mqctl explain {code}")));
    }
    text
}

/// Prints a usage error or a help page of clap, and returns the exit code.
pub(crate) fn print_usage_error(error: &clap::Error) -> ExitCode {
    error.print().ok();
    if error.use_stderr() { ExitCode::Usage } else { ExitCode::Success }
}

/// Reports a panic as a bug, with its place in the source. The panic message is left out, because it may contain a
/// secret.
pub(crate) fn print_panic(info: &PanicHookInfo<'_>) {
    let place = info.location().map_or_else(String::new, |l| format!(" at {}:{}", l.file(), l.line()));
    let hint =
        command_name::localize("run the same command again, and report the bug with the output of `mqctl version`");
    writeln!(anstream::stderr().lock(), "error: a bug in mqctl{place}\nhint: {hint}").ok();
}

pub(crate) fn show_cursor() {
    write!(std::io::stderr(), "\x1b[?25h").ok();
}

/// Formats rows as left-aligned columns with three spaces between them and no trailing spaces. Each row is one line.
pub(crate) fn table(rows: &[Vec<String>]) -> Vec<String> {
    let rows: Vec<Vec<String>> = rows.iter().map(|row| row.iter().map(|cell| one_line(cell)).collect()).collect();
    let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
    let width = |c: usize| rows.iter().filter_map(|r| r.get(c)).map(|t| t.chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..columns).map(width).collect();
    let line = |row: &Vec<String>| {
        let cells: Vec<String> = row.iter().zip(&widths).map(|(text, &w)| format!("{text:<w$}")).collect();
        cells.join("   ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

/// Formats a number of bytes in a short form: `310Mi`, `6.1Gi`.
pub(crate) fn format_bytes(count: u64) -> String {
    const GI: u64 = 1 << 30;
    if count >= GI {
        let tenths = count * 10 / GI;
        return format!("{}.{}Gi", tenths / 10, tenths % 10);
    }
    format!("{}Mi", count >> 20)
}

/// Formats a number of seconds in a short form: `42 s`, `3m 5s`, `2h 4m`, `3d 1h`.
pub(crate) fn format_age(seconds: u64) -> String {
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3600 => format!("{}m {}s", seconds / 60, seconds % 60),
        3600..86400 => format!("{}h {}m", seconds / 3600, seconds % 3600 / 60),
        _ => format!("{}d {}h", seconds / 86400, seconds % 86400 / 3600),
    }
}

/// Formats a value on one line and shortens it to 32 characters. The JSON output contains the whole value.
pub(crate) fn truncate(value: &Value) -> String {
    const WIDEST: usize = 32;
    let text = match value {
        Value::Null => "-".to_owned(),
        Value::String(text) if !text.contains(['\n', '\r']) => text.clone(),
        other => other.to_string(),
    };
    if text.chars().count() <= WIDEST {
        return text;
    }
    text.chars().take(WIDEST - 1).chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Failure;
    use crate::error::code::ErrorCode;

    #[test]
    fn prints_context_hints_and_page() {
        let failure = Failure::new(ExitCode::TimedOut, "not ready").hint("run it again").code(ErrorCode::NotReady);
        let error = anyhow::Error::new(failure).context("install");
        assert_eq!(render(&error), "error: install: not ready\nhint: run it again\nsee: mqctl explain NOT-READY");
    }

    #[test]
    fn formats_sizes_and_ages() {
        assert_eq!([format_bytes(310 << 20), format_bytes(6_600_000_000)], ["310Mi", "6.1Gi"]);
        assert_eq!(
            [format_age(42), format_age(185), format_age(7440), format_age(262_800)],
            ["42 s", "3m 5s", "2h 4m", "3d 1h"]
        );
    }

    #[test]
    fn aligns_columns_without_trailing_spaces() {
        let rows = [vec!["node".into(), "state".into()], vec!["prodmq-0".into(), String::new()]];
        assert_eq!(table(&rows), ["node       state", "prodmq-0"]);
    }
}
