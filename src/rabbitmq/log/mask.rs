//! Masks whatever looks like a secret in a log, a message or a file. There's no telling where an
//! unknown secret ends, so the rest of its line is masked too. The start of the line is kept,
//! because the diagnosis needs it.

use std::sync::LazyLock;

use regex::Regex;

use super::stamp::Stamp;
use crate::system::pattern::pattern;
use crate::system::secret::detector::{contains_secret, is_secret_name};

/// Replaces anything that might be secret. It looks like a variable reference, which the secret
/// detector accepts anywhere.
pub(crate) const MASK: &str = "${MASKED}";

/// The MD5 hash that a broker logs at startup.
static COOKIE_HASH: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?<key>cookie hash\s*: )\S+"));
/// An error that follows a secret-sounding word, as in `.erlang.cookie: eacces`.
static ERROR: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        ": (eacces|enoent|eisdir|enospc|eperm|erofs|failed|unexpected|authorization failed\
         |[Pp]ermission denied|Operation not permitted|[Nn]o such file|[Rr]ead-only file system\
         |Is a directory|unbound variable|secret \\x22[a-z0-9.-]+\\x22 not found)\
         ([\\s,\\x22]|$)",
    )
});

pub(crate) fn has_secret(text: &str) -> bool {
    contains_secret(text) && contains_secret(&ERROR.replace_all(text, " "))
}

pub(crate) fn is_base64(line: &str) -> bool {
    !line.is_empty() && line.chars().all(|c| c.is_ascii_alphanumeric() || "+/=".contains(c))
}

/// Masks each line from its first secret onward, along with any continuation lines.
pub(crate) fn mask_lines(text: &str) -> String {
    let text = COOKIE_HASH.replace_all(text, "${key}$${MASKED}");

    let mut lines = Vec::new();
    // The last words of the previous line, because a key may be on the line before its value.
    let mut before = String::new();
    // The indentation of the line on which the current secret began.
    let mut secret_indent = None;

    for line in text.split('\n') {
        let (head, body) = line.split_at(head_length(line));
        let indent = body.len() - body.trim_start().len();
        if secret_indent.is_some_and(|secret| indent > secret || is_line_of_private_key(body)) {
            lines.push(format!("{head}{}{MASK}", &body[..indent]));
            continue;
        }

        let words: Vec<&str> = body.split_inclusive(' ').collect();
        if let Some(first) = first_secret(&before, &words) {
            lines.push(format!("{head}{}{MASK}", words[..first].concat()));
            secret_indent = Some(indent);
            before.clear();
        } else {
            lines.push(line.to_owned());
            secret_indent = None;
            before = words[words.len().saturating_sub(2)..].concat();
        }
    }
    lines.join("\n")
}

/// Private key lines aren't indented, and some may already be masked as known secrets.
fn is_line_of_private_key(line: &str) -> bool {
    line.trim() == MASK || is_base64(&line.trim().replace("${MASKED", "").replace(['_', '}'], ""))
}

/// Returns the length of the pod name and log stamp at the start of a line.
fn head_length(line: &str) -> usize {
    let prefix = match line.find("] ") {
        Some(end) if line.starts_with("[pod/") => end + 2,
        _ => 0,
    };
    prefix + Stamp::find(&line.as_bytes()[prefix..]).map_or(0, |stamp| stamp.process.end)
}

/// Returns the index of the first word that may be secret. A later word can make an earlier one
/// secret, as in `-p WORD -u USER`, so the search goes in both directions.
pub(crate) fn first_secret(before: &str, words: &[&str]) -> Option<usize> {
    let is_secret =
        |before: &str, words: &[&str]| has_secret(&format!("{before}\n{}", words.concat()));
    if words.is_empty() || !is_secret(before, words) {
        return None;
    }

    // Two binary searches: for the word that completes a secret, and for the one after its key.
    let indices: Vec<usize> = (0..words.len()).collect();
    let completing = indices.partition_point(|&end| !is_secret(before, &words[..=end]));
    let after_key = indices.partition_point(|&start| is_secret("", &words[start..]));
    Some(if after_key == 0 { completing } else { completing.min(after_key) })
}

/// Like [`mask_lines`], for settings that may be malformed, such as a password without its `=`.
pub(crate) fn mask_configuration(text: &str) -> String {
    let mask_value = |line: &str| {
        let words: Vec<&str> = line.split_inclusive([' ', '\t']).collect();
        let is_key =
            |word: &&str| is_secret_name(word.trim_matches(|c: char| !c.is_alphanumeric()));
        match words.iter().position(is_key) {
            Some(key) if key + 1 < words.len() => words[..=key].concat() + MASK,
            _ => line.to_owned(),
        }
    };
    mask_lines(text).lines().map(mask_value).collect::<Vec<_>>().join("\n")
}
