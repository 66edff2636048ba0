//! Reads long logs from the beginning, because the error that aborted a boot may be thousands of
//! lines from the end. Logs can run to hundreds of megabytes, so we avoid running a regex on every
//! line.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read};

use memchr::memmem::Finder;

use crate::rabbitmq::log::stamp::{self, Stamp};
use crate::rabbitmq::log::trusted::LOG_LINES;

/// The most lines to keep per event, such as a crash report that dumps an Erlang process's state.
const MAX_EVENT_LINES: usize = 60;
/// The most bytes to keep per line.
const MAX_LINE_BYTES: usize = 8192;
/// How many relevant lines to keep from the start of a log, and again from just before its tail.
const MAX_EARLIER_LINES: usize = 2000;
/// How many bytes to read and search at a time. This matches a pipe's capacity.
const BLOCK: usize = 64 << 10;

/// Fragments of non-error lines that show how a run went. The rules and `LastRun` depend on them.
const STEPS: &str = include_str!("log_steps.txt");

/// Returns a log's relevant lines and its tail.
pub(super) fn of(output: &mut dyn Read, mask_secrets: &dyn Fn(&str) -> String) -> String {
    let steps: Vec<Finder<'_>> = STEPS.lines().map(Finder::new).collect();
    let mut excerpt = LogExcerpt::default();

    each_block(output, &mut |block| {
        // Searching the whole block once is much faster than searching line by line.
        let mut step_offsets: Vec<usize> =
            steps.iter().flat_map(|step| step.find_iter(block)).collect();
        step_offsets.sort_unstable();
        let mut step_offsets = step_offsets.into_iter().peekable();

        let mut start = 0;
        for end in memchr::memchr_iter(b'\n', block) {
            let line = &block[start..end];
            start = end + 1;

            let mut is_step = false;
            while step_offsets.next_if(|offset| *offset < end).is_some() {
                is_step = true;
            }
            excerpt.push(line, is_step, mask_secrets);
        }
    });

    excerpt.lines()
}

/// Passes the output to `process` in blocks of complete, newline-terminated lines.
fn each_block(output: &mut dyn Read, process: &mut dyn FnMut(&[u8])) {
    let mut buffer = Vec::new();
    let mut filled = 0;
    loop {
        buffer.resize(buffer.len().max(filled + BLOCK), 0);
        let length = match output.read(&mut buffer[filled..filled + BLOCK]) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Ok(0) | Err(_) => break,
            Ok(length) => length,
        };
        let start = filled;
        filled += length;

        // A trailing partial line stays in the buffer.
        if let Some(last_break) = memchr::memrchr(b'\n', &buffer[start..filled]) {
            let complete = start + last_break + 1;
            process(&buffer[..complete]);
            buffer.copy_within(complete..filled, 0);
            filled -= complete;
        }
    }

    if filled > 0 {
        buffer[filled] = b'\n';
        process(&buffer[..=filled]);
    }
}

#[derive(Default)]
struct KeptLine {
    text: Vec<u8>,
    is_relevant: bool,
    /// Whether this continues an earlier non-blank line of the same event. Without that line, it
    /// could be mistaken for a message from the broker itself.
    is_continuation: bool,
}

/// A full log's errors, steps and tail, kept in bounded memory.
#[derive(Default)]
struct LogExcerpt {
    /// The first relevant lines.
    first: Vec<KeptLine>,
    /// The newest relevant lines between `first` and `last`.
    later: VecDeque<KeptLine>,
    /// The tail, as a ring buffer that starts at `oldest`.
    last: Vec<KeptLine>,
    oldest: usize,
    /// The stamp of the current error.
    event: Vec<u8>,
    event_lines: usize,
    /// The stamp of the last non-blank line that had one.
    last_stamp: Vec<u8>,
}

impl LogExcerpt {
    fn push(&mut self, line: &[u8], is_step: bool, mask_secrets: &dyn Fn(&str) -> String) {
        // The first event may be incomplete, so the caller drops it. That must not hit another one.
        let is_relevant = self.is_failure(line) || is_step || self.last.is_empty();
        let stamp = stamp_of_text(line);
        let is_continuation = stamp == Some(self.last_stamp.as_slice());
        if let Some(stamp) = stamp {
            stamp.clone_into(&mut self.last_stamp);
        }

        let slot = self.free_slot();
        slot.is_relevant = is_relevant;
        slot.is_continuation = is_continuation;
        slot.text.clear();
        if line.len() <= MAX_LINE_BYTES {
            slot.text.extend_from_slice(line);
        } else {
            // Mask before truncating, because half a secret wouldn't be recognized.
            let line = mask_secrets(&String::from_utf8_lossy(line));
            let end = (0..=MAX_LINE_BYTES).rev().find(|end| line.is_char_boundary(*end));
            slot.text.extend_from_slice(&line.as_bytes()[..end.unwrap_or_default()]);
        }
    }

    /// Returns the slot for the next line, reusing the oldest line's allocation unless that line is
    /// relevant.
    fn free_slot(&mut self) -> &mut KeptLine {
        if self.last.len() < LOG_LINES as usize {
            self.last.push(KeptLine::default());
            let newest = self.last.len() - 1;
            return &mut self.last[newest];
        }

        let slot = &mut self.last[self.oldest];
        self.oldest = (self.oldest + 1) % LOG_LINES as usize;
        if slot.is_relevant && self.first.len() < MAX_EARLIER_LINES {
            self.first.push(std::mem::take(slot));
        } else if slot.is_relevant {
            let unused =
                if self.later.len() < MAX_EARLIER_LINES { None } else { self.later.pop_front() };
            self.later.push_back(std::mem::replace(slot, unused.unwrap_or_default()));
        }
        slot
    }

    /// Returns whether this is one of the first lines of an error. Unstamped output from the Erlang
    /// VM or a shell counts as an error, because it may be the only explanation for a failure.
    fn is_failure(&mut self, line: &[u8]) -> bool {
        if stamp::is_below_error(line) {
            self.event_lines = 0;
            return false;
        }

        let event = &line[..Stamp::find(line).map_or(0, |stamp| stamp.process.end)];
        if event != self.event || line.trim_ascii().is_empty() {
            event.clone_into(&mut self.event);
            self.event_lines = 0;
        }
        self.event_lines += 1;
        self.event_lines <= MAX_EVENT_LINES
    }

    /// The kept lines in order, each with a newline.
    fn lines(&self) -> String {
        let (newer, older) = self.last.split_at(self.oldest);
        let mut parts: Vec<&[u8]> = Vec::new();
        let mut last_stamp = None;
        for line in self.first.iter().chain(&self.later).chain(older).chain(newer) {
            let stamp = stamp_of_text(&line.text);
            if line.is_continuation && stamp != last_stamp {
                continue;
            }
            last_stamp = stamp.or(last_stamp);
            parts.extend([line.text.as_slice(), b"\n"]);
        }

        String::from_utf8(parts.concat())
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned())
    }
}

/// Returns the line's stamp without color codes, provided that text follows it.
fn stamp_of_text(line: &[u8]) -> Option<&[u8]> {
    let (stamp, text) = line.split_at(Stamp::find(line)?.process.end);
    let after_color = if stamp.starts_with(b"\x1b") { memchr::memchr(b'm', stamp)? + 1 } else { 0 };
    let is_blank = matches!(text.trim_ascii(), b"" | b"\x1b[0m");
    (!is_blank).then(|| &stamp[after_color..])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the excerpt of a log with no trailing newline.
    fn excerpt(lines: impl Iterator<Item = String>) -> Vec<String> {
        let log = lines.collect::<Vec<_>>().join("\n");
        of(&mut log.as_bytes(), &str::to_owned).lines().map(str::to_owned).collect()
    }

    fn info(number: usize) -> String {
        format!("2026-03-02 08:00:{:02}.4+00:00 [info] <0.3.0> {number}", number % 60)
    }

    #[test]
    fn keeps_an_error_far_before_the_end() {
        let error =
            "2026-03-02 08:00:01.2+00:00 [error] <0.1.0> Error during startup: {error,not_json}"
                .to_owned();
        let state = (0..50_000)
            .map(|n| format!("2026-03-02 08:00:02.3+00:00 [error] <0.2.0>     state: {n}"));
        let excerpt =
            excerpt(std::iter::once(error.clone()).chain(state).chain((0..50_001).map(info)));
        assert_eq!(excerpt[0], error);
        assert_eq!(excerpt[1 + MAX_EVENT_LINES..], (49_601..50_001).map(info).collect::<Vec<_>>());
    }

    #[test]
    fn keeps_each_step_and_lines_without_a_stamp() {
        let steps = STEPS.lines().map(|step| format!("\x1b[0;32m{} {step}", info(59)));
        let kept: Vec<String> = steps.chain(["Killed".to_owned()]).collect();
        let log =
            kept.iter().flat_map(|line| std::iter::once(line.clone()).chain((0..1001).map(info)));
        let excerpt = excerpt(log);
        assert_eq!(excerpt[..excerpt.len() - LOG_LINES as usize], kept);
    }

    #[test]
    fn limits_the_memory() {
        let errors =
            (0..100_000).map(|n| format!("2026-03-02 08:00:02.{n}+00:00 [error] <0.2.0> {n}"));
        assert_eq!(excerpt(errors).len(), 2 * MAX_EARLIER_LINES + LOG_LINES as usize);
        assert_eq!(
            excerpt(std::iter::once("é".repeat(2 * BLOCK))),
            ["é".repeat(MAX_LINE_BYTES / 2)]
        );
    }
}
