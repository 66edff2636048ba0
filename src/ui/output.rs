//! Writes results to stdout and everything else to stderr.
//!
//! Most output contains data from the cluster, so `printable` strips control characters from it. In
//! a terminal, it's also wrapped and colored. Use the `verbatim` functions for scripts, files, logs
//! and secrets.

use std::fmt::Display;
use std::io::Write;
use std::panic::Location;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::ValueEnum;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use super::document::Json;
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
/// This run's first error. Any later ones come from cleanup.
static FIRST_ERROR: OnceLock<ErrorDocument> = OnceLock::new();

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    Text,
    Json,
    Yaml,
}

/// Why a command failed, if it produced no other result.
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

pub(crate) fn set_format(format: Format) {
    FORMAT.get_or_init(|| format);
}

/// Sets `-q`, which limits output to errors and results.
pub(crate) fn set_quiet(quiet: bool) {
    QUIET.store(quiet, Ordering::SeqCst);
}

/// Runs `work` as if `-q` were set, for work that would only repeat earlier messages.
pub(crate) fn quietly<T>(work: impl FnOnce() -> T) -> T {
    let before = QUIET.swap(true, Ordering::SeqCst);
    let result = work();
    set_quiet(before);
    result
}

/// Prints the result to stdout. A closed pipe, as with `| head`, isn't an error.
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

/// Prints the error as JSON or YAML, if the command exited without any other result.
pub(crate) fn print_missing_result(exit_code: ExitCode) {
    if let Some(error) = FIRST_ERROR.get().cloned()
        && FORMAT.get().is_some_and(|format| *format != Format::Text)
        && !HAS_RESULT.load(Ordering::SeqCst)
    {
        // Cleanup may have changed the exit code since the error was recorded.
        print_json(ErrorDocument {
            exit_code: exit_code.code(),
            outcome: exit_code.to_string(),
            ..error
        });
    }
}

/// Prints static text, such as an explanation, rewrapped to fit the terminal.
pub(crate) fn print_prose(text: &str, stream: Stream) {
    write_line(stream, &layout::reflow(text, stream.width().unwrap_or(usize::MAX)));
}

/// Prints a status message to stderr, unless `-q` is set.
pub(crate) fn print_status(page: impl Into<Page>) {
    if !QUIET.load(Ordering::SeqCst) {
        print_status_always(page);
    }
}

/// Prints to stderr even with `-q`, for anything the user needs in order to answer a prompt.
pub(crate) fn print_status_always(page: impl Into<Page>) {
    write_line(Stream::Stderr, &Stream::Stderr.format(&page.into()));
}

/// Prints `warning: …` to stderr, unless `-q` is set.
pub(crate) fn print_warning(warning: impl Into<Text>) {
    let mut page = Page::new();
    page.warning(warning);
    print_status(page);
}

/// Prints `hint: …` to stderr, unless `-q` is set.
pub(crate) fn print_hint(hint: impl Into<Text>) {
    let mut page = Page::new();
    page.hint(hint);
    print_status(page);
}

/// Suggests a follow-up command, but only if the result went to a terminal.
pub(crate) fn print_next_command(command: Command) {
    if Stream::Stdout.is_screen() {
        let mut page = Page::new();
        page.labeled(Style::Label, "Next:", command);
        print_status(page);
    }
}

/// Prints to stdout without wrapping or color. Returns false if the reader has closed the pipe.
pub(crate) fn print_verbatim(text: &str) -> bool {
    write_line(Stream::Stdout, &printable(text))
}

/// Prints data for another program. Only a terminal gets its unprintable characters replaced.
pub(crate) fn print_data(text: &str) -> anyhow::Result<()> {
    let text = text.strip_suffix('\n').unwrap_or(text);
    let is_written = if std::io::IsTerminal::is_terminal(&std::io::stdout()) {
        print_verbatim(text)
    } else {
        write_line(Stream::Stdout, text)
    };

    anyhow::ensure!(is_written, "could not write to stdout");
    Ok(())
}

/// Prints to stderr without wrapping or color, even with `-q`.
pub(crate) fn print_status_verbatim(text: &str) {
    write_line(Stream::Stderr, &printable(text));
}

/// Prints `-v` output or a workflow command to stderr without wrapping or color, unless `-q` is
/// set.
pub(crate) fn print_trace(text: &str) {
    if !QUIET.load(Ordering::SeqCst) {
        print_status_verbatim(text);
    }
}

/// Prints an error, and returns the code to exit with.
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

/// Prints clap's help or usage error, and returns the code to exit with.
pub(crate) fn print_help(error: &clap::Error) -> ExitCode {
    error.print().ok();
    if error.use_stderr() { ExitCode::Usage } else { ExitCode::Success }
}

/// Reports a panic as a bug, with its source location, and returns the code to exit with. The panic
/// message is omitted because it may contain a secret.
pub(crate) fn print_panic(location: Option<&Location<'_>>) -> ExitCode {
    write_panic(&mut anstream::stderr().lock(), location)
}

fn write_panic(stream: &mut impl Write, location: Option<&Location<'_>>) -> ExitCode {
    let place = match location {
        Some(location) => format!(" at {}:{}", location.file(), location.line()),
        None => String::new(),
    };
    let version = mqctl!["version"].offline();
    let hint = format!("try again, and please report the bug along with the output of `{version}`");

    writeln!(stream, "error: you've hit a bug in mqctl{place}\nhint: {hint}").ok();
    ExitCode::InternalError
}

pub(crate) fn show_cursor() {
    write!(std::io::stderr(), "\x1b[?25h").ok();
}

/// The error with its causes, then the hints, then the command that explains it.
pub(crate) fn error_page(error: &anyhow::Error) -> Page {
    labeled_error(Style::Bad, "error:", error)
}

/// Prints a non-fatal error along with its hints.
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

/// Prints a non-fatal error. Unlike other warnings, it may span several lines.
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
    HAS_RESULT.fetch_or(matches!(stream, Stream::Stdout), Ordering::SeqCst);
    spinner::suspend(|| match stream {
        Stream::Stdout => writeln!(std::io::stdout(), "{text}").is_ok(),
        Stream::Stderr => writeln!(std::io::stderr(), "{text}").is_ok(),
    })
}

/// Formats a size compactly: `310Mi`, `6.1Gi`.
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

/// Formats an age compactly: `42 s`, `3m 5s`, `2h 4m`, `3d 1h`.
pub(crate) fn format_age(seconds: u64) -> String {
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3600 => format!("{}m {}s", seconds / 60, seconds % 60),
        3600..86400 => format!("{}h {}m", seconds / 3600, seconds % 3600 / 60),
        _ => format!("{}d {}h", seconds / 86400, seconds % 86400 / 3600),
    }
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
        let first = format!(
            "error: you've hit a bug in mqctl at {}:{}\n",
            location.file(),
            location.line()
        );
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
