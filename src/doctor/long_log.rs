//! Reads long logs from the start of their containers, because the error that ended a start may be thousands of lines
//! before the end of the log.

use std::collections::{BTreeMap, VecDeque};
use std::ops::ControlFlow;
use std::sync::LazyLock;

use anyhow::Result;
use regex_lite::Regex;

use super::read_nodes::LOG_LINES;
use crate::cluster::Pod;
use crate::context::Context;
use crate::tools::kubectl;
use crate::tools::pattern::pattern;
use crate::tools::target::Target;

/// The maximum number of lines that are kept of one event, such as a crash report with the state of an Erlang process.
const LINES_OF_EVENT: usize = 60;
/// The maximum number of bytes that are kept of one line.
const BYTES_OF_LINE: usize = 8192;
/// The maximum number of relevant lines that are kept from the beginning of a log. As many are kept from the part
/// before its last lines.
const MAX_EARLIER_LINES: usize = 2000;

/// Lines that are not errors, but show how a run went. The rules and `LastRun` read them.
static STEP: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"log handlers are now ACTIVE|Starting RabbitMQ [0-9]|Server startup complete|rabbit on node '|SIGTERM received|Waiting for Mnesia tables|Connection attempt from|access denied: user|login refused: user",
    )
});
/// The stamp of a line, such as `2026-03-02 08:00:01.2+00:00 [info] <0.1.0> `. All lines of an event have the same
/// stamp.
static STAMP: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"^(\x1b\[[0-9;]*m)?[0-9]{4}-[0-9-]+ [0-9:.+]+ \[(?<level>[a-z]+)\] <[0-9.]+>"));

/// Replaces the logs of these pods with the relevant lines of the complete logs, if there are more lines than were
/// read.
///
/// # Errors
/// kubectl cannot be started.
pub(super) fn fetch_complete(
    context: &Context,
    target: &Target,
    pods: &[&Pod],
    masked: &dyn Fn(&str) -> String,
    logs: &mut [String; 2],
) -> Result<()> {
    for (which, log) in logs.iter_mut().enumerate() {
        let long: Vec<&Pod> = pods.iter().copied().filter(|pod| is_cut(log, &target.container, pod)).collect();
        if long.is_empty() {
            continue;
        }
        let prefixes = long.iter().map(|pod| prefix(pod, &target.container));
        let mut excerpts: BTreeMap<String, LogExcerpt> =
            prefixes.map(|prefix| (prefix, LogExcerpt::default())).collect();
        let call = if which == 1 {
            kubectl::previous_logs(target, None)
        } else {
            kubectl::logs_since(target, long.iter().map(|pod| pod.started.as_deref()).min().flatten())
        };
        let reply = context.tools.stream_within(&call, &|| context.interrupted(), &mut |line| {
            let end = line.find("] ").map_or(0, |end| end + 2);
            if let Some(excerpt) = excerpts.get_mut(&line[..end]) {
                excerpt.take(&line[end..], masked);
            }
            ControlFlow::Continue(())
        })?;
        if reply.success() {
            *log = replaced(log, &excerpts);
        }
    }
    Ok(())
}

fn prefix(pod: &Pod, container: &str) -> String {
    format!("[pod/{}/{container}] ", pod.name)
}

/// Returns whether the pod has as many lines as were requested, so that there may be more.
fn is_cut(log: &str, container: &str, pod: &Pod) -> bool {
    let prefix = prefix(pod, container);
    log.lines().filter(|line| line.starts_with(&prefix)).count() >= LOG_LINES as usize
}

fn replaced(log: &str, excerpts: &BTreeMap<String, LogExcerpt>) -> String {
    let others = log.lines().filter(|line| !excerpts.keys().any(|prefix| line.starts_with(prefix)));
    let mut text: String = others.flat_map(|line| [line, "\n"]).collect();
    for (prefix, excerpt) in excerpts {
        text.extend(excerpt.lines().flat_map(|line| [prefix, line, "\n"]));
    }
    text
}

/// The errors and steps of a complete log, and its last lines. Its size in memory is limited.
#[derive(Default)]
struct LogExcerpt {
    first: Vec<String>,
    later: VecDeque<String>,
    /// The last lines, and whether each is relevant.
    last: VecDeque<(String, bool)>,
    event: String,
    lines_of_event: usize,
}

impl LogExcerpt {
    fn take(&mut self, line: &str, masked: &dyn Fn(&str) -> String) {
        let is_relevant = self.is_relevant(line);
        self.last.push_back((shortened(line, masked), is_relevant));
        if self.last.len() <= LOG_LINES as usize {
            return;
        }
        let Some((line, true)) = self.last.pop_front() else { return };
        if self.first.len() < MAX_EARLIER_LINES {
            self.first.push(line);
            return;
        }
        self.later.push_back(line);
        if self.later.len() > MAX_EARLIER_LINES {
            self.later.pop_front();
        }
    }

    /// Returns whether a line is relevant. Output of the Erlang VM and of shells has no stamp. It is relevant, because
    /// it may contain the only reason for a failure.
    fn is_relevant(&mut self, line: &str) -> bool {
        let stamp = STAMP.captures(line);
        let event = stamp.as_ref().map_or("", |stamp| &stamp[0]);
        if event != self.event || line.trim().is_empty() {
            event.clone_into(&mut self.event);
            self.lines_of_event = 0;
        }
        self.lines_of_event += 1;
        let quiet = stamp.is_some_and(|stamp| matches!(&stamp["level"], "debug" | "info" | "notice" | "warning"));
        (!quiet && self.lines_of_event <= LINES_OF_EVENT) || STEP.is_match(line)
    }

    fn lines(&self) -> impl Iterator<Item = &str> {
        let last = self.last.iter().map(|(line, _)| line);
        self.first.iter().chain(&self.later).chain(last).map(String::as_str)
    }
}

/// Cuts off a long line. Secrets are masked first, because half a secret would not be recognized.
fn shortened(line: &str, masked: &dyn Fn(&str) -> String) -> String {
    if line.len() <= BYTES_OF_LINE {
        return line.to_owned();
    }
    let mut line = masked(line);
    let end = (0..=BYTES_OF_LINE).rev().find(|end| line.is_char_boundary(*end));
    line.truncate(end.unwrap_or_default());
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    fn excerpt(lines: impl Iterator<Item = String>) -> LogExcerpt {
        let mut excerpt = LogExcerpt::default();
        lines.for_each(|line| excerpt.take(&line, &|line| line.to_owned()));
        excerpt
    }

    #[test]
    fn keeps_an_error_far_before_the_end() {
        let error = "2026-03-02 08:00:01.2+00:00 [error] <0.1.0> Error during startup: {error,not_json}".to_owned();
        let state = (0..50_000).map(|n| format!("2026-03-02 08:00:02.3+00:00 [error] <0.2.0>     state: {n}"));
        let info = (0..50_000).map(|n| format!("2026-03-02 08:00:{:02}.4+00:00 [info] <0.3.0> {n}", n % 60));
        let excerpt = excerpt(std::iter::once(error.clone()).chain(state).chain(info));
        assert_eq!(excerpt.lines().next(), Some(error.as_str()));
        assert_eq!(excerpt.lines().count(), 1 + LINES_OF_EVENT + LOG_LINES as usize);
    }

    #[test]
    fn limits_the_memory() {
        let errors = (0..100_000).map(|n| format!("2026-03-02 08:00:02.{n}+00:00 [error] <0.2.0> {n}"));
        assert_eq!(excerpt(errors).lines().count(), 2 * MAX_EARLIER_LINES + LOG_LINES as usize);
        let long = excerpt(std::iter::once("é".repeat(BYTES_OF_LINE)));
        assert!(long.lines().all(|line| line.len() <= BYTES_OF_LINE));
    }
}
