//! Places the symptoms and the last change in `doctor`'s report, so that each fact appears once.

use super::causes::FindingGroup;
use crate::diagnosis::catalog::{self, Origin};
use crate::diagnosis::doctor::rules;
use crate::diagnosis::doctor::snapshot::client_log::RECENT;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::symptoms;
use crate::diagnosis::symptoms::{Symptom, SymptomSource};
use crate::live::failed_read::Read;
use crate::rabbitmq::log::digest::{covers, lasting_errors, readable};

/// Shorter evidence could be part of an unrelated symptom by chance.
const MIN_EXCERPT_LEN: usize = 30;
const MAX_TERM_LEN: usize = 400;

/// Facts that no finding accounts for.
pub(crate) struct Aside {
    pub(crate) title: String,
    pub(crate) lines: Vec<String>,
}

/// A serving broker's only symptoms are lasting errors that the catalog doesn't know.
pub(crate) fn symptoms_of(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Vec<Symptom> {
    let observed = snapshot.observed(broker);
    if broker.is_in_trouble(snapshot) {
        return observed.symptoms(&broker.details);
    }

    let origins = [Origin::Broker, Origin::Client, Origin::Loss, Origin::LossOfCopy, Origin::Rule];
    let mut symptoms: Vec<Symptom> =
        lasting_errors(&observed.logs.current, snapshot.now.plus(-RECENT))
            .into_iter()
            .filter(|error| catalog::find(&origins, std::slice::from_ref(&error.text)).is_none())
            .map(|error| Symptom::quoting(SymptomSource::Log, error))
            .collect();

    // Kubernetes' own probes may show why mqctl got no response from a ready pod.
    let read = Read::Broker(broker.name().to_owned());
    let mut failed = snapshot.failed_reads.iter();
    let has_tried = failed.any(|it| it.read == read && it.missing_permission().is_none());
    if has_tried && broker.probe.answer.is_none() {
        symptoms.extend(observed.warnings());
    }
    symptoms
}

/// Adds each broker's symptoms to the first error about it, and returns what's left over.
/// `symptoms` has one entry per broker.
pub(crate) fn place(
    snapshot: &Snapshot,
    symptoms: &[Vec<Symptom>],
    groups: &mut [FindingGroup],
) -> Vec<Aside> {
    let mut asides: Vec<Aside> = Vec::new();
    for (broker, symptoms) in snapshot.brokers.iter().zip(symptoms) {
        let pod = broker.name();

        let findings = groups.iter().map(|group| &group.finding);
        let shown = findings.flat_map(|finding| finding.evidence.iter().chain([&finding.title]));
        let shown: Vec<&String> = shown.chain(asides.iter().flat_map(|it| &it.lines)).collect();
        let new: Vec<&Symptom> =
            symptoms.iter().filter(|it| !shown.iter().any(|line| it.is_in(line))).collect();

        let cause = groups.iter_mut().find(|FindingGroup { finding, consequences, .. }| {
            finding.is_error() && consequences.iter().chain([finding]).any(|it| it.is_about(pod))
        });
        if let Some(group) = cause {
            add_evidence(&mut group.finding, pod, &new);
        } else if !new.is_empty() {
            let guess = symptoms::guess(symptoms);
            let title = match (broker.is_in_trouble(snapshot), &guess) {
                (true, _) => format!("{pod} isn't serving clients"),
                (false, Some(_)) => format!("{pod} is running, but keeps logging errors"),
                (false, None) => {
                    format!("{pod} is running, but has errors that mqctl doesn't recognize")
                }
            };
            let lines = new.iter().map(ToString::to_string).chain(guess).collect();
            asides.push(Aside { title, lines });
        }
    }

    // Rules quote whole Erlang terms. Shortening them any earlier would hide duplicates.
    let evidence = groups.iter_mut().flat_map(|group| &mut group.finding.evidence);
    for term in evidence.filter(|line| line.len() > MAX_TERM_LEN && line.contains(",{")) {
        *term = readable(term);
    }

    let change = snapshot.last_change.iter().map(|it| (it.title(snapshot.now), it.lines()));
    let edits =
        snapshot.manual_edits.iter().map(|it| ("changed outside Helm:".to_owned(), it.lines()));
    for (title, lines) in change.chain(edits) {
        let is_explained =
            |it: &FindingGroup| rules::is_explained_by_rotation(snapshot, &it.finding);
        let has_cause = groups.iter().any(is_explained);

        // A restart only brings an old password to light, so the change behind it isn't to blame.
        match groups.iter_mut().find(|group| group.failing_now && !is_explained(group)) {
            Some(FindingGroup { finding, .. }) => {
                finding.evidence.push(title);
                finding.evidence.extend(lines.iter().map(|line| format!("  {line}")));
            }
            None if has_cause => {}
            None => asides.push(Aside { title, lines }),
        }
    }
    asides
}

fn add_evidence(finding: &mut Finding, pod: &str, symptoms: &[&Symptom]) {
    // A rule may have quoted an excerpt from a message that we now show in full.
    finding.evidence.retain(|line| {
        let excerpt = line.split_once(": ").map_or("", |(_label, excerpt)| excerpt);
        let mut messages = symptoms.iter().filter(|it| it.source != SymptomSource::Exit);
        excerpt.len() < MIN_EXCERPT_LEN || !messages.any(|it| covers(&it.text, excerpt))
    });

    let prefix = if finding.subjects == [pod] { String::new() } else { format!("{pod} ") };
    finding.evidence.extend(symptoms.iter().map(|symptom| format!("{prefix}{symptom}")));
}
