//! Finds the places where a line may break. A command or a setting that the user may paste counts as one word. Pure.

use super::command_name::COMMANDS;

/// The words that make a command of `helm` or `kubectl`. Both names also occur in sentences.
const TOOL_VERBS: &str = "annotate apply auth config create delete dependency describe edit exec get history install label \
    list logs mq patch port-forward pull registry repo rollback rollout scale search show status template uninstall upgrade";

/// Other programs that hints name.
const PROGRAMS: &str = "cat chmod chown cp curl echo git ln ls mkdir mv openssl rabbitmq-diagnostics rabbitmq-plugins \
    rabbitmq-queues rabbitmqctl rm unset";

/// A piece of a line that is never broken.
pub(super) struct Word<'a> {
    /// The number of spaces before it. Two or more begin a column.
    pub(super) gap: usize,
    pub(super) text: &'a str,
}

pub(super) fn split(line: &str) -> Vec<Word<'_>> {
    let mut words = Vec::new();
    let mut rest = line.trim_end_matches(' ');
    while !rest.is_empty() {
        let start = rest.trim_start_matches(' ');
        let (text, after) = start.split_at(word_length(start));
        words.push(Word { gap: rest.len() - start.len(), text });
        rest = after;
    }
    words
}

fn word_length(text: &str) -> usize {
    /// A longer text in backticks is a quotation from a log, not a name.
    const LONGEST_NAME: usize = 40;
    if is_pasteable(text) {
        return pasteable_length(text);
    }
    let quoted = text.trim_start_matches('(').strip_prefix('`').and_then(|rest| rest.split_once('`'));
    let rest = match quoted {
        Some((inside, rest)) if inside.len() <= LONGEST_NAME || is_pasteable(inside) => rest,
        _ => text,
    };
    let word = &text[..text.len() - rest.len() + rest.find(' ').unwrap_or(rest.len())];
    // The path of a field may break after an index: `spec.template.spec.containers[rabbitmq].`
    word.find("].").filter(|_| word.starts_with("spec.")).map_or(word.len(), |at| at + 2)
}

/// Returns whether the text begins with a command, or with a setting such as `image: {tag: 4.2.1}`.
pub(super) fn is_pasteable(text: &str) -> bool {
    let mut words = text.trim_start_matches('(').split(' ');
    let (Some(first), Some(second)) = (words.next(), words.next()) else { return false };
    match first {
        "mqctl" => second.starts_with('-') || COMMANDS.contains(&second),
        "helm" | "kubectl" => second.starts_with('-') || TOOL_VERBS.split(' ').any(|verb| verb == second),
        "export" => second.contains('='),
        _ if first.ends_with(':') => second.starts_with(['{', '[']),
        _ => PROGRAMS.split(' ').any(|program| program == first),
    }
}

/// A command ends with its column or at a punctuation mark, but not inside quotes or brackets.
fn pasteable_length(text: &str) -> usize {
    let mut quote = None;
    let mut depth = 0_usize;
    for (at, character) in text.char_indices() {
        match character {
            _ if quote == Some(character) => quote = None,
            _ if quote.is_some() => {}
            '\'' | '"' => quote = Some(character),
            '{' | '[' => depth += 1,
            '}' | ']' => depth = depth.saturating_sub(1),
            ' ' if depth == 0 => {
                let (before, after) = (&text[..at], &text[at + 1..]);
                if after.starts_with(' ') || (before.ends_with([',', ';', ':']) && !after.starts_with(['{', '['])) {
                    return at;
                }
            }
            _ => {}
        }
    }
    text.len()
}
