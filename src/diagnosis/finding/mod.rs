//! A problem with a release, along with its evidence and fix.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Serialize;

use crate::error::code::ErrorCode;
use crate::text::{Style, Text};
use crate::ui::output;
use crate::ui::page::Page;

pub use fix::Fix;
pub use risk::Risk;

pub(super) mod fix;
mod render;
mod risk;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    Info,
    Warning,
    Error,
}

impl Severity {
    pub fn mark(self) -> Text {
        match self {
            Self::Info => "i".into(),
            Self::Warning => Style::Warning.text("‼"),
            Self::Error => Style::Bad.text("×"),
        }
    }
}

/// What a problem does to clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ClientEffect {
    /// They can't reach a broker.
    Unreachable,
    /// A broker rejects their handshake, login or request.
    Refused,
    /// An alarm keeps them from publishing.
    Blocked,
    /// A broker closes their connections or channels.
    Disconnected,
}

/// The clients that a problem is failing right now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct FailingClients {
    pub effect: ClientEffect,
    /// Their workloads, such as `Deployment shop/worker`. Empty if mqctl can't tell who they are.
    pub applications: BTreeSet<String>,
}

/// A current or predicted problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[must_use]
pub struct Finding {
    pub code: ErrorCode,
    pub severity: Severity,
    /// The problem is predicted but has not happened yet.
    pub forecast: bool,
    #[serde(rename = "failingClients", default, skip_serializing_if = "Option::is_none")]
    pub failing_clients: Option<FailingClients>,
    /// The affected pods, volume claims or queues.
    pub subjects: Vec<String>,
    /// A one-sentence summary.
    #[serde(rename = "message")]
    pub title: String,
    /// The observations that support the finding.
    pub evidence: Vec<String>,
    /// What may be behind the problem, if the evidence fits several causes. None is confirmed.
    #[serde(rename = "possibleCauses", default, skip_serializing_if = "Vec::is_empty")]
    pub possible_causes: Vec<String>,
    #[serde(flatten)]
    pub fix: Fix,
    /// The data that this fix, or another obvious one, would lose.
    pub risk: Risk,
}

impl Finding {
    fn new(code: ErrorCode, severity: Severity, title: impl Into<String>) -> Self {
        Self {
            code,
            severity,
            forecast: false,
            failing_clients: None,
            subjects: Vec::new(),
            title: title.into(),
            evidence: Vec::new(),
            possible_causes: Vec::new(),
            fix: Fix::default(),
            risk: Risk::of_actions(),
        }
    }

    pub fn error(code: ErrorCode, title: impl Into<String>) -> Self {
        Self::new(code, Severity::Error, title)
    }

    pub fn warning(code: ErrorCode, title: impl Into<String>) -> Self {
        Self::new(code, Severity::Warning, title)
    }

    pub fn info(code: ErrorCode, title: impl Into<String>) -> Self {
        Self::new(code, Severity::Info, title)
    }

    pub fn forecast(code: ErrorCode, title: impl Into<String>) -> Self {
        Self { forecast: true, ..Self::warning(code, title) }
    }

    /// Turns the finding into a warning, for example when the broker is still serving clients.
    pub fn warning_if(mut self, is_warning: bool) -> Self {
        if is_warning {
            self.severity = Severity::Warning;
        }
        self
    }

    pub fn subjects<S: Into<String>>(mut self, subjects: impl IntoIterator<Item = S>) -> Self {
        self.subjects = subjects.into_iter().map(Into::into).collect();
        self
    }

    /// Records that the problem is failing these applications right now, which makes it at least a
    /// warning. Only the brokers' own problems are errors.
    pub(crate) fn mark_failing(
        &mut self,
        effect: ClientEffect,
        applications: impl IntoIterator<Item = String>,
    ) {
        self.severity = self.severity.max(Severity::Warning);
        let none_yet = FailingClients { effect, applications: BTreeSet::new() };
        self.failing_clients.get_or_insert(none_yet).applications.extend(applications);
    }

    /// Whether a broker or its clients are failing at this moment.
    pub(crate) fn is_failing_now(&self) -> bool {
        self.is_error() || self.failing_clients.is_some()
    }

    /// Sets the subject, unless the finding has one already.
    pub(crate) fn about(self, pod: &str) -> Self {
        if self.subjects.is_empty() { self.subjects([pod]) } else { self }
    }

    /// Merges in another finding with the same fix.
    pub(crate) fn absorb(&mut self, other: Self) {
        self.evidence.push(format!("also: {}", other.title));
        if let Some(FailingClients { effect, applications }) = other.failing_clients {
            self.mark_failing(effect, applications);
        }

        // The subjects of a forecast are objects rather than pods.
        if !other.forecast {
            let mut new = other.subjects;
            new.retain(|subject| !self.is_about(subject));
            self.subjects.extend(new);
        }
    }

    pub(crate) fn is_error(&self) -> bool {
        self.severity == Severity::Error
    }

    pub(crate) fn is_about(&self, pod: &str) -> bool {
        self.subjects.iter().any(|subject| subject == pod)
    }

    pub fn evidence(self, line: impl Into<String>) -> Self {
        self.evidence_lines([line])
    }

    /// An `Option` adds one line or none.
    pub fn evidence_lines<S: Into<String>>(mut self, lines: impl IntoIterator<Item = S>) -> Self {
        self.evidence.extend(lines.into_iter().map(Into::into));
        self
    }

    pub(crate) fn possible_causes<S: Into<String>>(
        mut self,
        causes: impl IntoIterator<Item = S>,
    ) -> Self {
        self.possible_causes.extend(causes.into_iter().map(Into::into));
        self
    }

    pub fn fix(mut self, fix: Fix) -> Self {
        self.fix = fix;
        self
    }

    /// Sets what the fix loses beyond what its actions imply.
    pub fn risk(self, loss: impl Into<String>) -> Self {
        self.with_risk(Risk::loss(loss))
    }

    /// Sets a remark on the risk of a fix that loses nothing beyond what its actions imply.
    pub fn caution(self, caution: impl Into<String>) -> Self {
        self.with_risk(Risk::of_actions().caution(caution))
    }

    pub(crate) fn with_risk(self, risk: Risk) -> Self {
        Self { risk, ..self }
    }
}

/// Returns the start of a sentence about these pods, such as `rmq-0 is` or `rmq-0, rmq-1 are`.
pub(crate) fn pods_do(pods: &[&str], singular: &str, plural: &str) -> String {
    let verb = if pods.len() == 1 { singular } else { plural };
    format!("{} {verb}", pods.join(", "))
}

pub(crate) fn list_possible_causes(causes: &[String]) -> Page {
    let mut page = Page::new();
    if !causes.is_empty() {
        page.line("possible causes:");
    }
    for cause in causes {
        page.fact("  - ", cause);
    }
    page
}

/// Formats seconds as a readable duration, such as `2m 10s`.
pub(crate) fn duration(seconds: i64) -> String {
    output::format_age(u64::try_from(seconds).unwrap_or_default())
}
