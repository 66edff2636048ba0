//! Parses broker log lines, skips duplicates, marks boot phases and masks secrets.

use schemars::JsonSchema;
use serde::Serialize;

use super::Level;
use crate::rabbitmq::log::trusted::OwnLines;
use crate::rabbitmq::{self, BootPhase};
use crate::system::character_codes;
use crate::system::secret::SecretStore;
use crate::ui::document::Json;

/// An unterminated list is printed as is once it reaches this many bytes.
const MAX_LIST_LEN: usize = 1 << 16;

/// One container log line: the kubelet's RFC 3339 timestamp, which sorts lexically, and the
/// broker's text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    pub time: String,
    pub text: String,
}

/// A pod name and a line from its log.
pub(super) type PodLine = (String, Line);

impl Line {
    /// Parses a line from `kubectl logs --timestamps`. kubectl's own messages have no timestamp.
    pub fn read(line: &str) -> Self {
        let line = line.trim_end_matches('\r');
        let (time, text) = line.split_once(' ').unwrap_or((line, ""));
        let has_time = time.len() >= 20
            && time.starts_with(|c: char| c.is_ascii_digit())
            && time.as_bytes()[10] == b'T';
        let (time, text) = if has_time { (time, text) } else { ("", line) };
        Self { time: time.to_owned(), text: text.to_owned() }
    }
}

/// The position in a pod's log. A restarted kubectl resumes from the start of the last second, so
/// it repeats some lines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    time: String,
    /// The number of lines seen with exactly this timestamp.
    count: usize,
    /// How many of those the restarted kubectl has yet to repeat.
    repeated: usize,
}

impl Cursor {
    /// Returns the time to resume from, if any line has been read.
    pub fn since(&self) -> Option<&str> {
        (!self.time.is_empty()).then_some(self.time.as_str())
    }

    /// Prepares to skip the lines that a new kubectl process will repeat.
    pub fn start_again(&mut self) {
        self.repeated = self.count;
    }

    /// Returns whether the line is new, and advances past it.
    pub fn is_new(&mut self, line: &Line) -> bool {
        if line.time < self.time {
            return false;
        }
        if line.time > self.time {
            *self = Self { time: line.time.clone(), count: 1, repeated: 0 };
            return true;
        }
        if self.repeated > 0 {
            self.repeated -= 1;
            return false;
        }
        self.count += 1;
        true
    }
}

/// The severity of a line. Debug and notice count as `Info`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum LogLevel {
    #[default]
    Info,
    Warning,
    Error,
}

impl From<Level> for LogLevel {
    fn from(level: Level) -> Self {
        match level {
            Level::Warning => Self::Warning,
            Level::Error => Self::Error,
        }
    }
}

/// A line that `logs` prints.
#[derive(Serialize, JsonSchema)]
pub(crate) struct LogLine<'a> {
    pod: &'a str,
    time: &'a str,
    level: LogLevel,
    line: String,
}

/// Printed by `logs` when a broker enters a new boot phase.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "BootPhase")]
pub(crate) struct PhaseChange<'a> {
    pod: &'a str,
    phase: String,
}

/// Which lines are shown, and how.
pub struct LogFilter {
    /// The minimum severity to show. Setting it also hides the boot phase markers.
    pub level: Option<LogLevel>,
    pub json: bool,
    /// The secrets to mask, from both the profile and the cluster.
    pub secrets: Vec<SecretStore>,
}

/// Per-pod state that carries over from one line to the next.
#[derive(Default)]
pub struct PodLog {
    own_lines: OwnLines,
    phase: Option<BootPhase>,
    /// The most recent severity. Only the first line of a multi-line message states it.
    severity: LogLevel,
    /// A line that ends partway through a character list, held back until the list is complete.
    unfinished: Option<Line>,
}

impl PodLog {
    /// Returns the output for one log line. A character list that spans lines is joined into one.
    pub fn next(&mut self, pod: &str, line: &Line, filter: &LogFilter) -> Vec<String> {
        let mut output = Vec::new();
        let mut line = line.clone();
        match (self.unfinished.take(), character_codes::continuation(&line.text)) {
            (Some(start), Some(rest)) => line = Line { text: start.text + rest, ..start },
            (Some(start), None) => output = self.show(pod, &start, filter),
            (None, _) => {}
        }

        if character_codes::is_unfinished(&line.text) && line.text.len() < MAX_LIST_LEN {
            self.unfinished = Some(line);
        } else {
            output.extend(self.show(pod, &line, filter));
        }
        output
    }

    /// Flushes any line that is still held back at the end of the log.
    pub fn finish(&mut self, pod: &str, filter: &LogFilter) -> Vec<String> {
        self.unfinished.take().map_or_else(Vec::new, |line| self.show(pod, &line, filter))
    }

    /// Returns the line unless it's filtered out, preceded by a marker if it starts a boot phase.
    fn show(&mut self, pod: &str, line: &Line, filter: &LogFilter) -> Vec<String> {
        self.severity = severity_of(&line.text).unwrap_or(self.severity);

        let is_own = self.own_lines.includes(&line.text);
        let phase = rabbitmq::phase_at(&line.text, pod).filter(|_| is_own);
        if phase == Some(BootPhase::BootFailed) {
            // The console prints it without a level.
            self.severity = LogLevel::Error;
        }

        let mut output = Vec::new();
        if filter.level.is_none()
            && let Some(phase) = phase
            && self.phase.as_ref() != Some(&phase)
        {
            output.push(filter.format_phase(pod, &phase));
            self.phase = Some(phase);
        }
        if filter.level.is_none_or(|level| self.severity >= level) {
            output.push(filter.format_line(pod, line, self.severity));
        }
        output
    }
}

/// JSON is printed one object per line, so it can be consumed as a stream.
impl LogFilter {
    fn format_phase(&self, pod: &str, phase: &BootPhase) -> String {
        if !self.json {
            return format!("── {pod}: {phase} ──");
        }
        Json::from(PhaseChange { pod, phase: phase.to_string() }).to_string()
    }

    fn format_line(&self, pod: &str, line: &Line, severity: LogLevel) -> String {
        let mut text = character_codes::as_text(&line.text).into_owned();
        for secrets in &self.secrets {
            text = secrets.redact(&text);
        }

        if !self.json {
            return format!("{pod} | {text}");
        }
        Json::from(LogLine { pod, time: &line.time, level: severity, line: text }).to_string()
    }
}

/// Parses the level that RabbitMQ prints after the timestamp, if there is one.
fn severity_of(text: &str) -> Option<LogLevel> {
    let (_, rest) = text.split_once(" [")?;
    match rest.split_once(']')?.0 {
        "debug" | "info" | "notice" => Some(LogLevel::Info),
        "warning" => Some(LogLevel::Warning),
        "error" | "critical" | "alert" | "emergency" => Some(LogLevel::Error),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(time: &str, text: &str) -> Line {
        Line { time: time.to_owned(), text: text.to_owned() }
    }

    #[test]
    fn splits_off_the_time_of_the_kubelet() {
        let read = Line::read(
            "2026-11-22T08:57:17.157753460Z 2026-11-22 08:57:17.15+00:00 [info] <0.1.0> hello",
        );
        assert_eq!(
            read,
            line(
                "2026-11-22T08:57:17.157753460Z",
                "2026-11-22 08:57:17.15+00:00 [info] <0.1.0> hello"
            )
        );
        assert_eq!(
            Line::read("2026-11-22T08:57:17.157753460Z"),
            line("2026-11-22T08:57:17.157753460Z", "")
        );
        assert_eq!(Line::read("failed to watch a file"), line("", "failed to watch a file"));
    }

    #[test]
    fn a_restarted_kubectl_neither_repeats_nor_loses_lines() {
        let log = [line("1", "a"), line("2", "b"), line("2", "c"), line("3", "d")];
        // No matter where the log is cut off and resumed, each line appears once and in order.
        for (cut, begin) in [(1, 0), (2, 0), (2, 1), (3, 0), (3, 1), (4, 0), (4, 1), (4, 3)] {
            let mut cursor = Cursor::default();
            let mut seen: Vec<&str> =
                log[..cut].iter().filter(|l| cursor.is_new(l)).map(|l| l.text.as_str()).collect();
            cursor.start_again();
            seen.extend(log[begin..].iter().filter(|l| cursor.is_new(l)).map(|l| l.text.as_str()));
            assert_eq!(seen, ["a", "b", "c", "d"], "interrupted at {cut}, resumed at {begin}");
        }
    }

    #[test]
    fn a_username_cannot_mark_a_boot_phase() {
        let lines = [
            "t1 [info] <0.1.0> Server startup complete; 3 plugins started.",
            "t2 [error] <0.9.0> PLAIN login refused: user 'Recovering ",
            "t2 [error] <0.9.0> BOOT FAILED",
            "t3 [error] <0.1.0>",
            "t3 [error] <0.1.0> BOOT FAILED",
        ];
        let filter = LogFilter { level: None, json: false, secrets: Vec::new() };
        let mut log = PodLog::default();
        let has_marker = lines.map(|text| log.next("q-0", &line("1", text), &filter).len() == 2);
        assert_eq!(has_marker, [true, false, false, false, true]);
    }

    #[test]
    fn a_level_includes_the_other_lines_of_a_message() {
        let lines = [
            "t [info] <0.1.0> a",
            "t [warning] <0.1.0> b",
            "t [error] <0.1.0> c",
            "  more of c",
            "t [notice] <0.1.0> d",
        ];
        let filter = LogFilter { level: Some(LogLevel::Error), json: false, secrets: Vec::new() };
        let mut log = PodLog::default();
        let shown: Vec<String> =
            lines.iter().flat_map(|text| log.next("q-0", &line("1", text), &filter)).collect();
        assert_eq!(shown, ["q-0 | t [error] <0.1.0> c", "q-0 |   more of c"]);
    }
}
