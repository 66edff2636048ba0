//! The only place that compiles regular expressions.
//!
//! `\w`, `\d`, `\s` and `\b` match ASCII only, as they do in Erlang, Go and JSON Schema. Their
//! Unicode forms are also much slower to compile and to search.

use regex::Regex;

/// Compiles one of mqctl's own patterns. This costs far more than a search, so keep the result in a
/// `LazyLock`. `tests/it/repository/patterns.rs` compiles every argument that is a literal.
#[expect(clippy::expect_used, reason = "tests compile each pattern")]
pub(crate) fn pattern(text: &str) -> Regex {
    compile(text).expect("built-in patterns are valid")
}

/// Returns a matcher for a pattern from a policy or schema. If the pattern doesn't compile,
/// everything matches.
pub(crate) fn may_match(pattern: &str) -> impl Fn(&str) -> bool + use<> {
    let regex = compile(pattern).ok();
    move |text| regex.as_ref().is_none_or(|regex| regex.is_match(text))
}

#[expect(
    clippy::disallowed_methods,
    reason = "I/O boundary: the only place that compiles patterns"
)]
fn compile(pattern: &str) -> Result<Regex, regex::Error> {
    Regex::new(&with_ascii_classes(pattern))
}

/// `RegexBuilder::unicode(false)` cannot do this: it rejects `.` and `[^x]` for a `str`.
fn with_ascii_classes(pattern: &str) -> String {
    let mut ascii = String::new();
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        if character != '\\' {
            ascii.push(character);
            continue;
        }

        match characters.next() {
            Some('d') => ascii.push_str("[[:digit:]]"),
            Some('D') => ascii.push_str("[[:^digit:]]"),
            Some('s') => ascii.push_str("[[:space:]]"),
            Some('S') => ascii.push_str("[[:^space:]]"),
            Some('w') => ascii.push_str("[[:word:]]"),
            Some('W') => ascii.push_str("[[:^word:]]"),
            Some('b') => ascii.push_str(r"(?-u:\b)"),
            Some('B') => ascii.push_str(r"(?-u:\B)"),
            other => {
                ascii.push('\\');
                ascii.extend(other);
            }
        }
    }
    ascii
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classes_match_only_ascii() {
        assert!(!pattern(r"^[\w.]+$").is_match("é"));
        assert!(pattern(r"^[^\s,]+\S$").is_match("a\u{a0}b\u{a0}"));
        assert!(pattern(r"\bword\b").is_match("éword"));
        assert!(pattern(r"^\\w.$").is_match(r"\wé"));
    }

    #[test]
    fn unsupported_pattern_accepts_all_text() {
        assert!(may_match("^(?!amq)")("amq.direct"));
        assert!(!may_match("^orders")("amq.direct"));
    }
}
