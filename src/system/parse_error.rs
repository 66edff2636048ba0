//! The error for an invalid name, size or duration. It says what was expected but never echoes the
//! input, so it's safe to print even if the input is secret.

use std::fmt;

/// Describes the input that a parser expects. `Display` prefixes it with "expected".
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParseError(pub String);

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "expected {}", self.0)
    }
}

impl std::error::Error for ParseError {}

pub(super) fn expected<T>(what: &str) -> Result<T, ParseError> {
    Err(ParseError(what.to_owned()))
}
