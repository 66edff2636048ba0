//! Renders the result of `mqctl doctor` layer by layer, with the consequences below their cause. Pure.

use serde_json::{Value, json};

use super::finding::{Finding, FindingGroup, Layer, Severity, group_by_cause, plural};
use super::rules::{RULES, findings};
use super::snapshot::{BrokerSnapshot, Snapshot};
use crate::cluster::PodState;
use crate::error::code::ErrorCode;
use crate::terminal::printable;
use crate::tools::rabbitmq::{BrokerStatus, not_tested};
use crate::tools::target::Target;
use crate::tools::verdict::{self, Verdict};

/// The finding codes that the user selected. If both lists are empty, all findings are shown.
#[derive(Clone, Debug, Default)]
pub struct CodeFilter {
    pub only: Vec<ErrorCode>,
    pub suppress: Vec<ErrorCode>,
    /// A warning makes the release unhealthy, too.
    pub strict: bool,
}

impl CodeFilter {
    fn selects(&self, code: ErrorCode) -> bool {
        !self.suppress.contains(&code) && (self.only.is_empty() || self.only.contains(&code))
    }
}

/// The findings of a release, and the verdict.
pub struct Page<'a> {
    target: &'a Target,
    snapshot: &'a Snapshot,
    groups: Vec<FindingGroup>,
    /// The layer of each finding that the filter hides.
    hidden: Vec<Layer>,
    /// The layer of each other finding, including the consequences that are listed in the layer of their cause.
    shown: Vec<Layer>,
    verdict: Verdict,
}

impl<'a> Page<'a> {
    pub fn new(target: &'a Target, snapshot: &'a Snapshot, filter: &CodeFilter) -> Self {
        let (selected, hidden): (Vec<_>, Vec<_>) =
            findings(snapshot).into_iter().partition(|(_, finding)| filter.selects(finding.code));
        let hidden = hidden.into_iter().map(|(layer, _)| layer).collect();
        let shown = selected.iter().map(|(layer, _)| *layer).collect();
        let groups = group_by_cause(selected);
        let least = if filter.strict { Severity::Warning } else { Severity::Error };
        // A starting broker is not a finding, but the release is not healthy until the broker serves clients.
        let is_down = filter.selects(ErrorCode::NotReady) && !snapshot.brokers.iter().all(BrokerSnapshot::runs);
        let is_faulty = is_down || groups.iter().any(|group| group.finding.severity >= least);
        Self { target, snapshot, groups, hidden, shown, verdict: Verdict::new(is_faulty, &snapshot.failed_reads) }
    }

    pub fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// Returns the highest severity of all findings.
    pub fn worst(&self) -> Option<Severity> {
        self.groups.iter().map(|group| group.finding.severity).max()
    }

    fn findings_of(&self, layer: Layer) -> impl Iterator<Item = &FindingGroup> {
        self.groups.iter().filter(move |group| group.layer == layer)
    }

    /// Returns the layers without a finding that were not checked completely, each with its status and the reason.
    fn unchecked(&self) -> Vec<(Layer, &'static str, String)> {
        let mut unchecked = Vec::new();
        for layer in Layer::ALL {
            let failed = self.snapshot.unread(layer);
            if self.findings_of(layer).next().is_some() {
                continue;
            }
            if !failed.is_empty() {
                unchecked.push((layer, "unknown", format!("`{}` failed", failed.join("`, `"))));
            } else if let Some(reason) = self.out_of_reach(layer) {
                unchecked.push((layer, "not checked", reason.to_owned()));
            }
        }
        unchecked
    }

    /// Returns why a layer could not be reached. Each layer needs those below it: without a pod, there is no image to
    /// check.
    fn out_of_reach(&self, layer: Layer) -> Option<&'static str> {
        if layer <= Layer::Release || layer == Layer::Deletion {
            return None;
        }
        let Snapshot { cluster, brokers, .. } = self.snapshot;
        let reached = brokers.iter().map(BrokerSnapshot::reached).max();
        match cluster.stateful_set.as_ref().map(|set| set.replicas) {
            None if cluster.foreign_chart(&self.snapshot.profile).is_some() => Some("the release has another chart"),
            None if cluster.pods.is_empty() => Some("the release is not installed"),
            Some(0) if cluster.pods.is_empty() => Some("the cluster is stopped: zero replicas"),
            _ if reached >= Some(layer) => None,
            _ if reached < Some(Layer::Boot) => Some("no broker has started"),
            _ => Some("no broker runs"),
        }
    }

    pub fn to_text(&self) -> String {
        let mut lines = vec![format!("{}     {}", self.target.headline(), self.summary()), String::new()];
        let unchecked = self.unchecked();
        for layer in Layer::ALL {
            if !unchecked.iter().any(|(other, ..)| *other == layer) {
                lines.extend(self.section(layer));
            }
        }
        for group in unchecked.chunk_by(|(_, _, reason), (_, _, next)| reason == next) {
            let layers: Vec<&str> = group.iter().map(|(layer, ..)| layer.word()).collect();
            let (_, status, reason) = &group[0];
            lines.push(format!("{status}: {} ({reason})", layers.join(", ")));
        }
        lines.extend(self.notes());
        if self.verdict == Verdict::Unhealthy && self.worst() != Some(Severity::Error) && self.is_starting() {
            let name = &self.snapshot.profile.name;
            lines.push(format!("next: mqctl doctor {name} --wait --timeout 2m   # shows whether the brokers come up"));
        }
        printable::page(lines)
    }

    fn is_starting(&self) -> bool {
        self.snapshot.brokers.iter().any(|broker| !broker.runs() && broker.pod.state != PodState::Missing)
    }

    fn summary(&self) -> String {
        let count = |severity| self.groups.iter().filter(|group| group.finding.severity == severity).count();
        let findings = match (count(Severity::Error), count(Severity::Warning)) {
            (0, 0) => String::new(),
            (errors, warnings) => format!("errors {errors}, warnings {warnings} · "),
        };
        let silent = self.snapshot.running().filter(|broker| broker.probe.answer.is_none()).count();
        let running = self.snapshot.running().count() - silent;
        let silent = if silent == 0 { String::new() } else { format!(", {silent} did not answer") };
        format!("{} · {findings}{running} of {} brokers run{silent}", self.verdict.word(), self.snapshot.brokers.len())
    }

    fn section(&self, layer: Layer) -> Vec<String> {
        let findings: Vec<String> = self.findings_of(layer).flat_map(render).collect();
        if !findings.is_empty() {
            return std::iter::once(layer.word().to_owned()).chain(findings).collect();
        }
        let consequences = self.shown.iter().filter(|other| **other == layer).count();
        if consequences > 0 {
            let noun = plural(consequences, "consequence", "consequences");
            return vec![format!("{:<22} - {consequences} {noun}, listed above", layer.word())];
        }
        let hidden = self.hidden.iter().filter(|other| **other == layer).count();
        if hidden > 0 {
            return vec![format!("{:<22} - {hidden} {} hidden", layer.word(), plural(hidden, "finding", "findings"))];
        }
        let rules = RULES.iter().filter(|(of, _)| *of == layer).count();
        vec![format!("{:<22} √ {rules} {}", layer.word(), plural(rules, "check", "checks"))]
    }

    /// Returns notes about brokers that are starting, reads that failed, and logins that could not be tested.
    fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for broker in self.snapshot.brokers.iter().filter(|broker| !broker.runs()) {
            // A replaced volume does not explain why its broker is not ready yet.
            let explains = |finding: &Finding| finding.code != ErrorCode::StoppedQ && finding.is_about(broker.name());
            let is_explained = self.groups.iter().any(|group| explains(&group.finding));
            if !is_explained && broker.pod.state != PodState::Missing {
                notes.push(format!("in progress: {}, {}", broker.name(), broker.state()));
            }
        }
        if let Some(blocking) = self.snapshot.blocking_broker() {
            let missing: Vec<&str> = self.snapshot.missing().map(BrokerSnapshot::name).collect();
            let reason = format!("Kubernetes creates the next pod when {} is ready", blocking.name());
            notes.push(format!("in progress: {}: {reason}", missing.join(", ")));
        }
        let mut answers = self.snapshot.running().filter_map(|broker| broker.probe.answer.as_ref());
        notes.extend(answers.find_map(BrokerStatus::external_login).map(|backends| not_tested(&backends)));
        notes.extend(verdict::lines(&self.snapshot.failed_reads));
        notes
    }

    pub fn to_json(&self) -> Value {
        let unchecked: Vec<&str> = self.unchecked().iter().map(|(layer, ..)| layer.word()).collect();
        let node =
            |broker: &BrokerSnapshot| json!({"pod": broker.name(), "running": broker.runs(), "state": broker.state()});
        json!({
            "apiVersion": "mqctl/v1", "kind": "Findings", "target": self.target,
            "verdict": self.verdict.word(), "healthy": self.verdict == Verdict::Healthy,
            "failedReads": self.snapshot.failed_reads,
            "checks": RULES.len(), "notReached": unchecked, "notes": self.notes(),
            "findings": self.groups,
            "nodes": self.snapshot.brokers.iter().map(node).collect::<Vec<_>>(),
        })
    }

    /// Returns each finding as a workflow command, which GitHub Actions shows as an annotation.
    pub fn annotations(&self) -> impl Iterator<Item = String> {
        self.groups.iter().map(|group| {
            let Finding { severity, code, title, fix, .. } = &group.finding;
            let kind = match severity {
                Severity::Error => "error",
                Severity::Warning => "warning",
                Severity::Information => "notice",
            };
            // In a workflow command, a percent sign begins an escape sequence.
            let text = printable::one_line(&format!("{title}; fix: {fix}")).replace('%', "%25");
            format!("::{kind} title={code}::{text}")
        })
    }
}

/// Renders a finding with its evidence, its consequences and its fix.
fn render(group: &FindingGroup) -> Vec<String> {
    let Finding { code, severity, title, evidence, fix, risk, .. } = &group.finding;
    let mut lines = vec![format!("  {} {code}  {title}", severity.mark())];
    lines.extend(evidence.iter().map(|line| format!("      {line}")));
    if !group.consequences.is_empty() {
        let consequences: Vec<String> = group.consequences.iter().map(|f| format!("{} {}", f.code, f.title)).collect();
        lines.push(format!("      causes: {}", consequences.join(" · ")));
    }
    if !fix.is_empty() {
        lines.push(format!("      fix:   {fix}"));
        lines.push(format!("      risk:  {risk}"));
    }
    lines.push(format!("      see:   mqctl explain {code}"));
    lines
}
