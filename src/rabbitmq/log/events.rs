//! Joins multiline events in a broker's log, and finds out why a boot failed.

use std::sync::LazyLock;

use regex::Regex;

use super::Logs;
use crate::rabbitmq::log::stamp::Stamp;
use crate::rabbitmq::log::trusted::strip_colors;
use crate::system::pattern::pattern;

/// The maximum number of lines in an Erlang term. Anything longer is a state dump.
const MAX_TERM_LEN: usize = 200;
/// The maximum number of characters in a reason. The rest is usually a stack trace.
const MAX_REASON_LEN: usize = 1000;
/// The maximum number of reasons returned for one boot.
const MAX_REASONS: usize = 8;
/// How many of the reasons may be errors from other Erlang processes.
const MAX_OTHER_ERRORS: usize = 3;

/// The first thing that a booting broker logs. It can be anywhere in a line, because the console
/// interleaves the banner with the log.
pub(crate) static START: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"Logging: switching to|log handlers are now ACTIVE|Starting RabbitMQ [0-9]")
});

/// Lines that report a failed boot, most informative first.
static BOOT_FAILURES: LazyLock<[Regex; 4]> = LazyLock::new(|| {
    [
        pattern(r"(Error|Exception) during startup|^Error description:|^start-gate: refusing"),
        pattern(r"required feature flag not enabled|unsupported; aborting"),
        pattern(
            "Application rabbit\\w* exited with reason\
             |application_start_failure\
             |Runtime terminating during boot\
             |init terminating in do_boot",
        ),
        // The message store then waits forever for the crashed process (seen on 3.10.8).
        pattern(r"\{rabbit_queue_index,(parse_segment_entries|add_segment_relseq_entry),"),
    ]
});
/// A function in a stack trace, such as `rabbit:start_it/1, line 458` or `init:do_boot/3`.
pub(super) static STACK: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"^\s*\w+:\S+/[0-9]+-?(,? line [0-9]+)?$"));
/// Erlang's reports about a process that exited. They only repeat the reason and dump the process
/// state.
pub(super) static REPORT: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"^(crasher:|supervisor:|\*\* )"));

/// Raw file or message bytes in a crash report, which are just noise to a reader.
pub(super) static LONG_BINARY: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"<<([0-9]+,){32}[0-9,]*(>>)?"));

/// A log line, split into stamp and text.
struct Line<'a> {
    /// The stamp, which all lines in an event share. Empty for output from the Erlang VM or a
    /// shell.
    event: &'a str,
    process: &'a str,
    is_error: bool,
    text: &'a str,
}

impl<'a> Line<'a> {
    fn parse(line: &'a str) -> Self {
        let Some(Stamp { level, process }) = Stamp::find(line.as_bytes()) else {
            return Self { event: "", process: "", is_error: false, text: line };
        };

        let (event, text) = line.split_at(process.end);
        Self {
            event,
            process: &line[process],
            is_error: matches!(&line[level], "error" | "critical" | "alert" | "emergency"),
            text: text.strip_prefix(' ').unwrap_or(text),
        }
    }

    fn has_stamp(&self) -> bool {
        !self.event.is_empty()
    }
}

/// Returns why the last boot in this log failed, most informative reason first. Empty if the log
/// reports no failure.
pub(crate) fn reasons(log: &str) -> Vec<String> {
    let log = strip_colors(log);
    let lines: Vec<Line<'_>> = log.lines().map(Line::parse).collect();
    let last_start = lines.iter().rposition(|line| START.is_match(line.text)).unwrap_or(0);
    let lines = &lines[last_start..];

    let failure = after_boot_failed(lines).or_else(|| {
        BOOT_FAILURES.iter().find_map(|end| position(lines, |text| end.is_match(text)))
    });
    let Some(failure) = failure else { return Vec::new() };

    let mut reasons = vec![whole_term(lines, failure)];
    for reason in errors_before(lines, failure) {
        if !reasons.iter().any(|known| known.contains(&reason)) {
            reasons.push(reason);
        }
    }
    reasons.truncate(MAX_REASONS);
    reasons
}

/// Like [`reasons`], but falls back to the previous container's log.
pub(crate) fn latest_reasons(logs: &Logs) -> Vec<String> {
    let latest = reasons(&logs.current);
    if latest.is_empty() { reasons(&logs.previous) } else { latest }
}

/// Returns every event in the log, each as one line.
pub(crate) fn all(log: &str) -> Vec<String> {
    events(log, |_| true)
}

/// Returns the reason for a failed boot, falling back to the last error.
pub(crate) fn most_informative(log: &str) -> Option<String> {
    let error = || errors(log).into_iter().rfind(|error| !REPORT.is_match(error));
    reasons(log).into_iter().next().or_else(error)
}

/// Returns every error in the log, each as one line.
pub(crate) fn errors(log: &str) -> Vec<String> {
    events(log, |line| line.is_error)
}

pub(crate) fn without_stamp(log_line: &str) -> String {
    Line::parse(&strip_colors(log_line)).text.trim().to_owned()
}

/// Returns every event whose first line matches, each as one line. An unstamped line is its own
/// event, together with any Erlang term that starts on it.
fn events(log: &str, is_wanted: impl Fn(&Line<'_>) -> bool) -> Vec<String> {
    let log = strip_colors(log);
    let lines: Vec<Line<'_>> = log.lines().map(Line::parse).collect();

    let mut events = Vec::new();
    for (index, line) in lines.iter().enumerate().filter(|(_, line)| is_wanted(line)) {
        if !line.has_stamp() {
            events.push(whole_term(&lines, index));
        } else if begins_event(&lines, index) {
            events.push(whole_event(&lines, index));
        }
    }
    events.retain(|text| !text.is_empty());
    events
}

fn begins_event(lines: &[Line<'_>], index: usize) -> bool {
    index == 0 || lines[index - 1].event != lines[index].event
}

/// The index of the first line of text after `BOOT FAILED`, whether or not it's a known message.
fn after_boot_failed(lines: &[Line<'_>]) -> Option<usize> {
    let heading = position(lines, |text| text == "BOOT FAILED")?;
    let distance = lines[heading..]
        .iter()
        .position(|line| line.event == lines[heading].event && !is_decoration(line.text))?;
    Some(heading + distance)
}

/// Returns whether a line is the `BOOT FAILED` heading, its underline, or blank.
pub(super) fn is_decoration(text: &str) -> bool {
    text == "BOOT FAILED" || text.bytes().all(|byte| byte == b'=') || text.trim_ascii().is_empty()
}

/// Returns the index of the first matching line. RabbitMQ both logs and prints its last lines. The
/// logged one is preferred because it identifies the Erlang process.
fn position(lines: &[Line<'_>], matches: impl Fn(&str) -> bool) -> Option<usize> {
    let logged = lines.iter().position(|line| line.is_error && matches(line.text));
    logged.or_else(|| lines.iter().position(|line| matches(line.text)))
}

/// Returns the errors logged before the failure, newest first, because the failure itself may not
/// mention its cause. Errors from the Erlang process that failed come before the rest.
fn errors_before(lines: &[Line<'_>], failure: usize) -> Vec<String> {
    let Line { event, mut process, .. } = lines[failure];
    if process.is_empty()
        && let Some(last_error) = lines[..failure].iter().rfind(|line| line.is_error)
    {
        process = last_error.process;
    }

    let (own, others): (Vec<usize>, Vec<usize>) = (0..failure)
        .rev()
        .filter(|&index| begins_event(lines, index))
        .filter(|&index| lines[index].is_error && lines[index].event != event)
        .partition(|&index| lines[index].process == process);

    let own = own.into_iter().map(|index| whole_event(lines, index));
    let others = others
        .into_iter()
        .map(|index| whole_event(lines, index))
        .filter(|text| !REPORT.is_match(text))
        .take(MAX_OTHER_ERRORS);
    own.chain(others)
        .filter(|text| !text.is_empty() && !text.ends_with([':', '?']))
        .take(MAX_REASONS)
        .collect()
}

/// Returns all lines of an event as one line.
fn whole_event(lines: &[Line<'_>], start: usize) -> String {
    let text = lines[start..]
        .iter()
        .take_while(|line| line.event == lines[start].event)
        .map(|line| line.text)
        .filter(|text| !is_decoration(text))
        .take(MAX_TERM_LEN)
        .fold(String::new(), append);
    shortened(&text)
}

/// Joins a line with the continuation lines of its Erlang term. The Erlang VM may print other lines
/// in between.
fn whole_term(lines: &[Line<'_>], start: usize) -> String {
    let first = &lines[start];
    let below = &lines[start + 1..];
    let is_logged_whole = below.iter().any(|line| line.event == first.event);
    let continuations = below
        .iter()
        .filter(|line| line.event == first.event || (!is_logged_whole && !line.has_stamp()));

    let mut text = first.text.trim().to_owned();
    let mut term = Term::default();
    term.read(&text);
    for line in continuations.take(MAX_TERM_LEN) {
        let expects_more = text.ends_with(':');
        let is_stack = STACK.is_match(line.text);
        // RabbitMQ 3.7 prints the stack before the reason.
        if is_stack && expects_more {
            continue;
        }
        if is_stack || !(expects_more || term.is_open()) {
            break;
        }

        text = append(text, line.text);
        term.read(line.text);
    }
    shortened(&text)
}

/// Incremental parser state for an Erlang term. Each line is read only once, because a crash dump
/// has thousands of lines.
#[derive(Default)]
struct Term {
    depth: i32,
    is_quoted: bool,
    is_escaped: bool,
}

impl Term {
    fn read(&mut self, text: &str) {
        for character in text.chars() {
            match (self.is_quoted, character) {
                _ if self.is_escaped => self.is_escaped = false,
                (true, '\\') => self.is_escaped = true,
                (_, '"') => self.is_quoted = !self.is_quoted,
                (false, '{' | '[' | '(') => self.depth += 1,
                (false, '}' | ']' | ')') => self.depth -= 1,
                _ => {}
            }
        }
    }

    fn is_open(&self) -> bool {
        self.depth > 0 || self.is_quoted
    }
}

/// Appends a line of an Erlang term, spaced the way Erlang prints a term that fits on one line.
pub(super) fn append(mut text: String, line: &str) -> String {
    let line = line.trim();
    if !line.is_empty() && !text.is_empty() && !text.ends_with(['{', '[', '(', ',']) {
        text.push(' ');
    }
    text + line
}

fn shortened(text: &str) -> String {
    let text = LONG_BINARY.replace_all(text, "<<…>>").into_owned();
    match text.char_indices().nth(MAX_REASON_LEN) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DENIED: &str = "\
2026-03-02 08:00:01.100000+00:00 [error] <0.210.0> Deprecated features: `transient_nonexcl_queues`: can't deny deprecated feature because it is actively used
2026-03-02 08:00:01.200000+00:00 [error] <0.210.0> 
2026-03-02 08:00:01.200000+00:00 [error] <0.210.0> BOOT FAILED
2026-03-02 08:00:01.200000+00:00 [error] <0.210.0> ===========
2026-03-02 08:00:01.200000+00:00 [error] <0.210.0> Error during startup: {error,
2026-03-02 08:00:01.200000+00:00 [error] <0.210.0>                           {failed_to_deny_deprecated_features,
BOOT FAILED
2026-03-02 08:00:01.200000+00:00 [error] <0.210.0>                               [transient_nonexcl_queues]}}
2026-03-02 08:00:01.200000+00:00 [error] <0.210.0> ";

    #[test]
    fn joins_a_term_of_several_lines_and_names_the_error_before_it() {
        let reasons = reasons(DENIED);
        let end = "Error during startup: {error,{failed_to_deny_deprecated_features,\
                   [transient_nonexcl_queues]}}";
        assert_eq!(reasons[0], end);
        assert!(
            reasons[1].starts_with("Deprecated features: `transient_nonexcl_queues`: can't deny"),
            "{reasons:?}"
        );
        assert_eq!(reasons.len(), 2);
    }

    #[test]
    fn joins_a_term_without_stamps() {
        let printed = "BOOT FAILED\n===========\nError during startup: {error,\n    \
                       {khepri_mnesia_migration_ex,\n  all_mnesia_nodes_must_run,\n  \
                       #{all_nodes =>\n  ['rabbit@a',\n 'rabbit@b']}}}\n\n\
                       Crash dump is being written";
        let whole = "Error during startup: {error,{khepri_mnesia_migration_ex,\
                     all_mnesia_nodes_must_run,#{all_nodes => ['rabbit@a','rabbit@b']}}}";
        assert_eq!(reasons(printed), [whole]);
    }

    #[test]
    fn the_text_below_boot_failed_is_the_reason() {
        let cases = [
            (
                "ERROR: epmd error for host q-0.q: timeout (timed out)",
                "ERROR: epmd error for host q-0.q: timeout (timed out)",
            ),
            (
                "Timeout contacting cluster nodes: ['rabbit@q-1',\n  'rabbit@q-2'].\n\n\
                 BACKGROUND\n==========",
                "Timeout contacting cluster nodes: ['rabbit@q-1','rabbit@q-2'].",
            ),
            (
                "Error description:\n    init:do_boot/3\n    rabbit:start_it/1 line 480\n\
                 throw:{error,{could_not_write_file,\"/a\",\n   eacces}}\nLog file(s)",
                "Error description: throw:{error,{could_not_write_file,\"/a\",eacces}}",
            ),
        ];
        for (printed, reason) in cases {
            assert_eq!(reasons(&format!("BOOT FAILED\n===========\n\n{printed}\n")), [reason]);
        }
    }

    /// This took minutes when each line was read again for every line before it.
    #[test]
    fn reads_thousands_of_unfinished_terms_quickly() {
        assert_eq!(events(&"{a,[\n".repeat(20_000), |_| true).len(), 20_000);
    }

    #[test]
    fn a_start_that_continues_has_no_reasons() {
        assert!(
            reasons(
                "2026-03-02 08:00:01.1+00:00 [info] <0.1.0> Waiting for Mnesia tables for 30000 ms"
            )
            .is_empty()
        );
        let again = format!(
            "{DENIED}\n\
             2026-03-02 08:00:09.1+00:00 [info] <0.1.0> Starting RabbitMQ 4.3.6 on Erlang 27"
        );
        assert!(reasons(&again).is_empty(), "only an earlier boot failed");
    }
}
