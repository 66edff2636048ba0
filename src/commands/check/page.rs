//! The page of `mqctl check`: one line for each check, and the verdict last. Pure.

use serde_json::{Value, json};

use crate::error;
use crate::error::exit_code::ExitCode;
use crate::tools::target::Target;

/// The result of a check, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Status {
    /// The check does not apply.
    Skipped,
    Passed,
    Unknown,
    Failed,
}

impl Status {
    fn word(self) -> &'static str {
        match self {
            Self::Skipped => "skipped",
            Self::Passed => "passed",
            Self::Unknown => "unknown",
            Self::Failed => "failed",
        }
    }
}

pub(super) struct Outcome {
    status: Status,
    message: String,
    hints: Vec<String>,
}

impl Outcome {
    pub(super) fn new(status: Status, message: impl Into<String>) -> Self {
        Self { status, message: message.into(), hints: Vec::new() }
    }

    pub(super) fn from_error(status: Status, error: &anyhow::Error) -> Self {
        let Some(failure) = error::failure_of(error) else { return Self::new(status, format!("{error:#}")) };
        let mut hints = failure.hints.clone();
        hints.extend(failure.code.map(|code| format!("mqctl explain {code}")));
        Self { status, message: failure.message.clone(), hints }
    }

    pub(super) fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hints.push(hint.into());
        self
    }
}

pub(super) struct Page<'a> {
    pub(super) target: &'a Target,
    /// `None` if mqctl has checked the default settings.
    pub(super) profile: Option<&'a str>,
    pub(super) checks: Vec<(&'static str, Outcome)>,
}

impl Page<'_> {
    fn verdict(&self) -> Status {
        self.checks.iter().map(|(_, outcome)| outcome.status).max().unwrap_or(Status::Unknown)
    }

    pub(super) fn exit_code(&self) -> ExitCode {
        match self.verdict() {
            Status::Skipped | Status::Passed => ExitCode::Success,
            Status::Unknown => ExitCode::Unreachable,
            Status::Failed => ExitCode::Failed,
        }
    }

    pub(super) fn to_text(&self) -> String {
        let subject = self.profile.unwrap_or("default settings");
        let mut lines = vec![format!("{} / {} / {subject}", self.target.context_name(), self.target.namespace)];
        for (name, outcome) in &self.checks {
            lines.push(format!("{name:<14}{:<10}{}", outcome.status.word(), outcome.message));
            lines.extend(outcome.hints.iter().map(|hint| format!("  hint: {hint}")));
        }
        lines.push(format!("\n{}", self.last_line()));
        lines.join("\n")
    }

    fn last_line(&self) -> String {
        let names = |status: Status| {
            let checks = self.checks.iter().filter(|(_, outcome)| outcome.status == status);
            checks.map(|(name, _)| *name).collect::<Vec<_>>().join(", ")
        };
        match (self.verdict(), self.profile) {
            (Status::Failed, _) => format!("failed · fix before you install: {}", names(Status::Failed)),
            (Status::Unknown, _) => format!("unknown · could not check: {}", names(Status::Unknown)),
            (_, None) => "passed · next: mqctl init".to_owned(),
            (_, Some(name)) if names(Status::Skipped).is_empty() => format!("passed · next: mqctl install {name}"),
            (_, Some(name)) => format!("passed · next: mqctl plan {name}"),
        }
    }

    pub(super) fn to_json(&self) -> Value {
        let mut checks = Vec::new();
        for (name, Outcome { status, message, hints }) in &self.checks {
            checks.push(json!({"name": name, "status": status.word(), "message": message, "hints": hints}));
        }
        json!({
            "apiVersion": "mqctl/v1", "kind": "Check", "context": self.target.context, "namespace": self.target.namespace,
            "profile": self.profile, "checks": checks, "verdict": self.verdict().word(),
        })
    }
}
