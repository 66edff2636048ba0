//! What was read from one broker: its files, and the answer of its Erlang VM. Pure: it parses the output of the probe.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex_lite::Regex;
use serde::{Deserialize, Serialize};

use super::last_run::LastRun;
use crate::tools::pattern::pattern;
use crate::tools::rabbitmq::pod_of;
use crate::tools::secret::Fingerprint;
use crate::tools::timestamp::Timestamp;
use crate::tools::units;

/// The metadata store of a broker, derived from its files and never from its version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MetadataStore {
    Mnesia,
    Khepri,
    /// Files of both stores: a migration was interrupted.
    Both,
    /// The broker has never booted on this volume, or the volume was lost.
    #[default]
    Blank,
}

impl MetadataStore {
    pub fn word(self) -> &'static str {
        match self {
            Self::Mnesia => "Mnesia",
            Self::Khepri => "Khepri",
            Self::Both => "both",
            Self::Blank => "blank",
        }
    }
}

/// A broker saw a peer go down or come up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerEvent {
    pub peer: String,
    pub down: bool,
    pub at: Timestamp,
}

/// How far a broker's copy of the Khepri log reaches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RaftPosition {
    pub term: u64,
    #[serde(alias = "last_index")]
    pub last_index: u64,
    #[serde(alias = "commit_index")]
    pub commit_index: u64,
}

/// What a broker's Erlang VM reports, while the broker runs or waits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct VmReport {
    pub version: Option<String>,
    pub running: Option<bool>,
    pub khepri: Option<bool>,
    /// The peers that Mnesia itself considers to have stopped earlier.
    pub downs: Option<Vec<String>>,
    /// The peers whose Mnesia runs now.
    pub up: Option<Vec<String>>,
    /// The number of Mnesia tables. A refused upgrade to 4.3 leaves five.
    pub tables: Option<u64>,
    /// The members that the Khepri store lists.
    pub members: Option<Vec<String>>,
    pub raft: Option<RaftPosition>,
}

/// The result of reading one broker once. Peers are named by their pods.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeReading {
    pub pod: String,
    /// The broker's name, `rabbit@…`. Empty on a blank volume.
    pub node: String,
    pub taken: Timestamp,
    pub store: MetadataStore,
    /// The enabled feature flags from the file beside the broker's data. The VM may report an older list.
    #[serde(skip)]
    pub flags: Vec<String>,
    /// The cluster members that Mnesia lists.
    pub members: Vec<String>,
    /// The members that the broker considered running when it last saw a peer come or go. Its own stop is not recorded.
    pub running_at_shutdown: Option<Vec<String>>,
    /// Where a broker's data is, if it is not in the expected folder. Or the error, if the files cannot be read.
    #[serde(skip)]
    pub misplaced: Option<String>,
    /// The events from Mnesia's own log, oldest first. Empty if the log cannot be read.
    #[serde(rename = "sights")]
    pub peer_events: Vec<PeerEvent>,
    /// The last modification time of each file, by file name.
    pub written: BTreeMap<String, Timestamp>,
    /// The number of Mnesia tables on the volume, without Mnesia's own. A refused upgrade to 4.3 leaves none.
    pub tables: Option<u64>,
    pub clean_stop: bool,
    /// The volume has the file `force_load`: the next start loads the broker's own copy, however old it is.
    pub force_load: bool,
    /// The volume has the lock file of an interrupted schema upgrade of RabbitMQ 3. It makes every start fail.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub upgrade_lock: bool,
    /// The size of the queues' data in bytes, by folder.
    pub bytes: BTreeMap<String, u64>,
    /// The fingerprint of the Erlang cookie.
    pub cookie: Option<String>,
    pub vm: Option<VmReport>,
    /// The error message of the CLI, if the VM did not answer.
    #[serde(rename = "silent")]
    pub vm_error: Option<String>,
    /// What the broker's log says about the run before the outage.
    pub last_run: Option<LastRun>,
}

impl NodeReading {
    /// Returns the reading of a pod that has no volume, or a volume that was never written to.
    pub fn blank(pod: &str, taken: Timestamp) -> Self {
        Self { pod: pod.to_owned(), taken, ..Self::default() }
    }

    /// Parses the output of the probe.
    ///
    /// # Errors
    /// The output ends before the list of files, or contains an invalid broker name.
    pub fn parse(text: &str) -> Result<Self, String> {
        let sections = sections(text);
        let (Some(id), Some(times)) = (sections.get("id"), sections.get("times")) else {
            return Err(first_line(text).unwrap_or("no output").to_owned());
        };
        let node = value_of(id, "node");
        if !node.is_empty() && !is_node_name(node) {
            return Err(format!("`{node}` is not a broker name such as rabbit@host"));
        }
        let get = |name: &str| sections.get(name).map(String::as_str).unwrap_or_default();
        let written = written(times);
        let vm = get("vm").lines().find_map(|line| line.strip_prefix("mqctl "));
        Ok(Self {
            pod: value_of(id, "pod").to_owned(),
            node: node.to_owned(),
            taken: Timestamp(value_of(id, "now").parse().unwrap_or_default()),
            store: store(get("flags"), &written),
            flags: flags(get("flags")).unwrap_or_default(),
            members: get("cluster_nodes.config").split(']').next().map(pods_in).unwrap_or_default(),
            running_at_shutdown: sections.get("nodes_running_at_shutdown").and_then(|text| list(text)),
            misplaced: first_line(get("elsewhere")).map(str::to_owned),
            peer_events: peer_events(get("peers")),
            tables: get("tables").trim().parse().ok(),
            clean_stop: !get("clean").trim().is_empty(),
            force_load: written.contains_key("force_load"),
            upgrade_lock: written.contains_key("schema_upgrade_lock"),
            bytes: get("sizes").lines().filter_map(size).collect(),
            cookie: first_line(get("cookie")).and_then(Fingerprint::from_hex).map(|fingerprint| fingerprint.long()),
            vm: vm.and_then(|json| serde_json::from_str(json).ok()).map(VmReport::by_pods),
            vm_error: get("vm").lines().find_map(|line| line.strip_prefix("silent ")).map(str::to_owned),
            last_run: None,
            written,
        })
    }

    /// Returns whether all names of pods and brokers are valid. They are used in scripts and commands, and every user
    /// who may edit `ConfigMaps` can change the saved ones.
    pub(super) fn has_valid_names(&self) -> bool {
        let vm = self.vm.iter().flat_map(|vm| [&vm.downs, &vm.up, &vm.members]).flatten().flatten();
        let seen = self.peer_events.iter().map(|event| &event.peer);
        let listed = self.members.iter().chain(self.running_at_shutdown.iter().flatten());
        let mut pods = std::iter::once(&self.pod).chain(listed).chain(seen).chain(vm);
        pods.all(|pod| units::is_dns_name(pod)) && (self.node.is_empty() || is_node_name(&self.node))
    }

    /// Returns the reading if the files are in the expected folder and could be read.
    ///
    /// # Errors
    /// The volume only seems to be blank: the data is in another folder, or it cannot be read. If mqctl treated such a
    /// volume as blank, it would destroy the data.
    pub fn require_expected_location(self) -> Result<Self, String> {
        match &self.misplaced {
            None => Ok(self),
            Some(file) if file.starts_with('/') => {
                Err(format!("the volume has data, but not in the folder of this chart: {file}"))
            }
            Some(why) => Err(format!("not all files on the volume can be read: {why}")),
        }
    }

    /// Returns whether the broker serves clients now.
    pub fn runs(&self) -> bool {
        self.vm.as_ref().is_some_and(|vm| vm.running == Some(true))
    }

    /// Returns when the broker last completed a boot. RabbitMQ writes this file only after the wait for peers.
    pub fn last_boot(&self) -> Option<Timestamp> {
        self.written.get("rabbit_serial").copied()
    }

    /// Returns when the metadata last changed, a peer came or went, or the broker started.
    pub fn changed(&self) -> Option<Timestamp> {
        self.written.get("LATEST.LOG").copied()
    }

    /// Returns when the broker wrote its list of running members.
    pub fn member_list_time(&self) -> Option<Timestamp> {
        self.written.get("nodes_running_at_shutdown").copied()
    }

    /// Returns whether the broker's list of running members lacks the broker itself, as after a wait together with
    /// others.
    pub fn is_missing_from_own_list(&self) -> bool {
        self.running_at_shutdown.as_ref().is_some_and(|list| !list.contains(&self.pod))
    }

    pub fn raft(&self) -> Option<RaftPosition> {
        self.vm.as_ref().and_then(|vm| vm.raft)
    }
}

impl VmReport {
    fn by_pods(mut self) -> Self {
        for list in [&mut self.downs, &mut self.up, &mut self.members] {
            *list = list.take().map(|nodes| nodes.iter().map(|node| pod_of(node)).collect());
        }
        self
    }
}

/// Returns whether the text is a valid broker name, `rabbit@HOST`. Such a name needs no quotes in a script.
pub(super) fn is_node_name(text: &str) -> bool {
    let fits = |part: &str, more: &str| {
        !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric() || more.contains(c))
    };
    text.split_once('@').is_some_and(|(name, host)| fits(name, "_-") && fits(host, ".-"))
}

pub(crate) fn sections(text: &str) -> BTreeMap<&str, String> {
    let mut sections: BTreeMap<&str, String> = BTreeMap::new();
    let mut name = None;
    for line in text.lines() {
        match (line.strip_prefix("@@ "), name) {
            (Some(next), _) => {
                name = Some(next);
                sections.entry(next).or_default();
            }
            (None, Some(name)) => sections.entry(name).or_default().extend([line, "\n"]),
            (None, None) => {}
        }
    }
    sections
}

fn first_line(text: &str) -> Option<&str> {
    text.lines().map(str::trim).find(|line| !line.is_empty())
}

/// Returns the value of a key in a line such as `pod=q-0 node=rabbit@q-0 now=1795358459`.
fn value_of<'a>(line: &'a str, key: &str) -> &'a str {
    let mut words = line.split_whitespace().filter_map(|word| word.split_once('='));
    words.find(|(name, _)| *name == key).map_or("", |(_, value)| value)
}

fn store(flags: &str, written: &BTreeMap<String, Timestamp>) -> MetadataStore {
    static KHEPRI: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?-u:\b)khepri_db(?-u:\b)"));
    match (KHEPRI.is_match(flags), written.contains_key("schema.DAT")) {
        (true, true) => MetadataStore::Both,
        (true, false) => MetadataStore::Khepri,
        (false, true) => MetadataStore::Mnesia,
        (false, false) => MetadataStore::Blank,
    }
}

/// Parses a list such as `[khepri_db,\n 'rabbitmq_4.0.0'].` with its quotes. Returns `None` for any other text.
fn flags(text: &str) -> Option<Vec<String>> {
    let inside = text.trim().strip_prefix('[')?.strip_suffix("].")?;
    let flags: Vec<String> = inside.split(',').map(|flag| flag.trim().to_owned()).collect();
    flags.iter().all(|flag| is_flag(flag)).then_some(flags)
}

/// Returns whether the text is an Erlang atom, as written in a list of feature flags.
pub(super) fn is_flag(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "_.@'".contains(c))
}

/// Parses lines such as `1795358244 schema.DAT`.
fn written(times: &str) -> BTreeMap<String, Timestamp> {
    let parse_line = |line: &str| {
        let (seconds, file) = line.split_once(' ')?;
        Some((file.to_owned(), Timestamp(seconds.parse().ok()?)))
    };
    times.lines().filter_map(parse_line).collect()
}

/// Parses a line such as `60 msg_stores`, in units of 1024 bytes.
fn size(line: &str) -> Option<(String, u64)> {
    let (count, folder) = line.split_once(' ')?;
    Some((folder.to_owned(), count.parse::<u64>().ok()? << 10))
}

/// Parses lines such as `down rabbit@q-0 1795337764`.
fn peer_events(peers: &str) -> Vec<PeerEvent> {
    let parse_line = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [what @ ("down" | "up"), node, seconds] = words[..] else { return None };
        Some(PeerEvent { peer: pod_of(node), down: what == "down", at: Timestamp(seconds.parse().ok()?) })
    };
    let mut peer_events: Vec<PeerEvent> = peers.lines().filter_map(parse_line).collect();
    peer_events.sort_by_key(|event| event.at);
    peer_events
}

/// Parses `['rabbit@q-0',rabbit@q-1].`, which may span several lines. Returns `None` if the list is incomplete.
fn list(text: &str) -> Option<Vec<String>> {
    let inside = text.trim().strip_prefix('[')?.strip_suffix("].")?;
    Some(pods_in(inside))
}

/// Returns the pods of the broker names in an Erlang term, quoted or not.
fn pods_in(term: &str) -> Vec<String> {
    static NODE: LazyLock<Regex> = LazyLock::new(|| pattern(r"[a-z][0-9A-Za-z_]*@[0-9A-Za-z_.-]+"));
    NODE.find_iter(term).map(|node| pod_of(node.as_str())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_the_metadata_store_from_files() {
        let store = |flags: &str, file: &str| {
            let text = format!("@@ id\npod=q-0\n@@ flags\n{flags}\n@@ times\n1 {file}\n");
            NodeReading::parse(&text).unwrap().store
        };
        assert_eq!(store("[a,\n khepri_db,\n b].", "rabbit_serial"), MetadataStore::Khepri);
        assert_eq!(store("[a,khepri_db_2].", "schema.DAT"), MetadataStore::Mnesia);
        assert_eq!(store("[khepri_db].", "schema.DAT"), MetadataStore::Both);
        assert_eq!(store("", "force_load"), MetadataStore::Blank);
    }

    #[test]
    fn reads_feature_flags_from_a_wrapped_list() {
        assert_eq!(flags("[a,\n 'rabbitmq_4.0.0'].\n").unwrap(), ["a", "'rabbitmq_4.0.0'"]);
        for text in ["", "[].", "[a, b", "[a $(x)]."] {
            assert_eq!(flags(text), None, "{text}");
        }
    }

    #[test]
    fn reads_raft_term_and_index() {
        let vm: VmReport = serde_json::from_str(r#"{"raft":{"term":2,"last_index":119,"commit_index":114}}"#).unwrap();
        assert_eq!(vm.raft, Some(RaftPosition { term: 2, last_index: 119, commit_index: 114 }));
        assert_eq!(serde_json::from_str::<VmReport>(&serde_json::to_string(&vm).unwrap()).unwrap(), vm);
    }

    #[test]
    fn explains_an_interrupted_probe() {
        assert_eq!(NodeReading::parse("sh: not found\n").unwrap_err(), "sh: not found");
        assert!(NodeReading::parse("@@ id\npod=q-0\n").is_err());
    }

    #[test]
    fn ignores_an_incomplete_list() {
        assert_eq!(list("['rabbit@q-0','rab"), None);
        assert_eq!(list("[rabbit@q-0].\n"), Some(vec!["q-0".to_owned()]));
    }
}
