//! Turns lists of character codes in a log back into text. Erlang prints a string this way if it
//! contains a control character or anything outside Latin-1.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::pattern::pattern;

/// Matches a list or binary of numbers, which may continue on the next log line after the pod name
/// and timestamp. A list may end with a word, as in `[…,32|directory]`. A truncated list ends with
/// dots and may be missing its closing bracket.
static LIST: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?x)
        \[
          (?<numbers> [0-9]{1,7}
            (?: ,\s*?
              (?: \n (?: \[pod/[^\]]+\]\x20 )?
                (?: [0-9]{4}-[0-9-]+\x20[0-9:.+]+\x20\[[a-z]+\]\x20<[0-9.]+> )?
              )?
              [\x20\t]* [0-9]{1,7}
            ){5,}
          )
          (?: \| (?<end>\w+) | [,|]\s* (?<cut> \.\.\. | … ) )?
        (?: \] | (?<open> [,|]? \x20? (?: \.{3,} | … ) ) )
        |
        <<
          (?<bytes> [0-9]{1,3}
            (?: ,\s*?
              (?: \n (?: \[pod/[^\]]+\]\x20 )?
                (?: [0-9]{4}-[0-9-]+\x20[0-9:.+]+\x20\[[a-z]+\]\x20<[0-9.]+> )?
              )?
              [\x20\t]* [0-9]{1,3}
            )*
          )
        >>",
    )
});

/// Decodes the character codes in a log. The caller must mask the result, because a decoded string
/// may contain a secret.
pub(crate) fn as_text(log: &str) -> Cow<'_, str> {
    if !has_numbers(log) {
        return Cow::Borrowed(log);
    }

    LIST.replace_all(log, |list: &Captures<'_>| {
        let end = ["end", "cut"].iter().find_map(|end| list.name(end)).map(|end| end.as_str());
        let end = end.unwrap_or(if list.name("open").is_some() { "..." } else { "" });
        let text = match list.name("bytes") {
            Some(bytes) => binary_as_text(bytes.as_str()).map(|text| format!("<<{text:?}>>")),
            None => list_as_text(&list["numbers"]).map(|text| format!("{:?}", text + end)),
        };
        text.unwrap_or_else(|| list[0].to_owned())
    })
}

/// Whether any list or binary starts with a digit. This cheap check usually avoids compiling
/// `LIST`.
fn has_numbers(log: &str) -> bool {
    let is_number = |at: usize| log.as_bytes().get(at).is_some_and(u8::is_ascii_digit);
    ["[", "<<"].iter().any(|open| log.match_indices(open).any(|(at, _)| is_number(at + open.len())))
}

/// Whether the line ends in the middle of a list of numbers.
pub(crate) fn is_unfinished(line: &str) -> bool {
    let line = line.trim_end();
    let before = line.trim_end_matches(|c: char| c.is_ascii_digit() || c == ',');
    line.ends_with(',')
        && line.len() > before.len() + 1
        && (before.ends_with('[') || before.ends_with("<<"))
}

/// Returns the rest of an unfinished list, skipping any prefix of pod, time, level and Erlang PID.
pub(crate) fn continuation(line: &str) -> Option<&str> {
    let text = line.split_once(".0> ").map_or(line, |(_, text)| text).trim_start();
    let after_number = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let has_number = after_number.len() < text.len();
    (has_number && after_number.starts_with([',', ']', '|', '>'])).then_some(text)
}

/// Returns only the log lines that contain character codes, decoded.
pub(crate) fn decoded_lines(log: &str) -> impl Iterator<Item = String> {
    let mut lines = log.lines().peekable();
    let joined = std::iter::from_fn(move || {
        let mut line = lines.next()?.to_owned();
        while is_unfinished(&line)
            && let Some(rest) = lines.peek().and_then(|next| continuation(next))
        {
            line.push_str(rest);
            lines.next();
        }
        Some(line)
    });

    joined.filter_map(|line| {
        let text = as_text(&line);
        (text != line).then(|| text.trim().to_owned())
    })
}

/// Decodes input that consists solely of character codes, even if it's short or doesn't look like
/// prose.
pub(crate) fn decode(input: &str) -> Option<String> {
    let list = input.trim_matches(|c: char| c.is_whitespace() || "[]<>,|.…".contains(c));
    let numbers = list.split([',', ' ', '\n']).filter(|number| !number.is_empty());
    let text: String =
        numbers.map(|number| char::from_u32(number.parse().ok()?)).collect::<Option<_>>()?;
    (list.contains(',') && is_readable(&text)).then_some(text)
}

/// Like `as_text`, but only searches lines that contain a list.
pub(crate) fn long_log_as_text(log: &str) -> String {
    let mut text = String::with_capacity(log.len());
    let mut done = 0;
    for start in memchr::memchr2_iter(b'[', b'<', log.as_bytes()) {
        let rest = &log.as_bytes()[start..];
        let is_list = matches!(rest, [b'[', b'0'..=b'9', ..] | [b'<', b'<', b'0'..=b'9', ..]);
        if start < done || !is_list {
            continue;
        }

        // A list continues on the next line after a comma.
        let end = memchr::memchr_iter(b'\n', rest)
            .map(|length| start + length)
            .find(|&end| !log[..end].trim_end_matches([' ', '\r']).ends_with(','))
            .unwrap_or(log.len());
        text.push_str(&log[done..start]);
        text.push_str(&as_text(&log[start..end]));
        done = end;
    }
    text + &log[done..]
}

/// After a line break, a number is the last word before the next comma.
fn numbers(list: &str) -> impl Iterator<Item = Option<u32>> + '_ {
    list.split(',').map(|number| number.split_whitespace().next_back()?.parse().ok())
}

/// Decodes a list if it's mostly letters. Lists of numbers can also be sizes or identifiers.
fn list_as_text(list: &str) -> Option<String> {
    let text: String =
        numbers(list).map(|number| char::from_u32(number?)).collect::<Option<_>>()?;

    let letters = text.chars().filter(|c| c.is_alphabetic() || *c == ' ').count();
    let is_mostly_letters = letters * 2 > text.chars().count();
    let has_latin_letter = text.chars().any(|c| c.is_ascii_alphabetic());
    (is_readable(&text) && is_mostly_letters && has_latin_letter).then_some(text)
}

fn is_readable(text: &str) -> bool {
    text.chars().all(|c| !c.is_control() || c.is_whitespace())
}

/// Decodes a binary, such as a queue or virtual host name.
fn binary_as_text(list: &str) -> Option<String> {
    let bytes = numbers(list).map(|number| u8::try_from(number?).ok()).collect::<Option<_>>()?;
    String::from_utf8(bytes).ok().filter(|text| !text.chars().any(char::is_control))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_character_codes_to_text() {
        assert_eq!(as_text("{error,[67,97,110,110,111,116]}"), "{error,\"Cannot\"}");
        let cookie = "{auth,[67,111,111,107,105,101,32,105,115,32,97,32|directory]}";
        assert_eq!(as_text(cookie), "{auth,\"Cookie is a directory\"}");
        assert_eq!(
            as_text("{resource,<<47>>,queue,<<101,48>>}"),
            "{resource,<<\"/\">>,queue,<<\"e0\">>}"
        );
        let broken = "[pod/a/b] 2026-03-02 08:00:01.2+00:00 [error] <0.1.0> {error,[67,97,110,\n\
                      [pod/a/b] 2026-03-02 08:00:01.2+00:00 [error] <0.1.0>         110,111,116]}";
        assert!(as_text(broken).ends_with("<0.1.0> {error,\"Cannot\"}"), "{}", as_text(broken));
        let log = format!("[pod/a/b] <0.1.0> [1]\n{broken}\n<<47>>\nthe end");
        assert_eq!(long_log_as_text(&log), as_text(&log));
    }

    #[test]
    fn keeps_other_numbers() {
        for log in [
            "[1,2,3,4,5,6,7]",
            "[5672,15672,15692,4369,25672,61613]",
            "[100,200,300]",
            "<<1,2,3>>",
            "<<255,254>>",
        ] {
            assert_eq!(as_text(log), log);
        }
    }
}
