//! The findings of `mqctl doctor`, and how they are grouped by their cause. Pure.

use serde::{Serialize, Serializer};

use crate::error::code::ErrorCode;

/// The layers of a release, the lowest first. Each layer needs those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Layer {
    Helm,
    Release,
    Admission,
    Scheduling,
    Image,
    Start,
    Boot,
    Cluster,
    Broker,
    Access,
    Deletion,
}

impl Layer {
    pub const ALL: [Self; 11] = [
        Self::Helm,
        Self::Release,
        Self::Admission,
        Self::Scheduling,
        Self::Image,
        Self::Start,
        Self::Boot,
        Self::Cluster,
        Self::Broker,
        Self::Access,
        Self::Deletion,
    ];

    pub fn word(self) -> &'static str {
        match self {
            Self::Helm => "client and helm",
            Self::Release => "release",
            Self::Admission => "admission",
            Self::Scheduling => "scheduling, volumes",
            Self::Image => "image",
            Self::Start => "container start",
            Self::Boot => "boot",
            Self::Cluster => "cluster",
            Self::Broker => "broker",
            Self::Access => "access",
            Self::Deletion => "deletion",
        }
    }

    /// Returns the reads that the checks of this layer need. `kubectl get` is listed only for the layers that need
    /// Secrets or `ConfigMaps`: if it fails for other objects, the doctor stops.
    pub fn reads(self) -> &'static [&'static str] {
        match self {
            Self::Helm => &["helm list", "kubectl get secrets"],
            Self::Admission => &["kubectl get events"],
            Self::Release => &["kubectl get"],
            Self::Start => &["kubectl get", "kubectl exec", "kubectl logs"],
            Self::Boot => &["kubectl exec", "kubectl logs", "kubectl get events"],
            Self::Cluster | Self::Broker => &["kubectl exec"],
            Self::Access => &["kubectl exec", "kubectl logs"],
            Self::Scheduling | Self::Image | Self::Deletion => &[],
        }
    }
}

impl Serialize for Layer {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.word())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    Information,
    Warning,
    Error,
}

impl Severity {
    pub fn mark(self) -> &'static str {
        match self {
            Self::Information => "i",
            Self::Warning => "‼",
            Self::Error => "×",
        }
    }
}

/// A problem that exists or is expected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub code: ErrorCode,
    pub severity: Severity,
    /// The problem does not exist yet, but it is expected.
    pub forecast: bool,
    /// The pods, volume claims or queues that have the problem.
    pub subjects: Vec<String>,
    /// One sentence.
    #[serde(rename = "message")]
    pub title: String,
    /// The observations that prove the problem.
    #[serde(rename = "proof")]
    pub evidence: Vec<String>,
    /// A command to paste, or a line of the profile to change.
    pub fix: String,
    /// The data that this fix, or another obvious one, would lose.
    pub risk: String,
}

impl Finding {
    fn new(code: ErrorCode, severity: Severity, title: impl Into<String>) -> Self {
        Self {
            code,
            severity,
            forecast: false,
            subjects: Vec::new(),
            title: title.into(),
            evidence: Vec::new(),
            fix: String::new(),
            risk: "none".to_owned(),
        }
    }

    pub fn error(code: ErrorCode, title: impl Into<String>) -> Self {
        Self::new(code, Severity::Error, title)
    }

    pub fn warning(code: ErrorCode, title: impl Into<String>) -> Self {
        Self::new(code, Severity::Warning, title)
    }

    pub fn information(code: ErrorCode, title: impl Into<String>) -> Self {
        Self::new(code, Severity::Information, title)
    }

    /// Creates a warning about a problem that does not exist yet but is expected.
    pub fn forecast(code: ErrorCode, title: impl Into<String>) -> Self {
        Self { forecast: true, ..Self::warning(code, title) }
    }

    /// Turns an error into a warning, for example if the broker still serves clients.
    #[must_use]
    pub fn warning_if(mut self, is_warning: bool) -> Self {
        if is_warning {
            self.severity = Severity::Warning;
        }
        self
    }

    #[must_use]
    pub fn subjects<S: Into<String>>(mut self, subjects: impl IntoIterator<Item = S>) -> Self {
        self.subjects = subjects.into_iter().map(Into::into).collect();
        self
    }

    /// Sets the subject, unless the finding has one already.
    pub(super) fn about(self, pod: &str) -> Self {
        if self.subjects.is_empty() { self.subjects([pod]) } else { self }
    }

    pub(super) fn is_about(&self, pod: &str) -> bool {
        self.subjects.iter().any(|subject| subject == pod)
    }

    /// Adds one line of evidence.
    #[must_use]
    pub fn evidence(self, line: impl Into<String>) -> Self {
        self.evidence_lines([line])
    }

    /// Adds lines of evidence. An `Option` adds one line or none.
    #[must_use]
    pub fn evidence_lines<S: Into<String>>(mut self, lines: impl IntoIterator<Item = S>) -> Self {
        self.evidence.extend(lines.into_iter().map(Into::into));
        self
    }

    #[must_use]
    pub fn fix(mut self, fix: impl Into<String>) -> Self {
        self.fix = fix.into();
        self
    }

    #[must_use]
    pub fn risk(mut self, risk: impl Into<String>) -> Self {
        self.risk = risk.into();
        self
    }

    /// Returns whether a problem in a lower layer can cause this one. Other findings are listed on their own.
    fn may_follow(&self) -> bool {
        let follows = matches!(
            self.code,
            ErrorCode::BootMnesia
                | ErrorCode::KhepriLeader
                | ErrorCode::Inconsistent
                | ErrorCode::Dns
                | ErrorCode::ProbeKill
                | ErrorCode::NotReady
                | ErrorCode::Split
                | ErrorCode::QqLeaderless
                | ErrorCode::QqMembers
                | ErrorCode::StoppedQ
        );
        follows && !self.forecast
    }
}

/// Returns the singular or the plural form.
pub(super) fn plural(count: usize, one: &'static str, many: &'static str) -> &'static str {
    if count == 1 { one } else { many }
}

/// Returns the beginning of a sentence about these pods: `rmq-0 waits`, `rmq-0, rmq-1 wait`.
pub(super) fn pods_do(pods: &[&str], one: &'static str, many: &'static str) -> String {
    format!("{} {}", pods.join(", "), plural(pods.len(), one, many))
}

/// A finding with its layer and its consequences.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FindingGroup {
    pub layer: Layer,
    #[serde(flatten)]
    pub finding: Finding,
    pub consequences: Vec<Finding>,
}

/// Groups the findings. Possible consequences are listed under the first error of the lowest layer that has one.
pub fn group_by_cause(mut found: Vec<(Layer, Finding)>) -> Vec<FindingGroup> {
    found.sort_by_key(|(layer, finding)| (*layer, std::cmp::Reverse(finding.severity)));
    let is_error = |finding: &Finding| finding.severity == Severity::Error;
    let lowest = found.iter().find(|(_, finding)| is_error(finding)).map(|(layer, _)| *layer);
    // `NotReady` does not name a cause, so any other error in the same layer explains it.
    let known = found.iter().any(|(of, f)| Some(*of) == lowest && is_error(f) && f.code != ErrorCode::NotReady);
    let mut groups: Vec<FindingGroup> = Vec::new();
    let mut consequences = Vec::new();
    for (layer, finding) in found {
        let above = lowest.is_some_and(|lowest| layer > lowest);
        if finding.may_follow() && (above || (finding.code == ErrorCode::NotReady && known)) {
            consequences.push(finding);
        } else {
            groups.push(FindingGroup { layer, finding, consequences: Vec::new() });
        }
    }
    if let Some(cause) = groups.iter_mut().find(|group| is_error(&group.finding)) {
        cause.consequences = consequences;
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    fn codes(found: Vec<(Layer, Finding)>) -> Vec<(ErrorCode, Vec<ErrorCode>)> {
        let under = |group: &FindingGroup| group.consequences.iter().map(|finding| finding.code).collect();
        group_by_cause(found).iter().map(|group| (group.finding.code, under(group))).collect()
    }

    #[test]
    fn lists_independent_findings_separately() {
        let found = vec![
            (Layer::Broker, Finding::error(ErrorCode::DiskAlarm, "")),
            (Layer::Broker, Finding::error(ErrorCode::StoppedQ, "")),
            (Layer::Image, Finding::error(ErrorCode::Img, "")),
            (Layer::Release, Finding::warning(ErrorCode::TwoNodes, "")),
        ];
        let expected = [
            (ErrorCode::TwoNodes, vec![]),
            (ErrorCode::Img, vec![ErrorCode::StoppedQ]),
            (ErrorCode::DiskAlarm, vec![]),
        ];
        assert_eq!(codes(found), expected);
    }

    #[test]
    fn a_forecast_is_no_consequence() {
        let found = vec![
            (Layer::Boot, Finding::forecast(ErrorCode::Dns, "")),
            (Layer::Boot, Finding::error(ErrorCode::Inconsistent, "")),
            (Layer::Start, Finding::error(ErrorCode::Cookie, "")),
        ];
        assert_eq!(codes(found), [(ErrorCode::Cookie, vec![ErrorCode::Inconsistent]), (ErrorCode::Dns, vec![])]);
    }
}
