//! Removes control sequences before a text is printed. Data from the cluster could otherwise move
//! the cursor, hide lines or set the clipboard. Even a client without an account can write such
//! data into the log of a broker.

use std::borrow::Cow;

/// Returns the text without control sequences. Line breaks and tabs stay, colours are removed, and
/// every other control character becomes U+FFFD.
pub(crate) fn printable(text: &str) -> Cow<'_, str> {
    if text.chars().all(|c| is_harmless(c) || matches!(c, '\n' | '\t')) {
        return Cow::Borrowed(text);
    }

    let mut clean = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(c) = rest.chars().next() {
        rest = &rest[c.len_utf8()..];
        match (c, after_colour(rest)) {
            ('\u{1b}', Some(after)) => rest = after,
            ('\r', _) if rest.starts_with('\n') => {}
            ('\n' | '\t', _) => clean.push(c),
            _ => clean.push(replace_unprintable(c)),
        }
    }
    Cow::Owned(clean)
}

/// Returns the text as part of one line: like `printable`, but with `\n` for a line break. Clients
/// choose the names of queues, and the rest of such a name could otherwise pass for a line of
/// mqctl.
pub(crate) fn one_line(text: &str) -> String {
    printable(text).replace('\n', "\\n")
}

/// Breaks up what the runner of GitHub Actions would obey: `::COMMAND::` at the start of a line,
/// even after spaces, and `##[COMMAND]` anywhere. Source: actions/runner, `ActionCommand.cs`.
pub(crate) fn without_workflow_commands(page: &str) -> String {
    let mut lines = Vec::new();
    for line in page.split('\n') {
        let is_command =
            line.trim_start().strip_prefix("::").is_some_and(|rest| rest.contains("::"));
        lines.push(if is_command { line.replacen("::", ": :", 1) } else { line.to_owned() });
    }
    lines.join("\n").replace("##[", "## [")
}

/// Returns the whole text on one line, with control characters as escape sequences such as `\n`. A
/// user who approves a command must see all of it.
pub(crate) fn escaped(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if is_harmless(character) {
            escaped.push(character);
        } else {
            escaped.extend(character.escape_default());
        }
    }
    escaped
}

/// Returns the character, or U+FFFD if the character is invisible, controls the terminal or changes
/// the text direction.
pub(crate) fn replace_unprintable(c: char) -> char {
    if is_harmless(c) { c } else { char::REPLACEMENT_CHARACTER }
}

/// Returns whether a terminal prints the character in its place. Some characters are not control
/// characters, but are invisible or change the direction of the text around them.
pub(crate) fn is_harmless(c: char) -> bool {
    let turns_text =
        matches!(c, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    // The layout of pages uses this private character.
    !c.is_control() && !turns_text && c != '\u{f8ff}'
}

/// Returns the text after a colour sequence such as `[0;32m`. RabbitMQ colours the lines of its log
/// by level.
pub(crate) fn after_colour(text: &str) -> Option<&str> {
    let end = text.strip_prefix('[')?.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
    end.strip_prefix('m')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_control_characters_and_keeps_lines() {
        for (text, clean) in [
            ("two\nlines\tand é", "two\nlines\tand é"),
            ("a\u{1b}]52;c;eA==\u{7}b", "a\u{fffd}]52;c;eA==\u{fffd}b"),
            ("\u{1b}[0;32mgreen\u{1b}[0m\r\n", "green\n"),
            ("\u{1b}\u{1b}[0m[2Jgone\rover", "\u{fffd}[2Jgone\u{fffd}over"),
            ("\u{9b}2J\u{202e}txt", "\u{fffd}2J\u{fffd}txt"),
        ] {
            assert_eq!(printable(text), clean, "{text:?}");
        }
        assert_eq!(escaped("a\n\u{1b}[2K\u{202e}é"), "a\\n\\u{1b}[2K\\u{202e}é");
    }
}
