//! The only place that compiles regular expressions.

use regex_lite::Regex;

/// Compiles a constant pattern. The argument must be a literal: `tests/it/repository/embedded.rs` finds all literals and tests
/// them.
#[expect(
    clippy::expect_used,
    clippy::disallowed_methods,
    reason = "a test compiles each pattern with the finished binary"
)]
pub(crate) fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("a pattern of ours")
}
