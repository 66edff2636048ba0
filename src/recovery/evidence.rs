//! What is known of each broker of a release after an outage, and what follows for its metadata store. Pure.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::Serialize;

use super::node_reading::{MetadataStore, NodeReading};
use super::shutdown_order::{Confidence, ShutdownOrder};
use crate::tools::rabbitmq::BootPhase;
use crate::tools::timestamp::Timestamp;

/// The number of Mnesia tables that a refused upgrade to 4.3 leaves behind. An intact store has more than twenty.
pub const EMPTY_SCHEMA_TABLES: u64 = 5;

/// Where a broker's reading comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ReadingSource {
    /// This run read the broker.
    Now,
    /// The first reading of this outage, saved in the cluster. This run read the same, or could not read the broker.
    Kept,
    /// The first reading of this outage, saved in the cluster. A start has rewritten the files since.
    Rewritten,
}

/// What is known of one broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeEvidence {
    pub pod: String,
    /// The state for the user: the boot phase while the broker boots, otherwise the state of the pod.
    pub state: String,
    /// The broker serves clients.
    pub runs: bool,
    /// The broker has started on a new volume, outside the cluster that still lists it as a member. The volume contains
    /// nothing of that cluster, whether the broker runs alone or failed to join.
    pub is_separate_broker: bool,
    /// The container has crashed and waits for its next start.
    pub crashes: bool,
    /// The boot phase from the broker's log. `None` unless the pod is booting.
    pub phase: Option<BootPhase>,
    /// When the current container started, if it has not served clients yet. Its start may have rewritten the evidence.
    pub started: Option<Timestamp>,
    pub reading: Option<NodeReading>,
    pub origin: ReadingSource,
    /// Why this run could not read the broker.
    pub unread: Option<String>,
}

impl NodeEvidence {
    /// Returns `None` if the broker could not be read.
    pub fn store(&self) -> Option<MetadataStore> {
        self.reading.as_ref().map(|reading| reading.store)
    }

    /// Returns whether the volume was read and contains no data.
    pub fn is_blank(&self) -> bool {
        self.store() == Some(MetadataStore::Blank)
    }

    /// Returns whether the broker waits for the Mnesia tables of its peers.
    pub fn waits_for_tables(&self) -> bool {
        matches!(self.phase, Some(BootPhase::WaitingForTables { .. }))
    }

    /// Returns whether the broker serves clients although a refused upgrade to 4.3 has removed its metadata.
    pub fn runs_without_metadata(&self) -> bool {
        let vm = self.reading.as_ref().and_then(|reading| reading.vm.as_ref());
        self.runs && vm.is_some_and(|vm| vm.khepri != Some(true) && vm.tables.is_some_and(|n| n <= EMPTY_SCHEMA_TABLES))
    }

    /// Returns whether a refused upgrade to 4.3 has removed the metadata of a broker that is now stopped. Its volume
    /// has Mnesia's schema, but none of the tables.
    pub fn stopped_without_metadata(&self) -> bool {
        !self.runs && self.reading.as_ref().is_some_and(|r| r.store == MetadataStore::Mnesia && r.tables == Some(0))
    }
}

/// The conclusion from the evidence of all brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// These brokers serve clients. A broker that starts copies the metadata from them.
    Running(Vec<String>),
    /// No broker serves clients, and the metadata is in Mnesia. The order in which the brokers stopped decides.
    Mnesia(ShutdownOrder),
    /// No broker serves clients, and the metadata is in Khepri. Any majority of the volumes decides.
    Khepri(Quorum),
    /// No volume that could be read contains data.
    Blank,
    /// The brokers, or the files of one broker, belong to different metadata stores. No conclusion is possible.
    Mixed,
    /// No broker could be read.
    Unread,
}

/// The volumes of a Khepri cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quorum {
    pub members: BTreeSet<String>,
    /// The members whose volumes contain Khepri's data. The most advanced copy comes first, if that is known.
    pub with_data: Vec<String>,
    /// The Raft term and index of every copy in `with_data` are known, so its order is reliable.
    pub ranked: bool,
}

impl Quorum {
    fn from_nodes(nodes: &[NodeEvidence]) -> Self {
        let readings = || nodes.iter().filter_map(|node| node.reading.as_ref());
        let members = |reading: &NodeReading| reading.vm.as_ref()?.members.clone();
        let known: BTreeSet<String> = readings().filter_map(members).flatten().collect();
        let mut copies: Vec<&NodeReading> =
            readings().filter(|reading| reading.store == MetadataStore::Khepri).collect();
        // The last index counts, not the commit index: a majority decides what is committed.
        copies.sort_by_key(|copy| (Reverse(copy.raft().map(|raft| (raft.term, raft.last_index))), &copy.pod));
        Self {
            members: if known.is_empty() { nodes.iter().map(|node| node.pod.clone()).collect() } else { known },
            ranked: copies.iter().all(|copy| copy.raft().is_some()),
            with_data: copies.into_iter().map(|copy| copy.pod.clone()).collect(),
        }
    }

    /// Returns whether the volumes are a majority. A majority boots by itself, whichever broker stopped last.
    pub fn majority(&self) -> bool {
        self.with_data.len() * 2 > self.members.len()
    }

    /// Returns how certain it is that the first broker in `with_data` has the newest data.
    pub fn confidence(&self) -> Confidence {
        match (self.majority(), self.ranked || self.with_data.len() == 1) {
            (true, _) => Confidence::Certain,
            (false, true) => Confidence::Likely,
            (false, false) => Confidence::Tie,
        }
    }
}

/// All evidence of an outage at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    pub taken: Timestamp,
    pub nodes: Vec<NodeEvidence>,
    pub verdict: Verdict,
}

impl Evidence {
    pub fn assess(taken: Timestamp, mut nodes: Vec<NodeEvidence>) -> Self {
        mark_separate_brokers(taken, &mut nodes);
        let verdict = verdict(&nodes);
        Self { taken, nodes, verdict }
    }

    /// Returns the readings of the brokers that could be read.
    pub fn readings(&self) -> impl Iterator<Item = &NodeReading> {
        self.nodes.iter().filter_map(|node| node.reading.as_ref())
    }

    /// Returns the pods of the brokers that meet a condition.
    pub fn pods_where(&self, condition: impl Fn(&NodeEvidence) -> bool) -> Vec<String> {
        self.nodes.iter().filter(|node| condition(node)).map(|node| node.pod.clone()).collect()
    }

    /// Returns whether every broker serves clients and has its metadata.
    pub fn healthy(&self) -> bool {
        self.nodes.iter().all(|node| node.runs && !node.runs_without_metadata())
    }

    /// Returns the brokers that serve clients without their metadata.
    pub fn damaged(&self) -> impl Iterator<Item = &NodeEvidence> {
        self.nodes.iter().filter(|node| node.runs_without_metadata())
    }

    /// Returns the brokers whose metadata a refused upgrade to 4.3 has removed, whether they run or not.
    pub fn without_metadata(&self) -> impl Iterator<Item = &NodeEvidence> {
        self.nodes.iter().filter(|node| node.runs_without_metadata() || node.stopped_without_metadata())
    }

    /// Returns the name by which its peers know this pod's broker, such as `rabbit@q-1.q-headless…`.
    pub fn name_of(&self, pod: &str) -> String {
        match self.readings().find(|reading| !reading.node.is_empty()) {
            Some(reading) => reading.node.replacen(&format!("@{}", reading.pod), &format!("@{pod}"), 1),
            None => format!("rabbit@{pod}"),
        }
    }

    /// Returns the other pods whose brokers list this pod's broker as a member of their cluster. Returns `None` if no
    /// member list is known: Khepri's files, for example, do not contain one.
    pub fn known_as_member_by(&self, pod: &str) -> Option<Vec<&str>> {
        let mut others = self.nodes.iter().filter(|node| node.pod != pod && !peers(node).is_empty()).peekable();
        others.peek()?;
        Some(others.filter(|node| peers(node).iter().any(|peer| peer == pod)).map(|node| node.pod.as_str()).collect())
    }

    /// Returns the brokers that do not serve clients and could not be read.
    pub fn unknown(&self) -> impl Iterator<Item = &NodeEvidence> {
        self.nodes.iter().filter(|node| node.reading.is_none() && !node.runs)
    }
}

fn mark_separate_brokers(taken: Timestamp, nodes: &mut [NodeEvidence]) {
    let lists: Vec<(String, Vec<String>)> = nodes.iter().map(|node| (node.pod.clone(), peers(node))).collect();
    // A broker that has booted on this volume may only have an old member list, as after a power failure.
    let never_joined = |node: &NodeEvidence| node.reading.as_ref().is_some_and(|reading| reading.last_boot().is_none());
    for node in nodes.iter_mut().filter(|node| node.runs || never_joined(node)) {
        let is_listed_by_others = lists.iter().any(|(pod, members)| *pod != node.pod && members.contains(&node.pod));
        if is_listed_by_others && peers(node) == [node.pod.as_str()] {
            node.is_separate_broker = true;
            if node.runs {
                node.runs = false;
                "runs as a separate broker".clone_into(&mut node.state);
            }
            node.reading = Some(NodeReading::blank(&node.pod, taken));
        }
    }
}

/// Returns the cluster members that the broker itself lists.
fn peers(node: &NodeEvidence) -> Vec<String> {
    let Some(reading) = &node.reading else { return Vec::new() };
    let of_khepri = reading.vm.as_ref().and_then(|vm| vm.members.clone());
    of_khepri.filter(|members| !members.is_empty()).unwrap_or_else(|| reading.members.clone())
}

fn verdict(nodes: &[NodeEvidence]) -> Verdict {
    let running: Vec<String> = nodes.iter().filter(|node| node.runs).map(|node| node.pod.clone()).collect();
    if !running.is_empty() {
        return Verdict::Running(running);
    }
    let stores: Vec<MetadataStore> = nodes.iter().filter_map(NodeEvidence::store).collect();
    let has = |store| stores.contains(&store);
    match (has(MetadataStore::Mnesia), has(MetadataStore::Khepri), has(MetadataStore::Both)) {
        (true, false, false) => Verdict::Mnesia(ShutdownOrder::from_nodes(nodes)),
        (false, true, false) => Verdict::Khepri(Quorum::from_nodes(nodes)),
        (false, false, false) if stores.is_empty() => Verdict::Unread,
        (false, false, false) => Verdict::Blank,
        _ => Verdict::Mixed,
    }
}
