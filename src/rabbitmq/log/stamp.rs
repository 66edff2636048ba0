//! Finds the stamp at the start of a broker log line: `2026-03-02 08:00:01.2+00:00 [info] <0.1.0>`.
//! All lines in an event share a stamp. A regular expression would be too slow for long logs.

use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;

use crate::system::pattern::pattern;
use crate::system::timestamp::Timestamp;

static TIME: LazyLock<Regex> = LazyLock::new(|| {
    pattern(concat!(
        r"(?<time>[0-9]{4}-[0-9]{2}-[0-9]{2} [0-9]{2}(:[0-9]{2}){2}\.[0-9]+)",
        r"((?<offset>[+-][0-9]{2}:[0-9]{2})| \[)"
    ))
});

/// The byte ranges of a stamp's parts. The stamp ends with the Erlang pid.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) level: Range<usize>,
    pub(crate) process: Range<usize>,
}

impl Stamp {
    pub(crate) fn find(line: &[u8]) -> Option<Self> {
        let start = level_start(line)?;
        let level = start..end_of_run(line, start, u8::is_ascii_lowercase);
        if !line[level.end..].starts_with(b"] <") {
            return None;
        }

        let opening = level.end + "] ".len();
        let closing = end_of_run(line, opening + 1, |byte| byte.is_ascii_digit() || *byte == b'.');
        if line.get(closing) != Some(&b'>') {
            return None;
        }
        Some(Self { level, process: opening..closing + 1 })
    }
}

/// Returns the first time in a line, or `None` if the log uses a custom time format.
pub(crate) fn time(line: &str) -> Option<Timestamp> {
    Some(Timestamp(precise_time(line)?.as_second()))
}

pub(crate) fn precise_time(line: &str) -> Option<jiff::Timestamp> {
    let captures = TIME.captures(line)?;

    // RabbitMQ 3.8 logs no offset. Containers use UTC unless they're told otherwise.
    let offset = captures.name("offset").map_or("+00:00", |offset| offset.as_str());
    format!("{}{offset}", &captures["time"]).parse().ok()
}

/// The index of the first nonmatching byte at or after `start`.
fn end_of_run(line: &[u8], start: usize, matches: fn(&u8) -> bool) -> usize {
    start + line[start..].iter().take_while(|byte| matches(byte)).count()
}

pub(crate) fn is_below_error(line: &[u8]) -> bool {
    level_start(line).is_some_and(|start| {
        matches!(
            line[start..],
            [b'i', b'n', b'f', b'o', b']', ..]
                | [b'w', b'a', b'r', b'n', ..]
                | [b'n', b'o', b't', b'i', ..]
                | [b'd', b'e', b'b', b'u', ..]
        )
    })
}

/// Returns the offset of the log level, which follows an optional color code and the timestamp.
fn level_start(line: &[u8]) -> Option<usize> {
    /// The length of a timestamp with microseconds and a time zone.
    const MAX_TIME_LEN: usize = 32;

    let start = if let [0x1b, ..] = line { memchr::memchr(b'm', line)? + 1 } else { 0 };
    let time @ [b'0'..=b'9', _, _, _, b'-', _, _, b'-', _, _, b' ', ..] = &line[start..] else {
        return None;
    };

    let bracket = match time.get(MAX_TIME_LEN + 1) {
        Some(b'[') => MAX_TIME_LEN + 1,
        _ => time.iter().take(MAX_TIME_LEN + 1).position(|byte| *byte == b'[')?,
    };
    Some(start + bracket + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_level_and_the_process() {
        for (line, level, is_quiet) in [
            ("2026-03-02 08:00:01.123456+00:00 [info] <0.1.0> a [error] <0.2.0>", "info", true),
            ("\x1b[0;31m2026-03-02 08:00:01.2-05:00 [error] <0.1.0>", "error", false),
            ("2020-03-02 08:00:01.123 [warning] <0.1.0> a", "warning", true),
        ] {
            let stamp = Stamp::find(line.as_bytes()).unwrap();
            assert_eq!((&line[stamp.level], &line[stamp.process]), (level, "<0.1.0>"));
            assert_eq!(is_below_error(line.as_bytes()), is_quiet);
        }
        for line in
            ["", "\x1b", "BOOT FAILED", "2026-03-02 08:00:01 [", "2026-03-02 08:00:01 [error] <0.1"]
        {
            assert_eq!(
                (Stamp::find(line.as_bytes()), is_below_error(line.as_bytes())),
                (None, false),
                "{line}"
            );
        }
    }
}
