//! Errors for the user: a message, at most two hints, an exit code, and the code of a page in `mqctl explain`.

pub mod code;
pub mod exit_code;

use std::fmt;

use code::ErrorCode;
use exit_code::ExitCode;

/// An error with its exit code and hints for the user. Functions return it inside an `anyhow::Error`.
#[derive(Debug)]
pub struct Failure {
    pub exit_code: ExitCode,
    pub message: String,
    pub hints: Vec<String>,
    /// The page of `mqctl explain` about this error, if there is one.
    pub code: Option<ErrorCode>,
    /// mqctl had changed nothing when the error occurred. The printed message says so at the end of its first line.
    pub unchanged: bool,
}

impl Failure {
    pub fn new(exit_code: ExitCode, text: impl Into<String>) -> Self {
        Self { exit_code, message: text.into(), hints: Vec::new(), code: None, unchanged: false }
    }

    /// Returns an error that occurred before mqctl changed anything.
    pub fn before_changes(exit_code: ExitCode, text: impl Into<String>) -> Self {
        Self { unchanged: true, ..Self::new(exit_code, text) }
    }

    /// Adds a hint: a command to paste, or a value to change.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hints.push(hint.into());
        self
    }

    /// Sets the page of `mqctl explain` about this error.
    #[must_use]
    pub fn code(mut self, code: ErrorCode) -> Self {
        self.code = Some(code);
        self
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.unchanged {
            return f.write_str(&self.message);
        }
        let (first, rest) = self.message.split_at(self.message.find('\n').unwrap_or(self.message.len()));
        write!(f, "{first}; nothing was changed{rest}")
    }
}

impl std::error::Error for Failure {}

pub(crate) fn failure_of(error: &anyhow::Error) -> Option<&Failure> {
    error.chain().find_map(|e| e.downcast_ref())
}

/// Returns the exit code of an error, or `Failed` if the error contains no [`Failure`].
pub fn outcome_of(error: &anyhow::Error) -> ExitCode {
    failure_of(error).map_or(ExitCode::Failed, |f| f.exit_code)
}

/// Returns the page of `mqctl explain` about this error.
pub fn error_code_of(error: &anyhow::Error) -> Option<ErrorCode> {
    failure_of(error)?.code
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn context_keeps_code_and_hints() {
        let failure = Failure::new(ExitCode::TimedOut, "not ready").hint("run it again").code(ErrorCode::NotReady);
        let error = anyhow::Error::new(failure).context("install");
        assert_eq!((outcome_of(&error), error_code_of(&error)), (ExitCode::TimedOut, Some(ErrorCode::NotReady)));
    }
}
