//! The page that `recover` prints about an outage: the order in which the brokers stopped, and what was read. Pure.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::evidence::{Evidence, NodeEvidence, Quorum, ReadingSource, Verdict};
use super::node_reading::MetadataStore;
use super::reason::reason;
use super::shutdown_order::{Confidence, ShutdownOrder};
use crate::terminal::output::table;
use crate::tools::target::Target;
use crate::tools::verdict::{self, FailedRead, Verdict as Health};

/// The input of the page.
pub(crate) struct Page<'a> {
    pub(crate) target: &'a Target,
    /// Chart and version.
    pub(crate) about: String,
    pub(crate) evidence: &'a Evidence,
    /// The ConfigMap in which the first readings are saved.
    pub(crate) saved_in: &'a str,
    /// Reads without a usable answer.
    pub(crate) failed: &'a [FailedRead],
    /// Helper pods that were created to read volumes, and deleted again.
    pub(crate) readers: &'a [String],
}

impl Page<'_> {
    pub(crate) fn to_text(&self) -> String {
        let head = self.target.headline();
        match self.verdict() {
            Health::Healthy => {
                return format!("{head}     healthy · all {} brokers run", self.evidence.nodes.len());
            }
            Health::Unknown => {
                let head = format!("{head}     unknown: no broker is known to have stopped; nothing was changed");
                return std::iter::once(head).chain(verdict::lines(self.failed)).collect::<Vec<_>>().join("\n");
            }
            Health::Unhealthy => {}
        }
        let mut lines = vec![format!("{head}     {}", self.about()), String::new(), self.source(), String::new()];
        let indented = |line: String| format!("  {line}").trim_end().to_owned();
        if let Verdict::Mnesia(order) = &self.evidence.verdict {
            lines.extend(draw_order(order).into_iter().map(indented));
            lines.push(String::new());
        }
        lines.extend(self.nodes().into_iter().map(indented));
        lines.push(String::new());
        lines.extend(table(&self.facts()).into_iter().map(indented));
        lines.join("\n")
    }

    /// Returns the verdict. A broker that is ready for Kubernetes but did not answer mqctl counts as a failed read.
    pub(crate) fn verdict(&self) -> Health {
        Health::new(!self.evidence.healthy(), self.failed)
    }

    fn about(&self) -> String {
        let nodes = &self.evidence.nodes;
        let stores = nodes.iter().filter_map(NodeEvidence::store).filter(|store| *store != MetadataStore::Blank);
        let store = stores.map(MetadataStore::word).next().map(|word| format!(" · {word}")).unwrap_or_default();
        let read = self.evidence.readings().count();
        let state = match &self.evidence.verdict {
            Verdict::Running(running) => format!("{} of {} brokers run", running.len(), nodes.len()),
            _ => "down".to_owned(),
        };
        format!("unhealthy: {state} · {}{store} · {read} of {} brokers read", self.about, nodes.len())
    }

    /// Returns the heading, which says when the evidence was read and where it is saved.
    fn source(&self) -> String {
        let first = self.evidence.nodes.iter().filter(|node| node.origin != ReadingSource::Now);
        let first = first.filter_map(|node| node.reading.as_ref()).map(|reading| reading.taken).min();
        first.map_or_else(
            || "evidence".to_owned(),
            |at| format!("evidence (first read at {at}, saved in ConfigMap {})", self.saved_in),
        )
    }

    fn nodes(&self) -> Vec<String> {
        let khepri = matches!(self.evidence.verdict, Verdict::Khepri(_));
        let column = if khepri { "end of log" } else { "saw running" };
        let head = ["broker", "state", "store", "last change", column, "read"].map(str::to_owned).to_vec();
        let rows = self.evidence.nodes.iter().map(row);
        table(&std::iter::once(head).chain(rows).collect::<Vec<_>>())
    }

    fn facts(&self) -> Vec<Vec<String>> {
        let row = |(what, text): (&str, String)| vec![what.to_owned(), text];
        let damaged: Vec<&str> = self.evidence.without_metadata().map(|node| node.pod.as_str()).collect();
        let (_, why) = reason(self.evidence);
        let verdict = match &self.evidence.verdict {
            Verdict::Running(_) | Verdict::Mixed if !damaged.is_empty() => vec![
                ("no metadata", format!("{}: {why}", damaged.join(", "))),
                ("moved to", "the Khepri stores on the volumes".to_owned()),
            ],
            Verdict::Running(running) => vec![("newest", format!("{}: {why}", running.join(", ")))],
            Verdict::Mnesia(order) => order_facts(order, why, &self.evidence.nodes),
            Verdict::Khepri(quorum) => quorum_facts(quorum, why),
            Verdict::Blank => vec![("newest", format!("none: {why}"))],
            Verdict::Mixed | Verdict::Unread => vec![("newest", format!("unknown: {why}"))],
        };
        verdict.into_iter().chain(self.warnings()).map(row).collect()
    }

    fn warnings(&self) -> Vec<(&'static str, String)> {
        let evidence = self.evidence;
        let mut warnings = Vec::new();
        if evidence.readings().any(|reading| reading.store != MetadataStore::Blank) {
            for pod in evidence.pods_where(NodeEvidence::is_blank) {
                warnings.push(("blank", describe_blank_volume(&pod, evidence.known_as_member_by(&pod).as_deref())));
            }
        }
        let forced = evidence.pods_where(|node| node.reading.as_ref().is_some_and(|r| r.force_load)).join(", ");
        if !forced.is_empty() {
            let text = format!("{forced}: the file force_load makes the next start load its own copy");
            warnings.push(("force boot", text));
        }
        let locked = evidence.pods_where(|node| node.reading.as_ref().is_some_and(|r| r.upgrade_lock)).join(", ");
        if !locked.is_empty() {
            let text = "a schema upgrade was interrupted, and its lock file prevents each start; a recovery removes it";
            warnings.push(("lock file", format!("{locked}: {text}")));
        }
        let cookies: BTreeSet<&String> = evidence.readings().filter_map(|reading| reading.cookie.as_ref()).collect();
        if cookies.len() > 1 {
            let text = "the brokers' Erlang cookies differ, so they cannot connect to each other";
            warnings.push(("cookies", text.to_owned()));
        }
        if !self.readers.is_empty() {
            let text = format!("{}: created to read volumes, deleted again", self.readers.join(", "));
            warnings.push(("helper pods", text));
        }
        let mut failed: Vec<&FailedRead> = self.failed.iter().collect();
        for node in &evidence.nodes {
            let Some(why) = &node.unread else { continue };
            warnings.push(("not read", format!("{}: {why}", node.pod)));
            // That line already names the failed reads of this broker.
            failed.retain(|failed| !failed.read.ends_with(&format!(" {}", node.pod)));
        }
        warnings.extend(failed.iter().map(|failed| ("not read", format!("{}: {}", failed.read, failed.reason))));
        let hints: BTreeSet<&String> = self.failed.iter().flat_map(|failed| &failed.hints).collect();
        warnings.extend(hints.into_iter().map(|hint| ("fix", hint.clone())));
        warnings
    }

    pub(crate) fn to_json(&self) -> Value {
        let nodes: Vec<Value> = self.evidence.nodes.iter().map(|node| node_json(node, self.evidence)).collect();
        let warnings: Vec<String> = self.warnings().iter().map(|(what, text)| format!("{what}: {text}")).collect();
        let mut page = json!({
            "apiVersion": "mqctl/v1", "kind": "Evidence", "target": self.target, "taken": self.evidence.taken,
            "verdict": self.verdict().word(), "healthy": self.verdict() == Health::Healthy,
            "failedReads": self.failed, "nodes": nodes,
            "keptIn": self.saved_in, "helperPods": self.readers, "warnings": warnings,
            "message": self.facts().first().map(|row| row.join(": ")),
        });
        page["evidence"] = match &self.evidence.verdict {
            Verdict::Running(nodes) => json!({"kind": "running", "nodes": nodes}),
            Verdict::Mnesia(order) => order_json(order),
            Verdict::Khepri(quorum) => quorum_json(quorum),
            Verdict::Blank => json!({"kind": "blank"}),
            Verdict::Mixed => json!({"kind": "mixed"}),
            Verdict::Unread => json!({"kind": "unread"}),
        };
        let (code, message) = reason(self.evidence);
        page["evidence"]["why"] = json!({"code": code, "message": message});
        page
    }
}

/// Describes a blank volume. On Mnesia, a broker that others still list as a member must not start on such a volume.
fn describe_blank_volume(pod: &str, counted_by: Option<&[&str]>) -> String {
    let count = match counted_by {
        None => String::new(),
        Some([]) => "; no broker that was read lists it as a member".to_owned(),
        Some([one]) => format!("; {one} still lists it as a member"),
        Some(more) => format!("; {} still list it as a member", more.join(", ")),
    };
    format!("{pod}: its volume is empty{count}")
}

/// Draws the order in which the brokers stopped: in one line if they stopped group by group, or else one line per known
/// pair.
fn draw_order(order: &ShutdownOrder) -> Vec<String> {
    let outlived = |pod: &String| order.before.iter().filter(|(first, _)| first == pod).count();
    let mut oldest_first: Vec<&String> = order.rank.iter().collect();
    oldest_first.sort_by_key(|pod| (std::cmp::Reverse(outlived(pod)), pod.as_str()));
    let groups: Vec<Vec<&String>> =
        oldest_first.chunk_by(|a, b| outlived(a) == outlived(b)).map(<[&String]>::to_vec).collect();
    let follow = |pair: &[Vec<&String>]| pair[0].iter().all(|a| pair[1].iter().all(|b| order.is_before(a, b)));
    let together = |group: &Vec<&String>| group.iter().map(|pod| pod.as_str()).collect::<Vec<_>>().join(" ··· ");
    if groups.windows(2).all(follow) {
        return vec![groups.iter().map(together).collect::<Vec<_>>().join(" ──► ")];
    }
    let mut lines: Vec<String> = order.before.iter().map(|(first, then)| format!("{first} ──► {then}")).collect();
    let alone = |pod: &&String| !order.before.iter().any(|(first, then)| first == *pod || then == *pod);
    lines.extend(order.rank.iter().filter(alone).map(|pod| format!("{pod} ···     when it stopped is unknown")));
    lines
}

fn row(node: &NodeEvidence) -> Vec<String> {
    let Some(reading) = &node.reading else {
        return [&node.pod, &node.state, "-", "-", "-", "no"].map(str::to_owned).to_vec();
    };
    let changed = reading.changed().or(reading.last_boot()).map_or("-".to_owned(), |at| at.to_string());
    // What decides the order: on Khepri the end of the log, on Mnesia the list of running members.
    let position = match reading.raft() {
        Some(raft) => format!("term {}, index {}", raft.term, raft.last_index),
        None => reading.running_at_shutdown.as_ref().map_or("-".to_owned(), |pods| pods.join(", ")),
    };
    let origin = match node.origin {
        ReadingSource::Now => "now".to_owned(),
        ReadingSource::Kept => format!("first at {}", reading.taken),
        ReadingSource::Rewritten => format!("first at {}; rewritten since", reading.taken),
    };
    vec![node.pod.clone(), node.state.clone(), reading.store.word().to_owned(), changed, position, origin]
}

fn order_facts(order: &ShutdownOrder, why: String, nodes: &[NodeEvidence]) -> Vec<(&'static str, String)> {
    let mut facts = match order.confidence {
        _ if order.newest.is_empty() => vec![("newest", "unknown".to_owned())],
        Confidence::Tie => vec![("newest", format!("{}: a tie", order.newest.join(" or ")))],
        confidence => vec![("newest", format!("{}: {}", order.newest.join(", "), confidence.word()))],
    };
    facts.push(("why", why));
    if !order.contradictions.is_empty() {
        let pairs: Vec<String> = order.contradictions.iter().map(|(a, b)| format!("{a} before {b}")).collect();
        facts.push(("contradiction", pairs.join(", ")));
    }
    facts.push(("all at once", together(order, nodes)));
    facts
}

/// Describes what happens if all brokers start together.
fn together(order: &ShutdownOrder, nodes: &[NodeEvidence]) -> String {
    let lowest = &order.lowest;
    if nodes.iter().any(|node| node.is_blank() && order.rank.contains(&node.pod)) {
        return "not before the lost member is forgotten: it may start as a separate, empty broker".to_owned();
    }
    if order.together_is_safe() {
        let one = if order.newest.len() == 1 { "the newest copy" } else { "one of the newest copies" };
        return format!("starting all brokers together loads {one}");
    }
    format!(
        "starting all brokers together loads the copy of {lowest}: queues and users declared after it stopped would be lost"
    )
}

fn quorum_facts(quorum: &Quorum, why: String) -> Vec<(&'static str, String)> {
    if quorum.majority() {
        return vec![("newest", why)];
    }
    let first = quorum.with_data.first().cloned().unwrap_or_default();
    let rank = match (quorum.with_data.len(), quorum.ranked) {
        (1, _) => format!("{first}, the only volume left"),
        (_, true) => format!("{first}, whose log goes furthest"),
        (_, false) => format!("{}: their logs can be compared while they wait", quorum.with_data.join(" or ")),
    };
    vec![("newest", rank), ("why", why)]
}

fn order_json(order: &ShutdownOrder) -> Value {
    let pair = |(first, then): &(String, String)| json!({"first": first, "then": then});
    json!({
        "kind": "mnesia", "confidence": order.confidence.word(), "winner": order.newest.first(),
        "runnerUp": order.runner_up(), "newest": order.newest, "lowestName": order.lowest,
        "lowestMayBeNewest": order.newest.contains(&order.lowest), "togetherIsSafe": order.together_is_safe(),
        "stoppedBefore": order.before.iter().map(pair).collect::<Vec<_>>(),
        "contradictions": order.contradictions.iter().map(pair).collect::<Vec<_>>(),
    })
}

fn quorum_json(quorum: &Quorum) -> Value {
    json!({
        "kind": "khepri", "members": quorum.members, "there": quorum.with_data, "majority": quorum.majority(),
        "confidence": quorum.confidence().word(), "winner": quorum.with_data.first(), "runnerUp": quorum.with_data.get(1),
    })
}

fn node_json(node: &NodeEvidence, evidence: &Evidence) -> Value {
    json!({
        "pod": node.pod, "state": node.state, "running": node.runs, "startedAt": node.started,
        "origin": node.origin, "reading": node.reading, "unread": node.unread, "countedBy": evidence.known_as_member_by(&node.pod),
    })
}
