//! What's known about each broker after an outage, and what that implies for the metadata store.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Serialize;

use crate::diagnosis::catalog::{FileKind, Name};
use crate::rabbitmq::BootPhase;
use crate::rabbitmq::versions::Series;
use crate::system::timestamp::Timestamp;
use absence::Absence;
use broker_reading::{BrokerReading, MetadataStore, RaftSupport};
use damage::Damage;
use shutdown_order::{Confidence, ShutdownOrder};

pub mod absence;
pub mod broker_reading;
pub mod damage;
pub mod last_run;
pub mod metadata_repair;
pub mod probe_script;
pub mod read_brokers;
pub(crate) mod reason;
pub mod saved_readings;
pub mod shutdown_order;
pub(crate) mod summary;
pub(crate) mod unread;

/// The number of Mnesia tables that a refused upgrade to 4.3 leaves behind. An intact store has
/// more than twenty.
pub const EMPTY_SCHEMA_TABLES: u64 = 5;

/// A snapshot of all evidence about an outage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    pub taken: Timestamp,
    pub nodes: Vec<BrokerEvidence>,
    pub conclusion: Conclusion,
}

impl Evidence {
    pub fn assess(taken: Timestamp, mut nodes: Vec<BrokerEvidence>) -> Self {
        // Their volumes belong to a cluster that no longer exists. Going by their member lists, a
        // lone survivor would look like a stray broker whose data can go.
        for node in nodes.iter_mut().filter(|node| node.is_given_up()) {
            node.runs = false;
            node.is_separate_broker = false;
            node.reading = None;
            node.damage = None;
            node.unread = None;
        }

        mark_separate_brokers(taken, &mut nodes);
        let conclusion = Conclusion::from_nodes(&nodes);
        Self { taken, nodes, conclusion }
    }

    pub fn node(&self, pod: &str) -> Option<&BrokerEvidence> {
        self.nodes.iter().find(|node| node.pod == pod)
    }

    pub fn is_separate_broker(&self, pod: &str) -> bool {
        self.node(pod).is_some_and(|node| node.is_separate_broker)
    }

    pub fn readings(&self) -> impl Iterator<Item = &BrokerReading> {
        self.nodes.iter().filter_map(|node| node.reading.as_ref())
    }

    pub fn pods_where(&self, condition: impl Fn(&BrokerEvidence) -> bool) -> Vec<String> {
        self.nodes.iter().filter(|node| condition(node)).map(|node| node.pod.clone()).collect()
    }

    /// Returns the members of a Khepri cluster that have blank volumes.
    pub(crate) fn blank_khepri_members(&self) -> Vec<String> {
        if !self.readings().any(|reading| reading.store == MetadataStore::Khepri) {
            return Vec::new();
        }

        let members: Vec<&String> =
            self.readings().flat_map(BrokerReading::khepri_members).collect();
        self.pods_where(|node| {
            node.is_stopped_and_blank() && (members.is_empty() || members.contains(&&node.pod))
        })
    }

    /// Returns whether every broker is serving clients and has its metadata.
    pub fn healthy(&self) -> bool {
        self.nodes.iter().all(|node| node.runs && !node.runs_without_metadata())
    }

    /// Returns `false` if the metadata is known to be in Mnesia alone.
    pub fn may_involve_khepri(&self) -> bool {
        let mut stores = self.readings().map(|reading| reading.store);
        self.conclusion == Conclusion::Unread
            || self.without_metadata().next().is_some()
            || stores.any(|store| matches!(store, MetadataStore::Khepri | MetadataStore::Both))
    }

    /// Returns the brokers that are serving clients without their metadata.
    pub fn damaged(&self) -> impl Iterator<Item = &BrokerEvidence> {
        self.nodes.iter().filter(|node| node.runs_without_metadata())
    }

    /// Returns the pods whose brokers cannot start because of a damaged file.
    pub fn damaged_files(&self) -> impl Iterator<Item = (&str, &Damage)> {
        self.nodes.iter().filter_map(|node| Some((node.pod.as_str(), node.damage.as_ref()?)))
    }

    /// Returns the pods whose damaged files a recovery can repair.
    pub fn repairable_files(&self) -> impl Iterator<Item = (&str, FileKind)> {
        let has_peers = self.has_intact_majority();
        self.damaged_files()
            .filter_map(move |(pod, damage)| Some((pod, damage.repairable(has_peers)?)))
    }

    /// Returns whether a majority of brokers have intact data, and therefore every confirmed write.
    pub fn has_intact_majority(&self) -> bool {
        let intact = self
            .pods_where(|node| node.damage.is_none() && node.absence.is_none() && !node.is_blank());
        2 * intact.len() > self.nodes.len()
    }

    pub fn without_metadata(&self) -> impl Iterator<Item = &BrokerEvidence> {
        self.nodes.iter().filter(|node| node.has_lost_metadata())
    }

    /// Returns the name that peers use for this pod's broker, such as `rabbit@q-1.q-headless…`.
    pub fn name_of(&self, pod: &str) -> String {
        match self.readings().find(|reading| !reading.node.is_empty()) {
            Some(reading) => {
                reading.node.replacen(&format!("@{}", reading.pod), &format!("@{pod}"), 1)
            }
            None => format!("rabbit@{pod}"),
        }
    }

    /// Returns the other pods whose brokers list this one as a cluster member, or `None` if no
    /// member list is available. Khepri's files, for example, don't contain one.
    pub fn known_as_member_by(&self, pod: &str) -> Option<Vec<&str>> {
        let mut others: Vec<&BrokerEvidence> = self
            .nodes
            .iter()
            .filter(|node| node.pod != pod && !node.listed_members().is_empty())
            .collect();
        if others.is_empty() {
            return None;
        }

        others.retain(|node| node.listed_members().iter().any(|member| member == pod));
        Some(others.iter().map(|node| node.pod.as_str()).collect())
    }

    /// Returns the pods that the start gate keeps from joining the running brokers, because the two
    /// groups were on different sides of a partition. Each saw the other stop.
    pub(crate) fn held_after_partition(&self) -> Vec<String> {
        let running: Vec<&BrokerEvidence> = self.nodes.iter().filter(|node| node.runs).collect();
        if running.is_empty() || 2 * running.len() > self.nodes.len() {
            return Vec::new();
        }

        self.pods_where(|node| {
            node.is_at_gate() && running.iter().all(|it| it.saw_stop(node) && node.saw_stop(it))
        })
    }

    /// Returns the brokers that aren't serving clients and couldn't be read.
    pub fn unknown(&self) -> impl Iterator<Item = &BrokerEvidence> {
        self.nodes.iter().filter(|node| node.is_unknown())
    }

    /// Returns the unknown brokers whose volumes are within reach.
    pub(crate) fn unread_volumes(&self) -> Vec<String> {
        self.pods_where(|node| node.is_unknown() && node.absence.is_none())
    }

    /// Returns the pods whose brokers no recovery can start, although they aren't blank.
    pub(crate) fn unstartable(&self) -> Vec<String> {
        self.pods_where(|node| {
            let is_beyond_repair =
                |it: &Damage| it.repairable(self.has_intact_majority()).is_none();
            node.absence.is_some() || node.damage.as_ref().is_some_and(is_beyond_repair)
        })
    }

    /// Returns whether the brokers know of members that the release doesn't have, such as after a
    /// scale-down by hand.
    pub(crate) fn has_other_members(&self) -> bool {
        self.nodes
            .iter()
            .flat_map(BrokerEvidence::listed_members)
            .any(|pod| self.node(pod).is_none())
    }

    /// Returns whether starting over could destroy data that is still usable.
    pub(crate) fn may_have_usable_data(&self) -> bool {
        self.has_other_members()
            || self.conclusion == Conclusion::Mixed
            || self.nodes.iter().any(|node| node.runs)
    }

    pub(crate) fn has_lost_node(&self) -> bool {
        self.nodes.iter().any(|node| node.absence.is_some_and(Absence::is_node_lost))
    }

    /// Returns whether some brokers were given up, and all the others are serving clients and keep
    /// them out.
    pub fn is_waiting_for_replacements(&self) -> bool {
        self.is_fence_closed() == Some(true)
    }

    /// `None` unless some brokers were given up, and all the others are serving clients.
    pub(crate) fn is_fence_closed(&self) -> Option<bool> {
        let held = self.pods_where(|node| node.absence == Some(Absence::GivenUp));
        let is_serving = (1..self.nodes.len()).contains(&held.len())
            && self.nodes.iter().all(|node| node.runs || held.contains(&node.pod));

        let mut fences = self.readings().filter_map(|it| it.vm.as_ref()?.fenced.as_ref());
        is_serving.then(|| fences.all(|fenced| held.iter().all(|pod| fenced.contains(pod))))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerEvidence {
    pub pod: String,
    /// The state to display: the boot phase while the broker is booting, otherwise the pod state.
    pub state: String,
    /// The broker is serving clients.
    pub runs: bool,
    /// The broker started on a new volume, outside the cluster that still lists it as a member.
    /// Whether it's running alone or failed to join, the volume holds none of that cluster's data.
    pub is_separate_broker: bool,
    /// The container crashed and is waiting to restart.
    pub crashes: bool,
    pub absence: Option<Absence>,
    pub damage: Option<Damage>,
    /// The errors that ended the last failed start, according to the log.
    pub boot_errors: Vec<String>,
    /// The boot phase from the broker's log. `None` unless the pod is booting.
    pub phase: Option<BootPhase>,
    /// When the current container started, if it has not served clients yet. Its start may have
    /// rewritten the evidence.
    pub started: Option<Timestamp>,
    pub reading: Option<BrokerReading>,
    pub origin: ReadingSource,
    /// Why this run could not read the broker.
    pub unread: Option<String>,
}

impl BrokerEvidence {
    pub(crate) fn is_stopped_and_blank(&self) -> bool {
        !self.runs && self.is_blank()
    }

    /// If the broker is down and its data is too new for the image with this `tag`, returns the
    /// series that wrote the data.
    pub(crate) fn downgraded_from(&self, tag: &str) -> Option<Series> {
        if self.runs {
            return None;
        }
        let series = Series::parse(tag)?;

        let flags = self.reading.iter().flat_map(|reading| &reading.flags);
        let written = flags.filter_map(|flag| Series::of_flag(flag.trim_matches('\''))).max();
        written.filter(|written| *written > series)
    }

    /// `None` if the broker could not be read.
    pub fn store(&self) -> Option<MetadataStore> {
        self.reading.as_ref().map(|reading| reading.store)
    }

    /// Returns whether the volume was read and contains no data.
    pub fn is_blank(&self) -> bool {
        self.store() == Some(MetadataStore::Blank)
    }

    pub(crate) fn is_unknown(&self) -> bool {
        self.reading.is_none() && !self.runs
    }

    pub fn is_given_up(&self) -> bool {
        self.absence.is_some_and(Absence::is_given_up)
    }

    pub(crate) fn failed_with(&self, error: Name) -> bool {
        self.boot_errors.iter().any(|line| error.pattern().is_match(line))
    }

    /// Whether the broker is crashing, and its log shows a reason other than missing peers.
    pub(crate) fn fails_by_itself(&self) -> bool {
        let was_waiting = self.failed_with(Name::NoTables) || self.failed_with(Name::NoLeader);
        let crashes = self.crashes || self.phase == Some(BootPhase::BootFailed);
        crashes && !self.boot_errors.is_empty() && !was_waiting
    }

    pub fn waits_for_tables(&self) -> bool {
        self.phase.as_ref().is_some_and(BootPhase::waits_for_tables)
    }

    /// Whether the chart keeps the broker from starting until a peer is serving clients.
    pub fn is_at_gate(&self) -> bool {
        self.phase == Some(BootPhase::AtGate)
    }

    /// A Mnesia broker only lingers in this phase after an interrupted move to Khepri.
    pub fn waits_for_unused_khepri(&self) -> bool {
        self.phase == Some(BootPhase::MetadataStore) && self.store() == Some(MetadataStore::Mnesia)
    }

    fn saw_stop(&self, peer: &Self) -> bool {
        self.reading.as_ref().is_some_and(|reading| reading.saw_stop(&peer.pod))
    }

    pub fn waits_for_peers(&self) -> bool {
        let has_khepri = self.store() == Some(MetadataStore::Khepri);
        self.waits_for_tables() || (has_khepri && self.phase == Some(BootPhase::MetadataStore))
    }

    /// Whether the Erlang VM is running without RabbitMQ, such as after `rabbitmqctl stop_app`.
    pub fn is_stopped(&self) -> bool {
        self.reading.as_ref().and_then(|reading| reading.vm.as_ref()?.stopped) == Some(true)
    }

    /// If the broker didn't say, it checks again before it changes anything.
    pub(crate) fn raft_support(&self) -> RaftSupport {
        let reported = self.reading.as_ref().and_then(|it| it.vm.as_ref()?.raft_support);
        reported.unwrap_or(RaftSupport::Tested)
    }

    pub fn has_upgrade_lock(&self) -> bool {
        self.reading.as_ref().is_some_and(|reading| reading.upgrade_lock)
    }

    /// Whether a refused upgrade to 4.3 removed the metadata from this broker, running or not.
    pub fn has_lost_metadata(&self) -> bool {
        self.runs_without_metadata() || self.stopped_without_metadata()
    }

    /// Returns whether the broker is still serving clients after a refused upgrade to 4.3 removed
    /// its metadata.
    pub fn runs_without_metadata(&self) -> bool {
        let Some(BrokerReading { vm: Some(vm), .. }) = &self.reading else { return false };
        let has_empty_schema = vm.tables.is_some_and(|tables| tables <= EMPTY_SCHEMA_TABLES);
        self.runs && vm.khepri != Some(true) && has_empty_schema
    }

    /// Returns whether a refused upgrade to 4.3 removed the metadata from a broker that has since
    /// stopped. Its volume contains the Mnesia schema but no tables.
    pub fn stopped_without_metadata(&self) -> bool {
        let Some(reading) = &self.reading else { return false };
        !self.runs && reading.store == MetadataStore::Mnesia && reading.tables == Some(0)
    }

    /// The cluster members according to this broker.
    pub(crate) fn listed_members(&self) -> &[String] {
        let Some(reading) = &self.reading else { return &[] };
        match reading.khepri_members() {
            [] => &reading.members,
            members => members,
        }
    }
}

/// Where a broker's reading comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ReadingSource {
    /// This run read the broker.
    Now,
    /// The first reading of this outage, saved in the cluster. This run either got the same result
    /// or could not read the broker.
    Kept,
    /// The first reading of this outage, saved in the cluster. A restart has since rewritten the
    /// files.
    Rewritten,
}

/// What the evidence from all brokers adds up to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Conclusion {
    /// These brokers are serving clients. Any broker that starts will copy the metadata from them.
    Running(Vec<String>),
    /// All brokers are down and the metadata is in Mnesia, so recovery depends on the shutdown
    /// order.
    Mnesia(ShutdownOrder),
    /// All brokers are down and the metadata is in Khepri, so any majority of the volumes is
    /// enough.
    Khepri(Quorum),
    /// None of the readable volumes contain data.
    Blank,
    /// Files from different metadata stores exist, across brokers or on a single one. No conclusion
    /// is possible.
    Mixed,
    /// No broker could be read.
    Unread,
}

impl Conclusion {
    fn from_nodes(nodes: &[BrokerEvidence]) -> Self {
        let running: Vec<String> =
            nodes.iter().filter(|node| node.runs).map(|node| node.pod.clone()).collect();
        if !running.is_empty() {
            return Self::Running(running);
        }

        let stores: Vec<MetadataStore> = nodes.iter().filter_map(BrokerEvidence::store).collect();
        if stores.is_empty() {
            return Self::Unread;
        }
        if stores.contains(&MetadataStore::Both) {
            return Self::Mixed;
        }

        match (stores.contains(&MetadataStore::Mnesia), stores.contains(&MetadataStore::Khepri)) {
            (true, false) => Self::Mnesia(ShutdownOrder::from_nodes(nodes)),
            (false, true) => Self::Khepri(Quorum::from_nodes(nodes)),
            (true, true) => Self::Mixed,
            (false, false) => Self::Blank,
        }
    }
}

/// The volumes of a Khepri cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quorum {
    pub members: BTreeSet<String>,
    /// The members whose volumes contain Khepri data, most up-to-date first if that's known.
    pub with_data: Vec<String>,
    /// The Raft term and index of every copy in `with_data` are known, so its order is reliable.
    pub ranked: bool,
}

impl Quorum {
    pub(super) fn from_nodes(nodes: &[BrokerEvidence]) -> Self {
        let readings = nodes.iter().filter_map(|node| node.reading.as_ref());

        let mut members: BTreeSet<String> =
            readings.clone().flat_map(BrokerReading::khepri_members).cloned().collect();
        if members.is_empty() {
            members = nodes.iter().map(|node| node.pod.clone()).collect();
        }

        // Rank by last index rather than commit index, because the majority decides what's
        // committed.
        let mut copies: Vec<&BrokerReading> =
            readings.filter(|reading| reading.store == MetadataStore::Khepri).collect();
        copies.sort_by_key(|copy| {
            (Reverse(copy.raft().map(|raft| (raft.term, raft.last_index))), &copy.pod)
        });

        Self {
            members,
            ranked: copies.iter().all(|copy| copy.raft().is_some()),
            with_data: copies.into_iter().map(|copy| copy.pod.clone()).collect(),
        }
    }

    /// Returns whether the volumes form a majority, which boots unaided no matter which broker
    /// stopped last.
    pub fn majority(&self) -> bool {
        self.with_data.len() * 2 > self.members.len()
    }

    /// Returns how certain it is that the first broker in `with_data` has the newest data.
    pub fn confidence(&self) -> Confidence {
        if self.majority() {
            Confidence::Certain
        } else if self.ranked || self.with_data.len() == 1 {
            Confidence::Likely
        } else {
            Confidence::Tie
        }
    }
}

/// Marks brokers that list only themselves even though others list them as members. Their volumes
/// count as blank, because they hold none of the cluster's data.
fn mark_separate_brokers(taken: Timestamp, nodes: &mut [BrokerEvidence]) {
    let lists: Vec<(String, Vec<String>)> =
        nodes.iter().map(|node| (node.pod.clone(), node.listed_members().to_vec())).collect();

    for node in nodes {
        // A broker that has booted on this volume before may just have a stale member list, such as
        // after a power failure.
        let has_never_booted =
            node.reading.as_ref().is_some_and(|reading| reading.last_boot().is_none());
        if !node.runs && !has_never_booted {
            continue;
        }

        let is_listed_by_others =
            lists.iter().any(|(pod, members)| *pod != node.pod && members.contains(&node.pod));
        if is_listed_by_others && node.listed_members() == [node.pod.as_str()] {
            node.is_separate_broker = true;
            if node.runs {
                node.runs = false;
                "running as a separate broker".clone_into(&mut node.state);
            }
            node.reading = Some(BrokerReading::blank(&node.pod, taken));
        }
    }
}
