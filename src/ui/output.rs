//! Writes to stdout and stderr. Results go to stdout, and all other messages to stderr.
//!
//! `printable` removes control characters from the texts, because most of them contain data from
//! the cluster. On a screen, texts are also wrapped and coloured. Use the `verbatim` functions for
//! scripts, files, logs and secrets.

use std::fmt::Display;
use std::io::Write;
use std::panic::Location;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::ValueEnum;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use super::document::{Document, Json};
use super::page::Page;
use super::screen::Stream;
use super::{layout, spinner};
use crate::error;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::text::printable::printable;
use crate::text::{Command, Style, Text, mqctl};

static QUIET: AtomicBool = AtomicBool::new(false);
static FORMAT: OnceLock<Format> = OnceLock::new();
static HAS_RESULT: AtomicBool = AtomicBool::new(false);
/// The first error of this run. Later ones come from cleaning up.
static FIRST_ERROR: OnceLock<ErrorDocument> = OnceLock::new();

/// The format of the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    Text,
    Json,
    Yaml,
}

/// Why a command failed, if it has no other result.
#[derive(Clone, Serialize, JsonSchema)]
#[serde(rename = "Error", rename_all = "camelCase")]
pub(crate) struct ErrorDocument {
    exit_code: u8,
    /// The name of the exit code, such as `Usage` or `TimedOut`.
    outcome: String,
    code: Option<ErrorCode>,
    message: String,
    hints: Vec<Text>,
}

impl Document for ErrorDocument {}

pub(crate) fn set_format(format: Format) {
    FORMAT.get_or_init(|| format);
}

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

/// Prints the result to stdout. It is not an error if the reader has closed the pipe, as in
/// `| head`.
pub(crate) fn print_result(page: impl Into<Page>) {
    try_print_result(page);
}

/// Prints the result to stdout. Returns false if the reader has closed the pipe.
pub(crate) fn try_print_result(page: impl Into<Page>) -> bool {
    write_line(Stream::Stdout, &Stream::Stdout.format(&page.into()))
}

/// Prints the result as JSON or YAML to stdout. Returns false if the reader has closed the pipe.
pub(crate) fn print_json(document: impl Into<Json>) -> bool {
    print_structured(&document.into())
}

/// Prints a JSON Schema, which has no envelope because editors read it.
pub(crate) fn print_schema(schema: &Value) {
    print_structured(schema);
}

fn print_structured(json: &(impl Serialize + Display)) -> bool {
    if FORMAT.get() == Some(&Format::Yaml) {
        let yaml = serde_yaml::to_string(json).unwrap_or_default();
        return print_verbatim(&format!("---\n{}", yaml.strip_suffix('\n').unwrap_or(&yaml)));
    }
    print_verbatim(&format!("{json:#}"))
}

/// Prints the error for scripts, if the command has ended without another result.
pub(crate) fn print_missing_result(exit_code: ExitCode) {
    if let Some(error) = FIRST_ERROR.get().cloned()
        && FORMAT.get().is_some_and(|format| *format != Format::Text)
        && !HAS_RESULT.load(Ordering::SeqCst)
    {
        // Cleaning up may have changed the exit code since then.
        print_json(ErrorDocument {
            exit_code: exit_code.code(),
            outcome: exit_code.to_string(),
            ..error
        });
    }
}

/// Prints a fixed text, such as an explanation, with its paragraphs fitted to the terminal.
pub(crate) fn print_prose(text: &str, stream: Stream) {
    write_line(stream, &layout::reflow(text, stream.width().unwrap_or(usize::MAX)));
}

/// Prints a status message to stderr, but not with `-q`.
pub(crate) fn print_status(page: impl Into<Page>) {
    if !QUIET.load(Ordering::SeqCst) {
        print_status_always(page);
    }
}

/// Prints a text that the user needs at a prompt to stderr, even with `-q`.
pub(crate) fn print_status_always(page: impl Into<Page>) {
    write_line(Stream::Stderr, &Stream::Stderr.format(&page.into()));
}

/// Prints `warning: …` to stderr, but not with `-q`.
pub(crate) fn print_warning(warning: impl Into<Text>) {
    let mut page = Page::new();
    page.warning(warning);
    print_status(page);
}

/// Prints `hint: …` to stderr, but not with `-q`.
pub(crate) fn print_hint(hint: impl Into<Text>) {
    let mut page = Page::new();
    page.hint(hint);
    print_status(page);
}

/// Names the next command below a result, if a person reads the result on a screen.
pub(crate) fn print_next_command(command: Command) {
    if Stream::Stdout.is_screen() {
        let mut page = Page::new();
        page.labeled(Style::Label, "next:", command);
        print_status(page);
    }
}

/// Prints to stdout without wrapping and colours. Returns false if the reader has closed the pipe.
pub(crate) fn print_verbatim(text: &str) -> bool {
    write_line(Stream::Stdout, &printable(text))
}

/// Prints to stderr without wrapping and colours, even with `-q`.
pub(crate) fn print_status_verbatim(text: &str) {
    write_line(Stream::Stderr, &printable(text));
}

/// Prints a line of `-v` or a workflow command to stderr without wrapping and colours, but not with
/// `-q`.
pub(crate) fn print_trace(text: &str) {
    if !QUIET.load(Ordering::SeqCst) {
        print_status_verbatim(text);
    }
}

/// Prints an error and returns the exit code of the process.
pub(crate) fn print_error(error: &anyhow::Error) -> ExitCode {
    let exit_code = error::kind_of(error).exit_code();
    FIRST_ERROR.get_or_init(|| ErrorDocument {
        exit_code: exit_code.code(),
        outcome: exit_code.to_string(),
        code: error::error_code_of(error),
        message: format!("{error:#}"),
        hints: error::failure_of(error).map(|failure| failure.hints.clone()).unwrap_or_default(),
    });
    print_status_always(error_page(error));
    exit_code
}

/// Prints a help page of clap, and returns the exit code.
pub(crate) fn print_help(error: &clap::Error) -> ExitCode {
    error.print().ok();
    if error.use_stderr() { ExitCode::Usage } else { ExitCode::Success }
}

/// Reports a panic as a bug, with its place in the source, and returns the exit code. The panic
/// message is left out, because it may contain a secret.
pub(crate) fn print_panic(location: Option<&Location<'_>>) -> ExitCode {
    write_panic(&mut anstream::stderr().lock(), location)
}

fn write_panic(stream: &mut impl Write, location: Option<&Location<'_>>) -> ExitCode {
    let place = match location {
        Some(location) => format!(" at {}:{}", location.file(), location.line()),
        None => String::new(),
    };
    let version = mqctl!["version"].offline();
    let hint =
        format!("run the same command again, and report the bug with the output of `{version}`");

    writeln!(stream, "error: a bug in mqctl{place}\nhint: {hint}").ok();
    ExitCode::InternalError
}

pub(crate) fn show_cursor() {
    write!(std::io::stderr(), "\x1b[?25h").ok();
}

/// The error with its causes, then the hints, then the command that explains it.
pub(crate) fn error_page(error: &anyhow::Error) -> Page {
    labeled_error(Style::Bad, "error:", error)
}

/// Prints an error after which the command continues, with its hints.
pub(crate) fn print_error_and_hints_as_warning(error: &anyhow::Error) {
    print_status(labeled_error(Style::Warning, "warning:", error));
}

fn labeled_error(style: Style, label: &str, error: &anyhow::Error) -> Page {
    let mut page = message_page(style, label, error);
    if let Some(failure) = error::failure_of(error) {
        for hint in &failure.hints {
            page.hint(hint);
        }
        if let Some(code) = failure.code {
            page.labeled(Style::Label, "see:", mqctl!["explain", code].offline());
        }
    }
    page
}

/// Prints an error after which the command continues. Unlike other warnings, it may have several
/// lines.
pub(crate) fn print_error_as_warning(error: &anyhow::Error) {
    print_status(message_page(Style::Warning, "warning:", error));
}

fn message_page(style: Style, label: &str, error: &anyhow::Error) -> Page {
    let message = printable(&format!("{error:#}")).into_owned();
    let mut lines = message.split('\n');

    let mut page = Page::new();
    page.labeled(style, label, lines.next().unwrap_or_default());
    page.lines(lines);
    page
}

fn write_line(stream: Stream, text: &str) -> bool {
    let _no_spinner = spinner::erase();
    HAS_RESULT.fetch_or(matches!(stream, Stream::Stdout), Ordering::SeqCst);
    match stream {
        Stream::Stdout => writeln!(std::io::stdout(), "{text}").is_ok(),
        Stream::Stderr => writeln!(std::io::stderr(), "{text}").is_ok(),
    }
}

/// Formats a number of bytes in a short form: `310Mi`, `6.1Gi`.
pub(crate) fn format_bytes(count: u64) -> String {
    const GI: u64 = 1 << 30;
    if count >= GI {
        let tenths = count.saturating_mul(10) / GI;
        return format!("{}.{}Gi", tenths / 10, tenths % 10);
    }
    if (1..1 << 20).contains(&count) {
        return format!("{}Ki", count.div_ceil(1024));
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

/// Formats a value on one line and shortens it to 32 characters. The JSON output contains the whole
/// value.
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
    use crate::error::{ErrorKind, Failure};

    #[test]
    fn prints_context_hints_and_page() {
        let failure = Failure::new(ErrorKind::TimedOut, "not ready")
            .hint("run it again")
            .code(ErrorCode::NotReady);
        let error = anyhow::Error::new(failure).context("install");
        assert_eq!(
            error_page(&error).to_string(),
            "error: install: not ready\nhint: run it again\nsee: mqctl explain NOT-READY"
        );
    }

    #[test]
    fn reports_a_panic_as_a_bug_with_exit_code_70() {
        let location = Location::caller();
        let mut report = Vec::new();
        assert_eq!(write_panic(&mut report, Some(location)).code(), 70);

        let report = String::from_utf8(report).unwrap();
        let first = format!("error: a bug in mqctl at {}:{}\n", location.file(), location.line());
        assert!(report.starts_with(&first) && report.ends_with("`mqctl version`\n"), "{report}");
    }

    #[test]
    fn formats_sizes_and_ages() {
        assert_eq!([format_bytes(310 << 20), format_bytes(6_600_000_000)], ["310Mi", "6.1Gi"]);
        assert_eq!(
            [format_age(42), format_age(185), format_age(7440), format_age(262_800)],
            ["42 s", "3m 5s", "2h 4m", "3d 1h"]
        );
    }
}
