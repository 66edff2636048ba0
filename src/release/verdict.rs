//! The health of a release, which `doctor`, `status` and `recover` report in the same words, and
//! the reads that failed.

use serde::Serialize;
use serde_json::{Value, json};
use strum::IntoStaticStr;

use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::kube::kubectl;
use crate::kube::target::Target;
use crate::system::process::CommandOutput;
use crate::text::{Style, Text, text};
use crate::ui::page::Page;

/// The health of a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Verdict {
    /// Everything was read, and nothing is wrong.
    Healthy,
    /// At least one fault is certain.
    Unhealthy,
    /// No fault is known, but not everything could be read.
    Unknown,
}

impl Verdict {
    /// If a fault is certain, the release is unhealthy, even if some reads failed.
    pub fn new(is_faulty: bool, failed: &[FailedRead]) -> Self {
        match (is_faulty, failed) {
            (true, _) => Self::Unhealthy,
            (false, []) => Self::Healthy,
            (false, _) => Self::Unknown,
        }
    }

    pub fn word(self) -> &'static str {
        self.into()
    }

    /// The word in its colour.
    pub fn text(self) -> Text {
        let style = match self {
            Self::Healthy => Style::Good,
            Self::Unhealthy => Style::Bad,
            Self::Unknown => Style::Warning,
        };
        style.text(self.word())
    }

    /// Each command has its own exit code for an unhealthy release.
    pub fn outcome(self, unhealthy: ExitCode) -> ExitCode {
        match self {
            Self::Healthy => ExitCode::Success,
            Self::Unhealthy => unhealthy,
            Self::Unknown => ExitCode::Unreachable,
        }
    }
}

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

/// The JSON output for a release whose objects could not be read. Its health is unknown.
pub fn unread_json(kind: &str, target: &Target, failed: &FailedRead) -> Value {
    json!({
        "apiVersion": "mqctl/v1",
        "kind": kind,
        "target": target,
        "verdict": Verdict::Unknown.word(),
        "healthy": false,
        "failedReads": [failed],
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::kubectl::tests::reply;

    #[test]
    fn explains_each_unusable_answer() {
        let mut late = reply(0, "", "");
        late.code = None;
        late.timed_out = true;

        let cases = [
            (reply(0, "", ""), "the answer is empty"),
            (reply(0, "{\"items", ""), "the answer is incomplete or damaged"),
            (reply(1, "", "error: no such thing"), "no such thing"),
            (late, "did not answer in time"),
        ];
        for (reply, reason) in cases {
            assert_eq!(FailedRead::from_reply("kubectl get", &reply).reason, reason);
        }
    }
}
