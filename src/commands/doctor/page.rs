//! The output of `mqctl doctor`, which lists each cause ahead of its consequences.

use std::collections::{BTreeMap, BTreeSet};

use jiff::tz::TimeZone;
use schemars::JsonSchema;
use serde::Serialize;
use strum::VariantArray as _;

use crate::diagnosis::doctor::layer::Layer;
use crate::diagnosis::doctor::report::causes::{FindingGroup, group_by_cause};
use crate::diagnosis::doctor::report::placement::{self, Aside};
use crate::diagnosis::doctor::rules::{RULES, findings};
use crate::diagnosis::doctor::snapshot::last_change::LastChange;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::{ClientEffect, FailingClients};
use crate::diagnosis::finding::{Finding, Severity, list_possible_causes};
use crate::diagnosis::health::verdict::HealthVerdict;
use crate::diagnosis::symptoms::Symptom;
use crate::error::code::ErrorCode;
use crate::kube::target::Target;
use crate::live::applications::NO_STATISTICS;
use crate::live::failed_read;
use crate::live::failed_read::FailedRead;
use crate::live::state::PodState;
use crate::rabbitmq::versions::Series;
use crate::rabbitmq::{BrokerStatus, not_tested};
use crate::text::plurals::count;
use crate::text::plurals::named;
use crate::text::printable::one_line;
use crate::text::{Style, Text, mqctl, text};
use crate::ui::page::Page;

/// The finding codes that the user selected. If both lists are empty, all findings are shown.
#[derive(Clone, Debug, Default)]
pub struct CodeFilter {
    pub only: Vec<ErrorCode>,
    pub suppress: Vec<ErrorCode>,
    /// Whether warnings also make the release unhealthy.
    pub strict: bool,
    /// Whether advice is shown in full even while something is failing.
    pub is_verbose: bool,
}

impl CodeFilter {
    fn selects(&self, code: ErrorCode) -> bool {
        !self.suppress.contains(&code) && (self.only.is_empty() || self.only.contains(&code))
    }
}

/// A release's findings and the resulting verdict.
pub struct Diagnosis<'a> {
    target: &'a Target,
    snapshot: &'a Snapshot,
    groups: Vec<FindingGroup>,
    /// One entry per broker.
    symptoms: Vec<Vec<Symptom>>,
    asides: Vec<Aside>,
    /// The layer of each finding that the filter hides.
    hidden: Vec<Layer>,
    /// Whether the filter hides something that makes the release unhealthy.
    hides_fault: bool,
    /// The layer of each visible finding, including consequences.
    shown: Vec<Layer>,
    verdict: HealthVerdict,
    /// Whether advice shrinks to one line.
    folds_advice: bool,
}

/// The result of `doctor`.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Findings<'a> {
    target: &'a Target,
    verdict: HealthVerdict,
    /// Describes the brokers. They can be healthy while `failingClients` isn't empty.
    healthy: bool,
    /// The clients that are being refused, blocked or disconnected, or can't reach a broker.
    failing_clients: Vec<FailingClients>,
    failed_reads: &'a [FailedRead],
    /// The number of rules.
    checks: usize,
    /// The layers that could not be fully checked.
    not_reached: Vec<Layer>,
    notes: Vec<String>,
    #[serde(rename = "findings")]
    groups: &'a [FindingGroup],
    nodes: Vec<ExaminedBroker<'a>>,
    last_change: Option<&'a LastChange>,
}

#[derive(Serialize, JsonSchema)]
struct ExaminedBroker<'a> {
    pod: &'a str,
    running: bool,
    state: String,
    /// Its exits, warning events and logged errors, whether or not mqctl recognizes them.
    symptoms: &'a [Symptom],
}

/// Why a layer with no findings wasn't fully checked.
#[derive(PartialEq)]
enum Gap {
    Forbidden,
    FailedReads(Vec<String>),
    OutOfReach(&'static str),
}

impl<'a> Diagnosis<'a> {
    pub fn new(target: &'a Target, snapshot: &'a Snapshot, filter: &CodeFilter) -> Self {
        let (selected, hidden): (Vec<_>, Vec<_>) =
            findings(snapshot).into_iter().partition(|(_, finding)| filter.selects(finding.code));
        let hides_fault = hidden.iter().any(|(_, finding)| finding.severity == Severity::Error)
            || snapshot.problems.iter().any(|problem| !filter.selects(problem.code));
        let hidden = hidden.into_iter().map(|(layer, _)| layer).collect();
        let shown = selected.iter().map(|(layer, _)| *layer).collect();
        let mut groups = group_by_cause(selected);

        let symptoms: Vec<_> = snapshot
            .brokers
            .iter()
            .map(|broker| placement::symptoms_of(snapshot, broker))
            .collect();
        let mut asides = placement::place(snapshot, &symptoms, &mut groups);
        if !filter.only.is_empty() {
            asides.clear();
        }

        // A problem that may clear up on its own isn't an error, but the release is unhealthy until
        // it does.
        let is_down = snapshot.problems.iter().any(|problem| filter.selects(problem.code));
        let threshold = if filter.strict { Severity::Warning } else { Severity::Error };
        let is_faulty = is_down || groups.iter().any(|group| group.finding.severity >= threshold);

        // Applications only affect the verdict when warnings do.
        let verdict = match HealthVerdict::new(is_faulty, &snapshot.failed_reads) {
            HealthVerdict::Healthy if filter.strict => {
                HealthVerdict::new(false, &snapshot.applications.failed)
            }
            verdict => verdict,
        };

        let is_failing =
            groups.iter().any(|group| group.failing_now) || snapshot.in_trouble().next().is_some();
        let folds_advice =
            is_failing && !filter.is_verbose && !filter.strict && filter.only.is_empty();

        Self {
            target,
            snapshot,
            groups,
            symptoms,
            asides,
            hidden,
            hides_fault,
            shown,
            verdict,
            folds_advice,
        }
    }

    pub fn verdict(&self) -> HealthVerdict {
        self.verdict
    }

    pub(super) fn first_title(&self) -> Option<&str> {
        self.groups.first().map(|group| group.finding.title.as_str())
    }

    /// One entry for each way in which clients are failing.
    pub(super) fn failing_clients(&self) -> Vec<FailingClients> {
        let findings =
            self.groups.iter().flat_map(|it| it.consequences.iter().chain([&it.finding]));

        let mut by_effect: BTreeMap<ClientEffect, BTreeSet<String>> = BTreeMap::new();
        for clients in findings.filter_map(|finding| finding.failing_clients.clone()) {
            by_effect.entry(clients.effect).or_default().extend(clients.applications);
        }
        by_effect
            .into_iter()
            .map(|(effect, applications)| FailingClients { effect, applications })
            .collect()
    }

    pub fn highest_severity(&self) -> Option<Severity> {
        self.groups.iter().map(|group| group.finding.severity).max()
    }

    pub fn page(&self) -> Page {
        let mut page = Page::new();
        page.line(text![self.target.headline(), "     ", self.summary()]);
        page.blank();

        let gaps = self.gaps();
        let (advice, others): (Vec<&FindingGroup>, Vec<&FindingGroup>) =
            self.groups.iter().partition(|group| self.folds_advice && group.is_advice());
        for group in others {
            add_finding(&mut page, group);
            page.blank();
        }

        for Aside { title, lines } in &self.asides {
            page.fact(text!["  ", Severity::Info.mark(), " "], title);
            page.lines(lines.iter().map(|line| text!["      ", line]));
            page.blank();
        }

        page.lines(list_advice(&advice));
        self.add_other_checks(&mut page, &gaps);
        add_gaps(&mut page, &gaps);

        page.lines(self.notes());
        page.append(failed_read::page(&self.snapshot.failed_reads));

        let has_errors = self.highest_severity() == Some(Severity::Error);
        if self.verdict == HealthVerdict::Unhealthy
            && !has_errors
            && !self.snapshot.problems.is_empty()
        {
            let wait = mqctl!["doctor", self.snapshot.profile.name, "--wait", "--timeout", "2m"];
            page.labeled(Style::Label, "Next:", wait.comment("waits for the brokers"));
        }
        page.trim_end()
    }

    pub(super) fn document(&self) -> Findings<'_> {
        let unchecked: Vec<Layer> = self.gaps().into_iter().map(|(layer, _)| layer).collect();

        let mut notes = self.notes();
        let failed_reads = failed_read::page(&self.snapshot.failed_reads).to_string();
        notes.extend(failed_reads.lines().map(str::to_owned));

        let brokers = self.snapshot.brokers.iter().zip(&self.symptoms);
        let brokers = brokers.map(|(broker, symptoms)| ExaminedBroker {
            pod: broker.name(),
            running: broker.runs(),
            state: broker.state(),
            symptoms,
        });

        Findings {
            target: self.target,
            verdict: self.verdict,
            healthy: self.verdict == HealthVerdict::Healthy,
            failing_clients: self.failing_clients(),
            failed_reads: &self.snapshot.failed_reads,
            checks: RULES.len(),
            not_reached: unchecked,
            notes,
            groups: &self.groups,
            nodes: brokers.collect(),
            last_change: self.snapshot.last_change.as_ref(),
        }
    }

    /// Returns each finding as a workflow command, which GitHub Actions shows as an annotation.
    pub fn annotations(&self) -> impl Iterator<Item = String> {
        self.groups.iter().map(|group| {
            let Finding { severity, code, title, fix, .. } = &group.finding;
            let kind = match severity {
                Severity::Error => "error",
                Severity::Warning => "warning",
                Severity::Info => "notice",
            };

            // In a workflow command, a percent sign begins an escape sequence.
            let message = one_line(&format!("{title}; fix: {fix}")).replace('%', "%25");
            format!("::{kind} title={code}::{message}")
        })
    }

    /// For example, `unhealthy · 1 error · 2 of 3 brokers running`.
    fn summary(&self) -> Text {
        let failures: Vec<String> = self.failing_clients().iter().map(describe_failure).collect();
        let failures = failures.join(", and ");
        let mut parts = match self.verdict {
            HealthVerdict::Healthy if !failures.is_empty() => {
                vec![Style::Bad.text(format!("up, but {failures}"))]
            }
            HealthVerdict::Healthy if self.hides_fault => {
                vec![Style::Warning.text("problems hidden")]
            }
            verdict if !failures.is_empty() => vec![verdict.text(), Style::Bad.text(failures)],
            verdict => vec![verdict.text()],
        };

        // What's failing the clients has just been mentioned.
        let errors = self.count_of(Severity::Error);
        let other_warnings = self
            .groups
            .iter()
            .filter(|it| it.finding.severity == Severity::Warning && !it.failing_now);
        let application_warnings =
            other_warnings.clone().filter(|it| it.layer == Layer::Applications).count();
        let warnings = other_warnings.count() - application_warnings;
        for (number, noun) in [(errors, "error"), (warnings, "warning")] {
            if number > 0 {
                parts.push(count(number, noun).into());
            }
        }

        let silent = self.snapshot.running().filter(|broker| broker.probe.answer.is_none()).count();
        let running = self.snapshot.running().count() - silent;
        let total = count(self.snapshot.brokers.len(), "broker");
        let mut brokers = format!("{running} of {total} running");
        if silent > 0 && self.is_forbidden(Layer::Broker) {
            brokers = format!("{} of {total} ready", running + silent);
        } else if silent > 0 {
            brokers += &format!(", {silent} not responding");
        }
        parts.push(brokers.into());

        if application_warnings > 0 {
            let problems = count(application_warnings, "application problem");
            parts.push(Style::Warning.text(problems));
        }

        Text::join(parts, " · ")
    }

    fn count_of(&self, severity: Severity) -> usize {
        self.groups.iter().filter(|group| group.finding.severity == severity).count()
    }

    fn findings_of(&self, layer: Layer) -> impl Iterator<Item = &FindingGroup> {
        self.groups.iter().filter(move |group| group.layer == layer)
    }

    /// Sums up the checks that found nothing, without vouching for any that couldn't run.
    fn add_other_checks(&self, page: &mut Page, gaps: &[(Layer, Gap)]) {
        let has_passed = |layer: &Layer| {
            !self.shown.contains(layer)
                && !self.hidden.contains(layer)
                && gaps.iter().all(|(unchecked, _)| unchecked != layer)
        };

        // Next to a failure, passing checks would suggest that we've ruled out every other cause.
        let is_failing = self.verdict == HealthVerdict::Unhealthy
            || self.groups.iter().any(|group| group.failing_now)
            || self.snapshot.in_trouble().next().is_some()
            || self.symptoms.iter().any(|symptoms| !symptoms.is_empty());
        if !is_failing && Layer::VARIANTS.iter().any(has_passed) {
            let is_clean =
                self.shown.is_empty() && self.hidden.is_empty() && self.asides.is_empty();
            let is_complete = gaps.is_empty() && self.snapshot.failed_reads.is_empty();
            let summary = match (is_clean, is_complete) {
                (true, true) => "All checks passed",
                (true, false) => "All completed checks passed",
                (false, true) => "All other checks passed",
                (false, false) => "All other completed checks passed",
            };
            page.line(text![Style::Good.text("✓"), " ", summary]);
        }

        if !self.hidden.is_empty() {
            page.line(format!("{} hidden", count(self.hidden.len(), "finding")));
        }
    }

    /// Whether missing permissions are all that kept this layer from being checked.
    fn is_forbidden(&self, layer: Layer) -> bool {
        let mut needed =
            self.snapshot.failed_reads.iter().filter(|it| layer.needs(&it.read)).peekable();
        needed.peek().is_some() && needed.all(|it| it.missing_permission().is_some())
    }

    fn gaps(&self) -> Vec<(Layer, Gap)> {
        let mut gaps = Vec::new();
        for &layer in Layer::VARIANTS {
            if self.findings_of(layer).next().is_some() {
                continue;
            }

            let failed_reads = self.snapshot.unread(layer);
            if self.is_forbidden(layer) {
                gaps.push((layer, Gap::Forbidden));
            } else if !failed_reads.is_empty() {
                gaps.push((layer, Gap::FailedReads(failed_reads)));
            } else if let Some(reason) = self.out_of_reach(layer) {
                gaps.push((layer, Gap::OutOfReach(reason)));
            }
        }
        gaps
    }

    /// Returns why a layer couldn't be checked. Each layer depends on the ones below it: without a
    /// pod, there is no image to check.
    fn out_of_reach(&self, layer: Layer) -> Option<&'static str> {
        if layer <= Layer::Release || layer == Layer::Deletion {
            return None;
        }

        if layer == Layer::Applications && self.snapshot.applications.silent().next().is_some() {
            return Some("a broker did not report its traffic");
        }

        let Snapshot { cluster, brokers, profile, .. } = self.snapshot;
        if layer == Layer::Start && brokers.iter().any(|it| it.probe.has_unanswered_lookup) {
            return Some("a DNS lookup timed out in a broker's pod");
        }

        let reached = brokers.iter().map(BrokerSnapshot::reached).max();
        match cluster.stateful_set.as_ref().map(|set| set.replicas) {
            None if cluster.foreign_chart(profile).is_some() => {
                Some("the release uses a different chart")
            }
            None if cluster.pods.is_empty() => Some("the release is not installed"),
            Some(0) if cluster.pods.is_empty() => Some("the cluster is scaled to zero"),
            _ if reached >= Some(layer) => None,
            _ if reached < Some(Layer::Boot) => Some("no broker has started"),
            _ => Some("no broker is running"),
        }
    }

    /// The brokers that have a pod but aren't serving clients.
    fn starting(&self) -> impl Iterator<Item = &BrokerSnapshot> {
        self.snapshot.not_running().filter(|broker| broker.pod.state != PodState::Missing)
    }

    /// Returns notes about brokers that are starting, and logins that could not be tested.
    fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for broker in self.starting() {
            // A replaced volume does not explain why its broker is not ready yet.
            let is_explained = self.groups.iter().any(|FindingGroup { finding, .. }| {
                finding.code != ErrorCode::VolumeReplaced && finding.is_about(broker.name())
            });
            if !is_explained {
                notes.push(format!("in progress: {}, {}", broker.name(), broker.state()));
            }
        }

        if let Some(blocking) = self.snapshot.blocking_broker() {
            let missing: Vec<&str> = self.snapshot.missing().map(BrokerSnapshot::name).collect();
            notes.push(format!(
                "in progress: Kubernetes won't create {} until {} is ready",
                missing.join(", "),
                blocking.name()
            ));
        }

        // Never call a release unhealthy without saying why.
        let is_stopped =
            self.groups.iter().any(|group| group.finding.code == ErrorCode::ScaledToZero);
        if notes.is_empty()
            && !is_stopped
            && self.verdict == HealthVerdict::Unhealthy
            && self.count_of(Severity::Error) == 0
        {
            notes.extend(
                self.snapshot
                    .problems
                    .iter()
                    .map(|problem| format!("in progress: {}", problem.title)),
            );
        }

        let mut answers = self.snapshot.running().filter_map(|broker| broker.probe.answer.as_ref());
        if let Some(backends) = answers.find_map(BrokerStatus::external_login) {
            notes.push(not_tested(&backends));
        }

        let applications = &self.snapshot.applications;
        for failed in &applications.failed {
            let FailedRead { read, reason, .. } = failed;
            notes.push(match read {
                failed_read::Read::Fact { .. } => format!("could not read {read}: {reason}"),
                _ => format!("no traffic data from `{read}`: {reason}"),
            });
        }

        if !self.folds_advice {
            notes.extend(applications.traffic.lacks_statistics.then(|| NO_STATISTICS.to_owned()));
            notes.extend(self.end_of_support());
        }
        notes
    }

    /// Only mentioned for a healthy release, because an upgrade is no way out of an outage.
    fn end_of_support(&self) -> Option<String> {
        let answers = self.snapshot.running().filter_map(|broker| broker.probe.answer.as_ref());
        let series =
            answers.filter_map(|answer| Series::parse(answer.version.as_deref()?)).min()?;

        let end = series.end_of_support()?;
        let now = jiff::Timestamp::from_second(self.snapshot.now.0).ok()?;
        let has_ended = end < now.to_zoned(TimeZone::UTC).date();

        (has_ended && self.verdict == HealthVerdict::Healthy).then(|| {
            format!("Community support for RabbitMQ {series} ended in {}", end.strftime("%B %Y"))
        })
    }
}

/// For example, `refusing Deployment shop/worker`.
fn describe_failure(FailingClients { effect, applications }: &FailingClients) -> String {
    let (verb, anyone) = match effect {
        ClientEffect::Unreachable => ("unreachable for", "clients"),
        ClientEffect::Refused => ("refusing", "clients"),
        ClientEffect::Blocked => ("blocking", "publishers"),
        ClientEffect::Disconnected => ("disconnecting", "clients"),
    };

    let names: Vec<String> = applications.iter().map(|name| one_line(name)).collect();
    if names.is_empty() { format!("{verb} {anyone}") } else { format!("{verb} {}", named(&names)) }
}

fn list_advice(advice: &[&FindingGroup]) -> Option<String> {
    let codes: BTreeSet<&str> = advice.iter().map(|group| group.finding.code.as_str()).collect();
    if codes.is_empty() {
        return None;
    }

    let codes = Vec::from_iter(codes).join(", ");
    Some(format!("{} for later: {codes} (use -v for details)", count(advice.len(), "finding")))
}

fn add_finding(page: &mut Page, group: &FindingGroup) {
    const INDENT: &str = "      ";

    let Finding { code, severity, title, evidence, fix, risk, .. } = &group.finding;
    let mark = if group.failing_now { Severity::Error.mark() } else { severity.mark() };
    page.fact(text!["  ", mark, format!(" {code}  ")], title);
    page.lines(evidence.iter().map(|line| text![INDENT, line]));

    page.append(list_possible_causes(&group.finding.possible_causes).indent(INDENT.len()));
    if !group.consequences.is_empty() {
        let consequences =
            group.consequences.iter().map(|finding| format!("{} {}", finding.code, finding.title));
        page.fact(text![INDENT, "leads to: "], Text::join(consequences, " · "));
    }

    page.append(fix.page(risk).indent(INDENT.len()));
    page.fact(text![INDENT, Style::Label.text("see:"), "   "], mqctl!["explain", code].offline());
}

/// Adjacent layers with the same reason share a line.
fn add_gaps(page: &mut Page, gaps: &[(Layer, Gap)]) {
    for group in gaps.chunk_by(|(_, gap), (_, next)| gap == next) {
        let layers = Text::join(group.iter().map(|(layer, _)| layer.to_string()), ", ");
        match &group[0].1 {
            Gap::FailedReads(reads) => {
                let reads = reads.join("`, `");
                page.labeled(Style::Warning, "unknown:", format!("{layers} (`{reads}` failed)"));
            }
            // The page ends with a single line about all missing permissions.
            Gap::Forbidden => {}
            Gap::OutOfReach(reason) => page.fact("not checked: ", format!("{layers} ({reason})")),
        }
    }
}
