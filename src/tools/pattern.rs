//! The only place that compiles regular expressions.

use std::ops::Deref;
use std::str::Chars;

use memchr::memmem::Finder;
use regex_lite::{Captures, Regex};

/// Compiles a constant pattern. The argument must be a literal: `tests/it/repository/embedded.rs` finds all literals and tests
/// them.
pub(crate) fn pattern(text: &str) -> Regex {
    compile(text)
}

/// Compiles a constant pattern like `pattern`, for searches in logs.
pub(crate) fn log_pattern(text: &str) -> LogPattern {
    compile(text).into()
}

/// Returns a function that matches text against the pattern of a policy or a schema. If mqctl cannot compile the
/// pattern, the function accepts all text.
#[expect(clippy::disallowed_methods, reason = "the pattern is not a constant")]
pub(crate) fn may_match(pattern: &str) -> impl Fn(&str) -> bool + use<> {
    let regex = Regex::new(pattern).ok();
    move |text| regex.as_ref().is_none_or(|regex| regex.is_match(text))
}

#[expect(
    clippy::expect_used,
    clippy::disallowed_methods,
    reason = "a test compiles each pattern with the finished binary"
)]
fn compile(text: &str) -> Regex {
    Regex::new(text).expect("a pattern of ours")
}

/// A regular expression that first looks for the words which each match contains. That is a hundred times faster than
/// the expression itself, and most texts lack a word.
pub(crate) struct LogPattern {
    regex: Regex,
    /// The required words of each alternative.
    words: Vec<Vec<Finder<'static>>>,
}

impl From<Regex> for LogPattern {
    fn from(regex: Regex) -> Self {
        let finders = |words: &Vec<String>| words.iter().map(|word| Finder::new(word).into_owned()).collect();
        Self { words: required_words(regex.as_str()).iter().map(finders).collect(), regex }
    }
}

impl Deref for LogPattern {
    type Target = Regex;

    fn deref(&self) -> &Regex {
        &self.regex
    }
}

impl LogPattern {
    /// Returns false if no part of the text can match, even if its lines are joined.
    pub(crate) fn may_match(&self, text: &str) -> bool {
        self.words.iter().any(|words| words.iter().all(|word| word.find(text.as_bytes()).is_some()))
    }

    pub(crate) fn is_match(&self, text: &str) -> bool {
        self.may_match(text) && self.regex.is_match(text)
    }

    pub(crate) fn captures<'t>(&self, text: &'t str) -> Option<Captures<'t>> {
        self.may_match(text).then(|| self.regex.captures(text))?
    }
}

/// Returns the words of each alternative that are outside of groups and classes, the longest first. Flags and escapes
/// with digits change what the letters mean, so a pattern with them has no required words.
fn required_words(pattern: &str) -> Vec<Vec<String>> {
    let has_flags = pattern.split("(?").skip(1).any(|rest| !rest.starts_with([':', '<', 'P']));
    if has_flags || ["\\x", "\\u", "\\U", "[[", "[]", "[^]"].iter().any(|form| pattern.contains(form)) {
        return vec![Vec::new()];
    }
    let (mut outside, mut chars, mut depth) = (String::new(), pattern.chars(), 0);
    while let Some(c) = chars.next() {
        match c {
            '\\' => drop(chars.next()),
            '[' => skip_to(&mut chars, ']'),
            '(' => depth += 1,
            ')' => depth -= 1,
            '?' | '*' | '{' if depth == 0 => drop(outside.pop()),
            _ => {}
        }
        if c == '{' {
            skip_to(&mut chars, '}');
        }
        outside.push(if depth == 0 && (c.is_ascii_alphabetic() || matches!(c, '_' | '|')) { c } else { ' ' });
    }
    let words = |alternative: &str| {
        let mut words: Vec<String> = alternative.split_whitespace().map(str::to_owned).collect();
        words.sort_by_key(|word| std::cmp::Reverse(word.len()));
        words
    };
    outside.split('|').map(words).collect()
}

fn skip_to(chars: &mut Chars<'_>, end: char) {
    while let Some(c) = chars.next().filter(|c| *c != end) {
        if c == '\\' {
            chars.next();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requires_only_words_that_each_match_contains() {
        for (pattern, words) in [
            (r"\benospc\b|[Nn]o space", "enospc|space o"),
            (r"(a|b)+ tables? (?<n>[)|\]]+) x{0,2}yz", "table yz"),
            (r"^(one|two)$|three", "|three"),
            (r"(?i)word", ""),
            (r"\x1bm", ""),
        ] {
            let found: Vec<String> = required_words(pattern).iter().map(|words| words.join(" ")).collect();
            assert_eq!(found.join("|"), words, "{pattern}");
        }
    }
}
