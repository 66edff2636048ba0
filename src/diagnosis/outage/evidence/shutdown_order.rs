//! Works out the shutdown order from what each broker saw, and how reliable that order is.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::Serialize;
use strum::IntoStaticStr;

use super::BrokerEvidence;
use super::broker_reading::{BrokerReading, MetadataStore};
use super::last_run::PeerEvent;
use crate::system::timestamp::Timestamp;

/// The allowed clock skew between nodes, in seconds. A start takes about as long.
const CLOCK_SKEW: i64 = 30;

/// Pairs of pods in which the first broker stopped before the second.
type StopPairs = BTreeSet<(String, String)>;

/// How sure mqctl is about which broker has the newest data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, Serialize, JsonSchema)]
#[strum(serialize_all = "lowercase")]
#[serde(rename_all = "lowercase")]
pub enum Confidence {
    /// One broker outlived all others, and no evidence is missing.
    Certain,
    /// Only one broker can be the newest, but evidence from another is missing.
    Likely,
    /// Several brokers may have stopped last.
    Tie,
}

impl Confidence {
    pub fn word(self) -> &'static str {
        self.into()
    }
}

/// What's known about a full shutdown of a Mnesia cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShutdownOrder {
    /// All pairs in which the first broker stopped before the second.
    pub before: StopPairs,
    /// Pairs in which each broker claims to have outlived the other, due to a network partition or
    /// rewritten files.
    pub contradictions: StopPairs,
    /// The brokers that no other broker is known to have outlived, and whose volumes are not blank.
    pub newest: Vec<String>,
    /// All members, starting with the one most likely to be the newest.
    pub rank: Vec<String>,
    /// The broker whose name sorts first. If all brokers start together and none recorded that it
    /// stopped last, they load this broker's copy.
    pub lowest: String,
    /// Members with no evidence. Any of them could be the newest.
    pub unread: BTreeSet<String>,
    pub confidence: Confidence,
    /// One broker certainly stopped last, and Mnesia knows it too, so it boots without waiting.
    pub newest_boots_alone: bool,
    /// The records that the order is based on, one per pair of brokers.
    pub records: Vec<StopRecord>,
}

/// One broker's record of another one stopping.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StopRecord {
    pub witness: String,
    pub stopped: String,
    /// `None` if the record has no timestamp.
    pub at: Option<Timestamp>,
    /// Where the record was found, such as `nodes_running_at_shutdown`.
    pub place: &'static str,
}

impl ShutdownOrder {
    /// Derives the order for brokers that are all stopped. A member that is missing from `nodes`
    /// counts as unread.
    pub fn from_nodes(nodes: &[BrokerEvidence]) -> Self {
        let records = Records::new(nodes);
        let members = &records.members;

        let stop_records = records.known_stops();
        let stops = order_of(&stop_records);
        let (contradictions, before): (StopPairs, StopPairs) =
            stops.iter().cloned().partition(|pair| contains_reversed(&stops, pair));

        let mut rank: Vec<String> = members.iter().cloned().collect();
        rank.sort_by_cached_key(|pod| records.rank_of(pod, &before));

        // The broker that stopped last is no use if its volume is blank.
        let not_outlived: Vec<&String> =
            rank.iter().filter(|pod| count_outlived_by(&before, pod) == 0).collect();
        let newest: Vec<String> =
            not_outlived.iter().copied().filter(|pod| !records.is_blank(pod)).cloned().collect();

        let confidence = match newest.as_slice() {
            [winner] => {
                let stopped_earlier = before.iter().filter(|(_, then)| then == winner).count();
                if not_outlived.len() == 1 && stopped_earlier + 1 == members.len() {
                    Confidence::Certain
                } else {
                    Confidence::Likely
                }
            }
            _ => Confidence::Tie,
        };

        let newest_boots_alone =
            confidence == Confidence::Certain && records.knows_it_was_last(&newest[0]);

        Self {
            newest_boots_alone,
            before,
            contradictions,
            newest,
            rank,
            lowest: members.first().cloned().unwrap_or_default(),
            unread: members.iter().filter(|pod| !records.is_read(pod)).cloned().collect(),
            confidence,
            records: stop_records,
        }
    }

    /// The number of brokers that are known to have stopped after this one.
    pub fn outlived_by(&self, pod: &str) -> usize {
        count_outlived_by(&self.before, pod)
    }

    /// Returns the best broker after the newest one.
    pub fn runner_up(&self) -> Option<&String> {
        self.rank.iter().find(|pod| self.newest.first() != Some(*pod))
    }

    /// Returns whether `first` is known to have stopped before `then`.
    pub fn is_before(&self, first: &str, then: &str) -> bool {
        self.before.contains(&(first.to_owned(), then.to_owned()))
    }

    /// Names the unread brokers that may be the newest. Until they're read, it's unknown what any
    /// start order would lose.
    pub(crate) fn missing_evidence(&self) -> Option<String> {
        let mut unread = self.newest.clone();
        unread.retain(|pod| self.unread.contains(pod));

        let verb = if unread.len() == 1 { "hasn't" } else { "haven't" };
        (!unread.is_empty())
            .then(|| format!("{} may be newer but {verb} been read", unread.join(", ")))
    }

    /// Returns whether starting all brokers together is known to load one of the newest copies. If
    /// one broker knows that it stopped last, it loads its copy immediately. Otherwise the broker whose
    /// name sorts first does.
    pub fn together_is_safe(&self) -> bool {
        let all_read = self.missing_evidence().is_none();
        self.newest_boots_alone || (all_read && self.newest.contains(&self.lowest))
    }
}

/// What the brokers recorded about the shutdown.
struct Records<'a> {
    nodes: &'a [BrokerEvidence],
    /// Readings from the volumes that contain Mnesia files.
    readings: Vec<&'a BrokerReading>,
    /// The members that Mnesia lists, including those whose volumes are lost. A pod that never
    /// joined is not listed. Without any list, all pods count as members.
    members: BTreeSet<String>,
    /// From this time on, waiting brokers may have rewritten their files.
    earliest_start: Option<Timestamp>,
}

/// Where a broker recorded that a peer stopped.
#[derive(Clone, Copy)]
enum Source {
    Volume,
    Log,
}

/// A peer that a broker saw stop, the time if known, and where it was recorded.
type SeenStop = (String, Option<Timestamp>, &'static str);

/// A broker's sort key, newest first. Field order matters.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    outlived_by: usize,
    is_unread: bool,
    last_change: Reverse<Option<Timestamp>>,
    pod: String,
}

impl<'a> Records<'a> {
    fn new(nodes: &'a [BrokerEvidence]) -> Self {
        let readings: Vec<&BrokerReading> = nodes
            .iter()
            .filter_map(|node| node.reading.as_ref())
            .filter(|reading| reading.store == MetadataStore::Mnesia)
            .collect();

        let mut members: BTreeSet<String> =
            readings.iter().flat_map(|reading| &reading.members).cloned().collect();
        if members.is_empty() {
            members = nodes.iter().map(|node| node.pod.clone()).collect();
        }

        let rewritten = readings
            .iter()
            .filter(|reading| reading.is_missing_from_own_list())
            .filter_map(|reading| Some(reading.member_list_time()?.plus(-CLOCK_SKEW)));
        let earliest_start = nodes.iter().filter_map(|node| node.started).chain(rewritten).min();

        Self { nodes, readings, members, earliest_start }
    }

    /// Returns one record for each broker that another one saw stop. Logs can fill gaps in the
    /// order that the volumes show, but are ignored if they contradict it, because clients can
    /// inject text into them.
    fn known_stops(&self) -> Vec<StopRecord> {
        let mut records = self.observed_stops(Source::Volume);
        let all = [records.clone(), self.observed_stops(Source::Log)].concat();

        let by_volumes = order_of(&records);
        let logs_contradict =
            order_of(&all).difference(&by_volumes).any(|pair| contains_reversed(&by_volumes, pair));
        if !logs_contradict {
            records = all;
        }

        records.sort_by_key(|record| (record.witness.clone(), record.stopped.clone()));
        records.dedup_by_key(|record| (record.witness.clone(), record.stopped.clone()));
        records
    }

    /// Returns the stops that the brokers observed directly.
    fn observed_stops(&self, source: Source) -> Vec<StopRecord> {
        let mut records = Vec::new();
        for reading in &self.readings {
            let stops = match source {
                Source::Volume => self.stops_on_volume(reading),
                Source::Log => self.stops_in_log(reading),
            };

            for (peer, at, place) in stops {
                let is_other_member = self.members.contains(&peer) && peer != reading.pod;
                if is_other_member && !self.has_booted_since(&peer, at) {
                    records.push(StopRecord {
                        witness: reading.pod.clone(),
                        stopped: peer,
                        at,
                        place,
                    });
                }
            }
        }
        records
    }

    /// Returns the members that this broker saw stop and not come back.
    fn stops_on_volume(&self, reading: &BrokerReading) -> Vec<SeenStop> {
        let waits_alone = self.waits_alone(&reading.pod);
        let mut stops = Vec::new();

        for event in self.last_events(&reading.peer_events).into_values() {
            if event.down {
                stops.push((event.peer.clone(), Some(event.at), "LATEST.LOG"));
            }
        }

        // A broker that waits alone rewrites its list without changing it.
        let written = reading.member_list_time();
        if let Some(running) = &reading.running_at_shutdown
            && !reading.is_missing_from_own_list()
            && (waits_alone || written.is_none_or(|at| self.is_before_any_start(at)))
        {
            let stopped = self.members.iter().filter(|pod| !running.contains(pod));
            stops.extend(stopped.map(|pod| (pod.clone(), written, "nodes_running_at_shutdown")));
        }

        // Without a log, fall back to Mnesia's list of stopped peers. It has no timestamps, and is
        // cleared when brokers wait together.
        if reading.peer_events.is_empty() && waits_alone {
            let downs = reading.vm.as_ref().and_then(|vm| vm.downs.clone()).unwrap_or_default();
            stops.extend(downs.into_iter().map(|pod| (pod, None, "Mnesia's memory")));
        }
        stops
    }

    /// Returns the stops that only the broker's log shows. Mnesia's last record may not have
    /// reached the volume.
    fn stops_in_log(&self, reading: &BrokerReading) -> Vec<SeenStop> {
        let Some(run) = &reading.last_run else { return Vec::new() };
        let on_volume = self.last_events(&reading.peer_events);

        let mut stops = Vec::new();
        for (peer, event) in self.last_events(&run.peer_events) {
            let is_newer = on_volume.get(peer).is_none_or(|known| known.at <= event.at);
            if event.down && is_newer {
                stops.push((peer.to_owned(), Some(event.at), "its pod log"));
            }
        }
        stops
    }

    /// Returns each peer's last event before any broker restarted. `events` must be in
    /// chronological order.
    fn last_events<'e>(&self, events: &'e [PeerEvent]) -> BTreeMap<&'e str, &'e PeerEvent> {
        let untouched = events.iter().filter(|event| self.is_before_any_start(event.at));
        untouched.map(|event| (event.peer.as_str(), event)).collect()
    }

    fn rank_of(&self, pod: &str, before: &StopPairs) -> Rank {
        let reading = self.reading_of(pod);
        let changed =
            reading.and_then(BrokerReading::changed).filter(|at| self.is_before_any_start(*at));
        // Any client can make a broker log a line, so only use the end of the log if the volume has
        // no timestamp.
        let logged = reading.and_then(|reading| reading.last_run.as_ref()).map(|run| run.ended);

        Rank {
            outlived_by: count_outlived_by(before, pod),
            is_unread: reading.is_none(),
            last_change: Reverse(changed.or(logged)),
            pod: pod.to_owned(),
        }
    }

    /// A broker that booted after a peer saw it stop has run since.
    fn has_booted_since(&self, pod: &str, stopped: Option<Timestamp>) -> bool {
        let booted = self.reading_of(pod).and_then(BrokerReading::last_boot);
        booted.zip(stopped).is_some_and(|(booted, stopped)| booted > stopped.plus(CLOCK_SKEW))
    }

    /// Mnesia goes by its own log alone. If that couldn't be read, assume that it agrees with the
    /// other records.
    fn knows_it_was_last(&self, pod: &str) -> bool {
        let Some(reading) = self.reading_of(pod) else { return false };
        let mut peers = self.members.iter().filter(|peer| *peer != pod);
        reading.peer_events.is_empty() || peers.all(|peer| reading.saw_stop(peer))
    }

    fn waits_alone(&self, pod: &str) -> bool {
        let mut started = self.nodes.iter().filter(|node| node.started.is_some());
        started.next().is_some_and(|node| node.pod == pod) && started.next().is_none()
    }

    fn is_before_any_start(&self, at: Timestamp) -> bool {
        self.earliest_start.is_none_or(|start| at < start)
    }

    fn reading_of(&self, pod: &str) -> Option<&'a BrokerReading> {
        self.readings.iter().copied().find(|reading| reading.pod == pod)
    }

    fn is_read(&self, pod: &str) -> bool {
        self.nodes.iter().any(|node| node.pod == pod && node.reading.is_some())
    }

    fn is_blank(&self, pod: &str) -> bool {
        self.nodes.iter().any(|node| node.pod == pod && node.is_blank())
    }
}

fn count_outlived_by(before: &StopPairs, pod: &str) -> usize {
    before.iter().filter(|(first, _)| first == pod).count()
}

fn contains_reversed(pairs: &StopPairs, (first, then): &(String, String)) -> bool {
    pairs.contains(&(then.clone(), first.clone()))
}

/// Returns all pairs that the records imply.
fn order_of(records: &[StopRecord]) -> StopPairs {
    let pairs = records.iter().map(|record| (record.stopped.clone(), record.witness.clone()));
    transitive_closure(pairs.collect())
}

/// Adds the indirect pairs: if A stopped before B, and B before C, then A stopped before C.
fn transitive_closure(mut before: StopPairs) -> StopPairs {
    loop {
        let mut indirect = StopPairs::new();
        for (first, middle) in &before {
            for (other, last) in &before {
                if other == middle && first != last {
                    indirect.insert((first.clone(), last.clone()));
                }
            }
        }

        if indirect.is_subset(&before) {
            return before;
        }
        before.extend(indirect);
    }
}
