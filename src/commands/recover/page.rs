//! The outage report that `recover` prints: the order the brokers stopped in, and the evidence for
//! it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::json::{BrokerEntry, EvidenceDocument};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::health::verdict::HealthVerdict;
use crate::diagnosis::outage::evidence::absence::Absence;
use crate::diagnosis::outage::evidence::broker_reading::{BrokerReading, MetadataStore};
use crate::diagnosis::outage::evidence::reason::Reason;
use crate::diagnosis::outage::evidence::shutdown_order::{Confidence, ShutdownOrder, StopRecord};
use crate::diagnosis::outage::evidence::{
    BrokerEvidence, Conclusion, Evidence, Quorum, ReadingSource,
};
use crate::kube::target::Target;
use crate::live::failed_read::Read;
use crate::live::failed_read::{self, FailedRead};
use crate::operations::recovery::outage::Outage;
use crate::text::plurals::count;
use crate::text::{Style, Text, text};
use crate::ui::page::{Page, Table};

/// The evidence of an outage, and how it was read.
pub(crate) struct EvidenceReport<'a> {
    pub(crate) target: &'a Target,
    /// Chart and version.
    pub(crate) chart_title: String,
    pub(crate) evidence: &'a Evidence,
    /// The ConfigMap that stores the initial readings.
    pub(crate) saved_in: &'a str,
    /// Problems that remain even though all brokers are running.
    pub(crate) problems: &'a [Finding],
    pub(crate) failed: &'a [FailedRead],
    /// The temporary helper pods that were used to read volumes.
    pub(crate) readers: &'a [String],
}

/// A row under the broker table.
struct Fact {
    label: &'static str,
    text: Text,
}

impl Fact {
    fn new(label: &'static str, text: impl Into<Text>) -> Self {
        Self { label, text: text.into() }
    }

    fn in_one_line(&self) -> String {
        format!("{}: {}", self.label, self.text)
    }
}

impl<'a> EvidenceReport<'a> {
    pub(crate) fn new(outage: &'a Outage) -> Self {
        Self {
            target: &outage.release.target,
            chart_title: outage.release.profile.chart_title(),
            evidence: &outage.readings.evidence,
            saved_in: &outage.release.names.evidence,
            problems: outage.health.as_ref().map_or(&[], |health| &health.problems),
            failed: &outage.readings.failed,
            readers: &outage.readings.readers,
        }
    }

    /// A broker that Kubernetes considers ready but that didn't respond to mqctl counts as a failed
    /// read.
    pub(crate) fn verdict(&self) -> HealthVerdict {
        HealthVerdict::new(!self.evidence.healthy() || !self.problems.is_empty(), self.failed)
    }

    pub(crate) fn page(&self) -> Page {
        let verdict = self.verdict();
        let headline = text![self.target.headline(), "     ", verdict.text()];

        let mut page = Page::new();
        match verdict {
            HealthVerdict::Healthy => {
                let brokers = count(self.evidence.nodes.len(), "broker");
                page.line(text![headline, format!(" · {brokers} running")]);
                page.append(failed_read::page(self.failed));
            }
            HealthVerdict::Unknown => {
                let summary = ": no broker is known to have stopped; nothing was changed";
                page.line(text![headline, summary]);
                page.append(failed_read::page(self.failed));
            }
            HealthVerdict::Unhealthy if self.evidence.healthy() => {
                page.line(text![headline, ", although all brokers are running"]);
                for problem in self.problems {
                    page.lines(
                        std::iter::once(&problem.title)
                            .chain(&problem.evidence)
                            .map(|line| format!("  {line}")),
                    );
                }
                if let Some(first) = self.problems.first() {
                    page.labeled(Style::Label, "Next:", &first.fix);
                }
            }
            HealthVerdict::Unhealthy => {
                page.line(text![headline, ": ", self.summary()]);
                page.blank();
                if let Conclusion::Mnesia(order) = &self.evidence.conclusion {
                    page.lines(draw_order(order).iter().map(|line| format!("  {line}")));
                    page.blank();
                }
                page.append(self.evidence_page(self.details()));
            }
        }
        page
    }

    pub(super) fn document(&self) -> EvidenceDocument<'_> {
        let evidence = self.evidence;
        EvidenceDocument {
            target: self.target,
            taken: evidence.taken,
            verdict: self.verdict(),
            healthy: self.verdict() == HealthVerdict::Healthy,
            failed_reads: self.failed,
            nodes: evidence.nodes.iter().map(|node| BrokerEntry::new(node, evidence)).collect(),
            saved_in: self.saved_in,
            helper_pods: self.readers,
            warnings: self.warnings().iter().map(Fact::in_one_line).collect(),
            message: self.conclusion().first().map(Fact::in_one_line),
            evidence: evidence.into(),
            strategies: None,
        }
    }

    /// For example, `down · CHART · Mnesia · 3 of 3 brokers read`.
    fn summary(&self) -> String {
        let nodes = &self.evidence.nodes;
        let state = match &self.evidence.conclusion {
            Conclusion::Running(running) => {
                format!("{} of {} brokers running", running.len(), nodes.len())
            }
            _ => "down".to_owned(),
        };

        let mut parts = vec![state, self.chart_title.clone()];
        let mut stores = nodes.iter().filter_map(BrokerEvidence::store);
        if let Some(store) = stores.find(|store| *store != MetadataStore::Blank) {
            parts.push(store.word().to_owned());
        }
        parts.push(format!("{} of {} brokers read", self.evidence.readings().count(), nodes.len()));
        parts.join(" · ")
    }

    /// Only what it takes to choose a strategy.
    pub(super) fn brief_page(&self) -> Page {
        if self.verdict() == HealthVerdict::Unhealthy && !self.evidence.healthy() {
            // With brokers out of reach, which one is newest is no longer the question.
            let has_absent = self.evidence.nodes.iter().any(|node| node.absence.is_some());
            self.evidence_page(if has_absent { Vec::new() } else { self.conclusion() })
        } else {
            self.page()
        }
    }

    fn evidence_page(&self, details: Vec<Fact>) -> Page {
        let Evidence { nodes, conclusion, .. } = self.evidence;
        let mut page = Page::new();
        page.table(
            Table::new(nodes.iter().map(|node| broker_row(node, conclusion, !details.is_empty())))
                .indent(2),
        );

        let facts: Vec<Fact> = details.into_iter().chain(self.warnings()).collect();
        if !facts.is_empty() {
            let rows = facts.into_iter().map(|fact| [Text::from(fact.label), fact.text]);
            page.blank();
            page.table(Table::new(rows).indent(2));
        }
        page
    }

    /// The records behind the conclusion, and how they were read.
    fn details(&self) -> Vec<Fact> {
        let nodes = &self.evidence.nodes;
        let mut facts = self.conclusion();
        if let Conclusion::Mnesia(order) = &self.evidence.conclusion {
            let records = order.records.iter().filter(|it| order.newest.contains(&it.witness));
            for StopRecord { witness, stopped, at, place } in records {
                let time = at.map(|at| format!(" at {at}")).unwrap_or_default();
                let text = format!("{witness} saw {stopped} stop{time} ({place})");
                facts.push(Fact::new("record", text));
            }
            facts.push(Fact::new("all at once", describe_start_together(order, nodes)));
        }

        let saved = nodes.iter().filter(|node| node.origin != ReadingSource::Now);
        if let Some(at) = saved.filter_map(|node| Some(node.reading.as_ref()?.taken)).min() {
            facts.push(Fact::new("first read", format!("{at} (ConfigMap {})", self.saved_in)));
        }
        if !self.readers.is_empty() {
            let readers = self.readers.join(", ");
            let text = format!("{readers} (created to read volumes, then deleted)");
            facts.push(Fact::new("helper pods", text));
        }
        facts
    }

    /// Which broker has the newest data, and why.
    fn conclusion(&self) -> Vec<Fact> {
        let damaged = self.evidence.pods_where(BrokerEvidence::has_lost_metadata);
        let why = Reason::of(self.evidence).message;

        match &self.evidence.conclusion {
            Conclusion::Running(_) | Conclusion::Mixed if !damaged.is_empty() => vec![
                Fact::new("no metadata", format!("{}: {why}", damaged.join(", "))),
                Fact::new("moved to", "the Khepri stores on the volumes"),
            ],
            Conclusion::Running(running) => {
                vec![Fact::new("newest", format!("{}: {why}", running.join(", ")))]
            }
            Conclusion::Mnesia(order) => order_facts(order, why),
            Conclusion::Khepri(quorum)
                if quorum.majority() || self.evidence.unknown().next().is_none() =>
            {
                quorum_facts(quorum, why)
            }
            Conclusion::Blank => vec![Fact::new("newest", format!("none: {why}"))],
            Conclusion::Khepri(_) | Conclusion::Mixed | Conclusion::Unread => {
                vec![Fact::new("newest", text![Style::Warning.text("unknown"), ": ", why])]
            }
        }
    }

    fn warnings(&self) -> Vec<Fact> {
        let mut warnings = volume_warnings(self.evidence);

        let mut failed: Vec<&FailedRead> = self.failed.iter().collect();
        let mut has_quoted_obstacle = false;
        for node in &self.evidence.nodes {
            let Some(why) = &node.unread else { continue };
            match node.absence {
                None => warnings.push(Fact::new("not read", format!("{}: {why}", node.pod))),
                // The other pods' messages would only differ in their names.
                Some(Absence::Blocked) if !has_quoted_obstacle => {
                    warnings.push(Fact::new("obstacle", format!("{}: {why}", node.pod)));
                    has_quoted_obstacle = true;
                }
                Some(_) => {}
            }

            // That line already covers this broker's failed reads.
            failed.retain(|failed| failed.read != Read::Broker(node.pod.clone()));
        }
        for FailedRead { read, reason, .. } in failed {
            warnings.push(Fact::new("not read", format!("{read}: {reason}")));
        }

        // Deduplicate and sort the hints.
        let hints = self.failed.iter().flat_map(|failed| &failed.hints);
        let hints: BTreeMap<String, &Text> = hints.map(|hint| (hint.to_string(), hint)).collect();
        warnings.extend(hints.into_values().map(|hint| Fact::new("fix", hint)));
        warnings
    }
}

/// Warns about anything on the volumes that would affect or prevent the next start.
fn volume_warnings(evidence: &Evidence) -> Vec<Fact> {
    let mut warnings = Vec::new();

    if evidence.readings().any(|reading| reading.store != MetadataStore::Blank) {
        for pod in evidence.pods_where(BrokerEvidence::is_blank) {
            warnings.push(Fact::new("blank", describe_blank_volume(&pod, evidence)));
        }
    }

    let forced = evidence
        .pods_where(|node| node.reading.as_ref().is_some_and(|reading| reading.force_load))
        .join(", ");
    if !forced.is_empty() {
        let text =
            format!("{forced} will force-boot on the next start because of a `force_load` file");
        warnings.push(Fact::new("force boot", text));
    }

    let locked = evidence.pods_where(BrokerEvidence::has_upgrade_lock).join(", ");
    if !locked.is_empty() {
        let text = format!(
            "{locked} can't start because an interrupted schema upgrade left a lock file, \
             which the recovery will remove"
        );
        warnings.push(Fact::new("lock file", text));
    }

    let cookies: BTreeSet<&String> =
        evidence.readings().filter_map(|reading| reading.cookie.as_ref()).collect();
    if cookies.len() > 1 {
        let text = "the brokers' Erlang cookies differ, so they cannot connect to each other";
        warnings.push(Fact::new("cookies", text));
    }
    warnings
}

/// Describes a blank volume. With Mnesia, a broker must not start on one while the others still
/// list it as a member.
fn describe_blank_volume(pod: &str, evidence: &Evidence) -> String {
    let membership = match evidence.known_as_member_by(pod).as_deref() {
        None => String::new(),
        Some([]) => "; none of the brokers that could be read list it as a member".to_owned(),
        Some([other]) => format!("; {other} still lists it as a member"),
        Some(others) => format!("; {} still list it as a member", others.join(", ")),
    };
    format!("{pod} has an empty volume{membership}")
}

/// Draws the shutdown order on one line if the brokers stopped group by group, and otherwise as one
/// line per known pair.
fn draw_order(order: &ShutdownOrder) -> Vec<String> {
    let mut oldest_first: Vec<&str> = order.rank.iter().map(String::as_str).collect();
    oldest_first.sort_by_key(|pod| (Reverse(order.outlived_by(pod)), *pod));
    let groups: Vec<&[&str]> = oldest_first
        .chunk_by(|pod, next| order.outlived_by(pod) == order.outlived_by(next))
        .collect();

    let stopped_in_groups = groups.windows(2).all(|pair| {
        pair[0].iter().all(|first| pair[1].iter().all(|then| order.is_before(first, then)))
    });
    if stopped_in_groups {
        let groups: Vec<String> = groups.iter().map(|group| group.join(" ··· ")).collect();
        return vec![groups.join(" ──► ")];
    }

    let mut lines: Vec<String> =
        order.before.iter().map(|(first, then)| format!("{first} ──► {then}")).collect();
    for pod in &order.rank {
        if !order.before.iter().any(|(first, then)| first == pod || then == pod) {
            lines.push(format!("{pod} ···     stop time unknown"));
        }
    }
    lines
}

fn broker_row(node: &BrokerEvidence, conclusion: &Conclusion, is_ranked: bool) -> Vec<String> {
    let mut row = vec![node.pod.clone(), node.state.clone()];
    if *conclusion == Conclusion::Mixed {
        row.extend(node.store().map(|store| store.word().to_owned()));
    } else if let Some(raft) = node.reading.as_ref().and_then(BrokerReading::raft)
        && is_ranked
    {
        row.push(format!("log ends at term {}, index {}", raft.term, raft.last_index));
    }
    row
}

fn order_facts(order: &ShutdownOrder, why: String) -> Vec<Fact> {
    let is_undecided = order.confidence == Confidence::Tie && order.missing_evidence().is_some();
    let newest = if order.newest.is_empty() || is_undecided {
        Style::Warning.text("unknown")
    } else if order.confidence == Confidence::Tie {
        format!("{} (tied)", order.newest.join(" or ")).into()
    } else {
        format!("{} ({})", order.newest.join(", "), order.confidence.word()).into()
    };

    let mut facts = vec![Fact::new("newest", newest), Fact::new("why", why)];
    if !order.contradictions.is_empty() {
        let pairs =
            order.contradictions.iter().map(|(first, then)| format!("{first} before {then}"));
        facts.push(Fact::new("contradiction", Text::join(pairs, ", ")));
    }
    facts
}

fn describe_start_together(order: &ShutdownOrder, nodes: &[BrokerEvidence]) -> String {
    if nodes.iter().any(|node| node.is_blank() && order.rank.contains(&node.pod)) {
        return "unsafe until the lost member is forgotten, because it could start as a \
             separate, empty broker"
            .to_owned();
    }

    if order.missing_evidence().is_some() {
        return "unknown until every volume has been read".to_owned();
    }

    let copy = if !order.together_is_safe() {
        &format!("{}'s copy, losing any queues and users declared after it stopped", order.lowest)
    } else if order.newest.len() == 1 {
        "the newest copy"
    } else {
        "one of the newest copies"
    };
    format!("starting all brokers together would load {copy}")
}

fn quorum_facts(quorum: &Quorum, why: String) -> Vec<Fact> {
    if quorum.majority() {
        return vec![Fact::new("newest", why)];
    }

    let first = quorum.with_data.first().cloned().unwrap_or_default();
    let newest = if quorum.with_data.len() == 1 {
        format!("{first}, the only volume left")
    } else if quorum.ranked {
        format!("{first}, whose log is furthest ahead")
    } else {
        format!(
            "{} (their logs can be compared once they're waiting to boot)",
            quorum.with_data.join(" or ")
        )
    };
    vec![Fact::new("newest", newest), Fact::new("why", why)]
}
