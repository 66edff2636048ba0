//! Reads that gave no usable answer. What could not be read is unknown, and never absent.

use serde::Serialize;

use crate::error::Failure;
use crate::kube::kubectl;
use crate::system::process::CommandOutput;
use crate::text::{Style, Text, text};
use crate::ui::page::Page;

/// A read that gave no usable answer: it was refused, timed out, or returned an empty, incomplete
/// or invalid answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FailedRead {
    /// The command that failed, such as `kubectl exec prodmq-0`.
    pub read: String,
    pub reason: String,
    /// Suggestions that may let the next read succeed.
    #[serde(rename = "cures")]
    pub hints: Vec<Text>,
}

impl FailedRead {
    pub fn new(read: impl Into<String>, reason: impl Into<String>) -> Self {
        Self { read: read.into(), reason: reason.into(), hints: Vec::new() }
    }

    #[must_use]
    pub fn hint(mut self, hint: impl Into<Text>) -> Self {
        self.hints.push(hint.into());
        self
    }

    /// Explains why the output of a command could not be used. If the exit code is 0, the output is
    /// empty or damaged.
    pub fn from_reply(read: &str, reply: &CommandOutput) -> Self {
        if !reply.success() {
            Self::from_failure(read, kubectl::from_output(read, reply))
        } else if reply.stdout.trim().is_empty() {
            Self::new(read, "the answer is empty")
        } else {
            Self::new(read, "the answer is incomplete or damaged")
        }
    }

    /// Takes the reason and the suggestions from an error. The name of the read is removed from the
    /// beginning of its message.
    pub fn from_failure(read: &str, failure: Failure) -> Self {
        let reason = match failure.message.strip_prefix(&format!("`{read}`")) {
            Some(rest) => rest.trim_start_matches([':', ' ']),
            None => &failure.message,
        };
        Self { read: read.to_owned(), reason: reason.to_owned(), hints: failure.hints }
    }

    /// Takes the reason from any error, and also the suggestions if the error is a [`Failure`].
    pub fn from_error(read: &str, error: anyhow::Error) -> Self {
        match error.downcast::<Failure>() {
            Ok(failure) => Self::from_failure(read, failure),
            Err(error) => Self::new(read, format!("{error:#}")),
        }
    }
}

/// One line for each reason, with all reads that failed for this reason, and then the
/// suggestions. One cause often makes several reads fail.
pub fn page(failed: &[FailedRead]) -> Page {
    let mut groups: Vec<(&FailedRead, Vec<&str>)> = Vec::new();
    for read in failed {
        match groups.iter_mut().find(|(first, _)| first.reason == read.reason) {
            Some((_, reads)) => reads.push(&read.read),
            None => groups.push((read, vec![&read.read])),
        }
    }

    let mut page = Page::new();
    for (first, reads) in groups {
        page.labeled(
            Style::Warning,
            "not read:",
            format!("{}: {}", reads.join(", "), first.reason),
        );
        for hint in &first.hints {
            page.fact(text!["  ", Style::Label.text("hint:"), " "], hint);
        }
    }
    page
}
