//! The output of `mqctl check`: one line per check, followed by the verdict.

use schemars::JsonSchema;
use serde::Serialize;
use strum::Display;

use super::production::Gap;
use crate::error;
use crate::error::exit_code::ExitCode;
use crate::kube::target::Target;
use crate::text::plurals::count;
use crate::text::{Style, Text, mqctl, text};
use crate::ui::document::Document;
use crate::ui::page::Page;

// Column widths, including the trailing gap.
const NAME_WIDTH: usize = 14;
const STATUS_WIDTH: usize = 10;

/// The outcome of each check, with its name.
pub(super) type Checks = Vec<(&'static str, CheckOutcome)>;

pub(super) struct CheckReport<'a> {
    pub(super) target: &'a Target,
    /// `None` if the default settings were checked.
    pub(super) profile: Option<&'a str>,
    pub(super) checks: Checks,
    pub(super) production_gaps: Vec<Gap>,
}

/// The result of `check`.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Check", rename_all = "camelCase")]
pub(crate) struct CheckDocument<'a> {
    context: Option<&'a str>,
    namespace: &'a str,
    /// `None` if the default settings were checked.
    profile: Option<&'a str>,
    checks: Vec<NamedCheck<'a>>,
    /// Recommendations that don't affect the verdict.
    production_gaps: &'a [Gap],
    verdict: Status,
}

impl Document for CheckDocument<'_> {}

#[derive(Serialize, JsonSchema)]
struct NamedCheck<'a> {
    name: &'a str,
    #[serde(flatten)]
    outcome: &'a CheckOutcome,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct CheckOutcome {
    status: Status,
    /// May span several lines if an admission policy rejected an object.
    message: String,
    hints: Vec<Text>,
}

/// The result of a check, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Display, Serialize, JsonSchema)]
#[strum(serialize_all = "lowercase")]
#[serde(rename = "CheckStatus", rename_all = "lowercase")]
pub(super) enum Status {
    /// The check does not apply.
    Skipped,
    Passed,
    /// The check needs a permission that you don't have, and that an install doesn't need.
    Forbidden,
    Unknown,
    Failed,
}

impl CheckReport<'_> {
    pub(super) fn page(&self) -> Page {
        let Target { namespace, .. } = self.target;
        let subject = self.profile.unwrap_or("default settings");

        let mut page = Page::new();
        page.line(format!("{} / {namespace} / {subject}", self.target.context_name()));

        for (name, outcome) in &self.checks {
            let columns =
                text![format!("{name:<NAME_WIDTH$}"), outcome.status.styled().padded(STATUS_WIDTH)];
            let mut lines = outcome.message.split('\n');
            page.fact(columns, lines.next().unwrap_or_default());
            page.lines(lines);

            for hint in &outcome.hints {
                page.fact(text!["  ", Style::Label.text("hint:"), " "], hint);
            }
        }

        // Advice would distract from a failure.
        if self.verdict() <= Status::Passed && !self.production_gaps.is_empty() {
            page.blank();
            page.line("Before you use this profile in production:");
            for gap in &self.production_gaps {
                page.fact("  - ", &gap.message);
                page.fact(text!["    ", Style::Label.text("fix:"), " "], &gap.fix);
            }
        }

        page.blank();
        page.lines(self.closing_lines());
        page
    }

    pub(super) fn document(&self) -> CheckDocument<'_> {
        CheckDocument {
            context: self.target.context.as_deref(),
            namespace: &self.target.namespace,
            profile: self.profile,
            checks: self
                .checks
                .iter()
                .map(|(name, outcome)| NamedCheck { name, outcome })
                .collect(),
            production_gaps: &self.production_gaps,
            verdict: self.verdict(),
        }
    }

    pub(super) fn exit_code(&self) -> ExitCode {
        match self.verdict() {
            Status::Skipped | Status::Passed | Status::Forbidden => ExitCode::Success,
            Status::Unknown => ExitCode::Unreachable,
            Status::Failed => ExitCode::Failed,
        }
    }

    fn verdict(&self) -> Status {
        self.checks.iter().map(|(_, outcome)| outcome.status).max().unwrap_or(Status::Unknown)
    }

    fn closing_lines(&self) -> Vec<Text> {
        let verdict = self.verdict();
        let worst = self.names_with(verdict).join(", ");
        // A check is only skipped if the release is already installed.
        let is_installed = !self.names_with(Status::Skipped).is_empty();

        match verdict {
            Status::Failed => {
                let command = if is_installed { "upgrade" } else { "install" };
                vec![text![Style::Bad.text(format!("Fix before you {command}:")), " ", worst]]
            }
            Status::Unknown => vec![text![Style::Warning.text("Could not check:"), " ", worst]],
            Status::Skipped | Status::Passed | Status::Forbidden => {
                let next = match self.profile {
                    None => mqctl!["init"],
                    Some(name) if is_installed => mqctl!["plan", name],
                    Some(name) => mqctl!["install", name],
                };
                let passed = if verdict == Status::Forbidden {
                    "All checks that you're allowed to run passed"
                } else {
                    "All checks passed"
                };
                let summary = match self.production_gaps.len() {
                    0 => Style::Good.text(format!("{passed}.")),
                    open => text![
                        Style::Good.text(passed),
                        format!(", with {} to address before production.", count(open, "item"))
                    ],
                };
                vec![summary, text!["Next: ", next]]
            }
        }
    }

    fn names_with(&self, status: Status) -> Vec<&'static str> {
        let checks = self.checks.iter().filter(|(_, outcome)| outcome.status == status);
        checks.map(|(name, _)| *name).collect()
    }
}

impl CheckOutcome {
    pub(super) fn new(status: Status, message: impl Into<String>) -> Self {
        Self { status, message: message.into(), hints: Vec::new() }
    }

    pub(super) fn from_error(status: Status, error: &anyhow::Error) -> Self {
        let Some(failure) = error::failure_of(error) else {
            return Self::new(status, format!("{error:#}"));
        };

        let mut hints = failure.hints.clone();
        if let Some(code) = failure.code {
            hints.push(mqctl!["explain", code].offline().into());
        }
        Self { status, message: failure.message.clone(), hints }
    }

    pub(super) fn hint(mut self, hint: impl Into<Text>) -> Self {
        self.hints.push(hint.into());
        self
    }
}

impl Status {
    fn styled(self) -> Text {
        let word = self.to_string();
        match self {
            Self::Skipped => word.into(),
            Self::Passed => Style::Good.text(word),
            Self::Forbidden | Self::Unknown => Style::Warning.text(word),
            Self::Failed => Style::Bad.text(word),
        }
    }
}
