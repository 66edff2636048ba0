//! The order in which the brokers stopped, derived from what each of them saw, and how certain it is. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::evidence::NodeEvidence;
use super::node_reading::{MetadataStore, NodeReading, PeerEvent};
use crate::tools::timestamp::Timestamp;

/// How certain it is which broker has the newest data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Confidence {
    /// One broker outlived all others, and no evidence is missing.
    Certain,
    /// Only one broker can be the newest, but evidence of another one is missing.
    Likely,
    /// Several brokers may have stopped last.
    Tie,
}

impl Confidence {
    pub fn word(self) -> &'static str {
        match self {
            Self::Certain => "certain",
            Self::Likely => "likely",
            Self::Tie => "tie",
        }
    }
}

/// What is known of a full shutdown of brokers on Mnesia.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShutdownOrder {
    /// All pairs in which the first broker stopped before the second.
    pub before: BTreeSet<(String, String)>,
    /// Pairs in which each broker recorded that it outlived the other. The cause is a network partition, or rewritten
    /// files.
    pub contradictions: BTreeSet<(String, String)>,
    /// The brokers that no other broker is known to have outlived, and whose volumes are not blank.
    pub newest: Vec<String>,
    /// All members. Those that are most likely the newest come first.
    pub rank: Vec<String>,
    /// The broker with the lowest name. If all brokers start together and none recorded that it stopped last, they load
    /// the copy of this one.
    pub lowest: String,
    /// Members without any evidence. Each of them may be the newest.
    pub unread: BTreeSet<String>,
    pub confidence: Confidence,
}

/// Seconds by which the clocks of Kubernetes nodes may differ. A start takes as long.
const CLOCK_SKEW: i64 = 30;

impl ShutdownOrder {
    /// Derives the order for brokers that are all stopped. A member that is missing from `nodes` counts as unread.
    pub fn from_nodes(nodes: &[NodeEvidence]) -> Self {
        let read: Vec<&NodeReading> = nodes.iter().filter_map(mnesia_reading).collect();
        let members = members(nodes, &read);
        let before = known_stops(nodes, &read, &members);
        let both = |(a, b): &&(String, String)| before.contains(&(b.clone(), a.clone()));
        let contradictions: BTreeSet<_> = before.iter().filter(both).cloned().collect();
        let before: BTreeSet<_> = before.difference(&contradictions).cloned().collect();
        let has_data = |pod: &&String| !nodes.iter().any(|node| node.pod == **pod && node.is_blank());
        let outlived = |pod: &String| before.iter().filter(|(first, _)| first == pod).count();
        let newest: Vec<&String> = members.iter().filter(|pod| outlived(pod) == 0).collect();
        let with_data: Vec<String> = newest.iter().copied().filter(has_data).cloned().collect();
        let mut rank: Vec<String> = members.iter().cloned().collect();
        rank.sort_by_cached_key(|pod| rank_of(pod, outlived(pod), &read, earliest_start(nodes)));
        let is_read = |pod: &str| nodes.iter().any(|node| node.pod == pod && node.reading.is_some());
        Self {
            confidence: confidence(&newest, &with_data, &before, members.len()),
            lowest: members.first().cloned().unwrap_or_default(),
            newest: rank.iter().filter(|pod| with_data.contains(pod)).cloned().collect(),
            unread: members.iter().filter(|pod| !is_read(pod)).cloned().collect(),
            rank,
            contradictions,
            before,
        }
    }

    /// Returns the best broker after the newest one.
    pub fn runner_up(&self) -> Option<&String> {
        self.rank.iter().find(|pod| self.newest.first() != Some(*pod))
    }

    /// Returns whether `first` is known to have stopped before `then`.
    pub fn is_before(&self, first: &str, then: &str) -> bool {
        self.before.contains(&(first.to_owned(), then.to_owned()))
    }

    /// Returns whether a start of all brokers together loads one of the newest copies. If only one broker can be the
    /// newest, it loads its copy at once. Otherwise the broker with the lowest name does.
    pub fn together_is_safe(&self) -> bool {
        let all_read = self.newest.iter().all(|pod| !self.unread.contains(pod));
        self.confidence == Confidence::Certain || (all_read && self.newest.contains(&self.lowest))
    }
}

fn mnesia_reading(node: &NodeEvidence) -> Option<&NodeReading> {
    node.reading.as_ref().filter(|reading| reading.store == MetadataStore::Mnesia)
}

/// Returns the members that Mnesia lists, including those whose volumes are lost. A pod that never joined is not
/// listed. Without any list, all pods count as members.
fn members(nodes: &[NodeEvidence], read: &[&NodeReading]) -> BTreeSet<String> {
    let listed: BTreeSet<String> = read.iter().flat_map(|reading| reading.members.iter().cloned()).collect();
    if listed.is_empty() { nodes.iter().map(|node| node.pod.clone()).collect() } else { listed }
}

/// Returns the time since which waiting brokers may have rewritten their files.
fn earliest_start(nodes: &[NodeEvidence]) -> Option<Timestamp> {
    let forgot = |reading: &&NodeReading| reading.is_missing_from_own_list();
    let rewritten = nodes
        .iter()
        .filter_map(mnesia_reading)
        .filter(forgot)
        .filter_map(|r| Some(r.member_list_time()?.plus(-CLOCK_SKEW)));
    nodes.iter().filter_map(|node| node.started).chain(rewritten).min()
}

/// Where a broker has recorded that a peer stopped.
#[derive(Clone, Copy)]
enum Record {
    Volume,
    Log,
}

/// Returns all pairs in which the first broker stopped before the second. Logs can complete the order that the volumes
/// show. If they contradict it they are ignored, because they are text that clients can write into.
fn known_stops(
    nodes: &[NodeEvidence],
    read: &[&NodeReading],
    members: &BTreeSet<String>,
) -> BTreeSet<(String, String)> {
    let by_volumes = transitive_closure(observed_stops(nodes, read, members, Record::Volume));
    let with_logs = transitive_closure(&by_volumes | &observed_stops(nodes, read, members, Record::Log));

    let is_reversed = |(first, then): &(String, String)| by_volumes.contains(&(then.clone(), first.clone()));
    if with_logs.difference(&by_volumes).any(is_reversed) { by_volumes } else { with_logs }
}

/// Returns every pair `(first, then)` in which the broker `then` itself saw `first` stop.
fn observed_stops(
    nodes: &[NodeEvidence],
    read: &[&NodeReading],
    members: &BTreeSet<String>,
    record: Record,
) -> BTreeSet<(String, String)> {
    let start = earliest_start(nodes);
    let started = nodes.iter().filter(|node| node.started.is_some()).count();
    let booted = |pod: &String| read.iter().find(|reading| reading.pod == *pod).and_then(|reading| reading.last_boot());
    let mut before = BTreeSet::new();
    for reading in read {
        // A broker that waits alone rewrites its list without changing it.
        let alone = started == 1 && nodes.iter().any(|node| node.pod == reading.pod && node.started.is_some());
        let mut seen = match record {
            Record::Volume => stopped_peers(reading, start, alone, members),
            Record::Log => logged_stops(reading, start),
        };
        seen.retain(|(pod, _)| members.contains(pod) && *pod != reading.pod);
        // A broker that booted after a peer saw it stop has run since.
        let holds = |(pod, at): &(String, Option<Timestamp>)| {
            booted(pod).zip(*at).is_none_or(|(b, at)| b <= at.plus(CLOCK_SKEW))
        };
        before.extend(seen.into_iter().filter(holds).map(|(pod, _)| (pod, reading.pod.clone())));
    }
    before
}

/// Returns the members that this broker saw stop and not come back, and when.
fn stopped_peers(
    reading: &NodeReading,
    start: Option<Timestamp>,
    alone: bool,
    members: &BTreeSet<String>,
) -> Vec<(String, Option<Timestamp>)> {
    let untouched = |at: Option<Timestamp>| start.zip(at).is_none_or(|(start, at)| at < start);
    let mut gone = Vec::new();
    if let Some(list) = &reading.running_at_shutdown
        && !reading.is_missing_from_own_list()
        && (alone || untouched(reading.member_list_time()))
    {
        let at = reading.member_list_time();
        gone.extend(members.iter().filter(|pod| !list.contains(pod)).map(|pod| (pod.clone(), at)));
    }
    let stops = last_events(&reading.peer_events, start).into_values().filter(|event| event.down);
    gone.extend(stops.map(|event| (event.peer.clone(), Some(event.at))));
    // Without a log, Mnesia's list of stopped peers counts. It has no times, and is emptied if brokers wait together.
    if reading.peer_events.is_empty() && alone {
        let downs = reading.vm.as_ref().and_then(|vm| vm.downs.clone()).unwrap_or_default();
        gone.extend(downs.into_iter().map(|pod| (pod, None)));
    }
    gone
}

/// Returns the peers whose stop only the broker's log shows, and when. Mnesia's last record may not have reached the
/// volume.
fn logged_stops(reading: &NodeReading, start: Option<Timestamp>) -> Vec<(String, Option<Timestamp>)> {
    let on_volume = last_events(&reading.peer_events, start);
    let logged = last_events(reading.last_run.as_ref().map_or(&[][..], |run| &run.peer_events), start);

    let is_newer = |event: &PeerEvent| on_volume.get(event.peer.as_str()).is_none_or(|known| known.at <= event.at);
    let stops = logged.into_values().filter(|event| event.down && is_newer(event));
    stops.map(|event| (event.peer.clone(), Some(event.at))).collect()
}

/// Returns the last event about each peer before `start`. The events are in the order of their times.
fn last_events(events: &[PeerEvent], start: Option<Timestamp>) -> BTreeMap<&str, &PeerEvent> {
    let untouched = events.iter().filter(|event| start.is_none_or(|start| event.at < start));
    untouched.map(|event| (event.peer.as_str(), event)).collect()
}

/// Adds the indirect pairs: if A stopped before B, and B before C, then A stopped before C.
fn transitive_closure(mut before: BTreeSet<(String, String)>) -> BTreeSet<(String, String)> {
    loop {
        let further: BTreeSet<(String, String)> = before
            .iter()
            .flat_map(|(a, b)| before.iter().filter(move |(c, _)| b == c).map(move |(_, d)| (a.clone(), d.clone())))
            .filter(|pair| pair.0 != pair.1 && !before.contains(pair))
            .collect();
        if further.is_empty() {
            return before;
        }
        before.extend(further);
    }
}

/// The sort key of a broker; the smallest is the newest. It compares by how many brokers it was outlived, whether it
/// was read, when it last changed, and its name.
type Rank = (usize, bool, std::cmp::Reverse<Option<Timestamp>>, String);

fn rank_of(pod: &str, outlived: usize, read: &[&NodeReading], start: Option<Timestamp>) -> Rank {
    let reading = read.iter().find(|reading| reading.pod == pod);
    let untouched = |at: &Timestamp| start.is_none_or(|start| *at < start);
    let lived = reading.and_then(|reading| reading.changed()).filter(untouched);
    // Any client can make a broker log a line, so the end of the log counts only if the volume has no time.
    let logged = reading.and_then(|reading| reading.last_run.as_ref()).map(|run| run.ended);
    (outlived, reading.is_none(), std::cmp::Reverse(lived.or(logged)), pod.to_owned())
}

fn confidence(
    newest: &[&String],
    with_data: &[String],
    before: &BTreeSet<(String, String)>,
    members: usize,
) -> Confidence {
    let [winner] = with_data else { return Confidence::Tie };
    let outlived = before.iter().filter(|(_, then)| then == winner).count();
    if newest.len() == 1 && outlived + 1 == members { Confidence::Certain } else { Confidence::Likely }
}
