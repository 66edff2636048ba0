//! Strips control sequences from text before it's printed. Data from the cluster could otherwise
//! move the cursor, hide lines or set the clipboard. Even an unauthenticated client can get such
//! data into a broker's log.

use std::borrow::Cow;

/// Strips control sequences. Newlines and tabs are kept, colors are removed, and every other
/// control character becomes U+FFFD.
pub(crate) fn printable(text: &str) -> Cow<'_, str> {
    if text.chars().all(|c| is_harmless(c) || matches!(c, '\n' | '\t')) {
        return Cow::Borrowed(text);
    }

    let mut clean = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(c) = rest.chars().next() {
        rest = &rest[c.len_utf8()..];
        match (c, after_color(rest)) {
            ('\u{1b}', Some(after)) => rest = after,
            ('\r', _) if rest.starts_with('\n') => {}
            ('\n' | '\t', _) => clean.push(c),
            _ => clean.push(replace_unprintable(c)),
        }
    }
    Cow::Owned(clean)
}

/// Like `printable`, but also escapes newlines as `\n`. Clients choose queue names, and part of a
/// name could otherwise pass for a line of mqctl's own output.
pub(crate) fn one_line(text: &str) -> String {
    printable(text).replace('\n', "\\n")
}

/// Defuses GitHub Actions workflow commands: `::COMMAND::` at the start of a line, even if
/// indented, and `##[COMMAND]` anywhere. Source: actions/runner, `ActionCommand.cs`.
pub(crate) fn without_workflow_commands(page: &str) -> String {
    let mut lines = Vec::new();
    for line in page.split('\n') {
        let is_command =
            line.trim_start().strip_prefix("::").is_some_and(|rest| rest.contains("::"));
        lines.push(if is_command { line.replacen("::", ": :", 1) } else { line.to_owned() });
    }
    lines.join("\n").replace("##[", "## [")
}

/// Escapes control characters (as in `\n`) instead of removing them, because a user who approves a
/// command must see all of it.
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

/// Substitutes U+FFFD for a character that is invisible, controls the terminal or changes the text
/// direction.
pub(crate) fn replace_unprintable(c: char) -> char {
    if is_harmless(c) { c } else { char::REPLACEMENT_CHARACTER }
}

/// Whether a terminal simply prints the character. Besides control characters, this rules out
/// invisible characters and those that change the text direction.
pub(crate) fn is_harmless(c: char) -> bool {
    let is_invisible_or_bidi =
        matches!(c, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    // The page layout reserves these private-use characters as markers.
    !c.is_control() && !is_invisible_or_bidi && !matches!(c, '\u{f8fe}' | '\u{f8ff}')
}

/// Returns what follows a color sequence such as `[0;32m`. RabbitMQ colors its log lines by level.
pub(crate) fn after_color(text: &str) -> Option<&str> {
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
