//! What was read from one broker: its files, and the answer of its Erlang VM. Both are parsed from
//! the output of the probe.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use super::last_run::LastRun;
use crate::live::journal::recovery::{is_broker_name, is_flag};
use crate::rabbitmq::pod_of;
use crate::system::pattern::pattern;
use crate::system::secret::Fingerprint;
use crate::system::timestamp::Timestamp;
use crate::system::units;

/// The result of reading one broker once. Peers are named by their pods.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct BrokerReading {
    pub pod: String,
    /// The broker's name, `rabbit@…`. Empty on a blank volume.
    pub node: String,
    pub taken: Timestamp,
    pub store: MetadataStore,
    /// The enabled feature flags from the file beside the broker's data. The VM may report an older
    /// list.
    #[serde(skip)]
    pub flags: Vec<String>,
    /// The cluster members that Mnesia lists.
    pub members: Vec<String>,
    /// The members that the broker considered running when it last saw a peer come or go. Its own
    /// stop is not recorded.
    pub running_at_shutdown: Option<Vec<String>>,
    /// Where a broker's data is, if it is not in the expected folder. Or the error, if the files
    /// cannot be read.
    #[serde(skip)]
    pub misplaced: Option<String>,
    /// The events from Mnesia's own log, oldest first. Empty if the log cannot be read.
    #[serde(rename = "sights")]
    pub peer_events: Vec<PeerEvent>,
    /// The last modification time of each file, by file name.
    pub written: BTreeMap<String, Timestamp>,
    /// The number of Mnesia tables on the volume, without Mnesia's own. A refused upgrade to 4.3
    /// leaves none.
    pub tables: Option<u64>,
    pub clean_stop: bool,
    /// The volume has the file `force_load`: the next start loads the broker's own copy, however
    /// old it is.
    pub force_load: bool,
    /// The volume has the lock file of an interrupted schema upgrade of RabbitMQ 3. It makes every
    /// start fail.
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

impl BrokerReading {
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
        if !node.is_empty() && !is_broker_name(node) {
            return Err(format!("`{node}` is not a broker name such as rabbit@host"));
        }

        let section = |name: &str| sections.get(name).map(String::as_str).unwrap_or_default();
        let written: BTreeMap<String, Timestamp> = times.lines().filter_map(parse_time).collect();
        let first_list = section("cluster_nodes.config").split(']').next().unwrap_or_default();

        // A node name need not contain its pod, as `rabbit@localhost` shows.
        let pod = value_of(id, "pod");
        let with_own_pod = |pods: Vec<String>| {
            let own = |name: String| if name == pod_of(node) { pod.to_owned() } else { name };
            pods.into_iter().map(own).collect()
        };

        let cookie = first_line(section("cookie")).and_then(Fingerprint::from_hex);
        let vm_answer = section("vm").lines().find_map(|line| line.strip_prefix("mqctl "));
        let vm_error = section("vm").lines().find_map(|line| line.strip_prefix("silent "));

        Ok(Self {
            pod: pod.to_owned(),
            node: node.to_owned(),
            taken: Timestamp(value_of(id, "now").parse().unwrap_or_default()),
            store: detect_store(section("flags"), &written),
            flags: parse_flags(section("flags")).unwrap_or_default(),
            members: with_own_pod(pods_in(first_list)),
            running_at_shutdown: parse_pod_list(section("nodes_running_at_shutdown"))
                .map(with_own_pod),
            misplaced: first_line(section("elsewhere")).map(str::to_owned),
            peer_events: parse_peer_events(section("peers")),
            tables: section("tables").trim().parse().ok(),
            clean_stop: !section("clean").trim().is_empty(),
            force_load: written.contains_key("force_load"),
            upgrade_lock: written.contains_key("schema_upgrade_lock"),
            bytes: section("sizes").lines().filter_map(parse_size).collect(),
            cookie: cookie.map(|fingerprint| fingerprint.long()),
            vm: vm_answer.and_then(VmReport::parse),
            vm_error: vm_error.map(str::to_owned),
            last_run: None,
            written,
        })
    }

    /// Returns whether all names of pods and brokers are valid. They are used in scripts and
    /// commands, and every user who may edit `ConfigMaps` can change the saved ones.
    pub(crate) fn has_valid_names(&self) -> bool {
        let mut pods = vec![&self.pod];
        pods.extend(&self.members);
        pods.extend(self.running_at_shutdown.iter().flatten());
        pods.extend(self.peer_events.iter().map(|event| &event.peer));
        if let Some(vm) = &self.vm {
            pods.extend([&vm.downs, &vm.up, &vm.members].into_iter().flatten().flatten());
        }

        pods.iter().all(|pod| units::is_dns_name(pod))
            && (self.node.is_empty() || is_broker_name(&self.node))
    }

    /// Returns the reading if the files are in the expected folder and could be read.
    ///
    /// # Errors
    /// The volume only seems to be blank: the data is in another folder, or it cannot be read. If
    /// mqctl treated such a volume as blank, it would destroy the data.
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

    /// Returns when the broker last completed a boot. RabbitMQ writes this file only after the wait
    /// for peers.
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

    /// Returns whether the broker's list of running members lacks the broker itself, as after a
    /// wait together with others.
    pub fn is_missing_from_own_list(&self) -> bool {
        self.running_at_shutdown.as_ref().is_some_and(|list| !list.contains(&self.pod))
    }

    pub fn raft(&self) -> Option<RaftPosition> {
        self.vm.as_ref().and_then(|vm| vm.raft)
    }

    /// The members that the Khepri store lists. Empty if the VM did not report them.
    pub fn khepri_members(&self) -> &[String] {
        self.vm.as_ref().and_then(|vm| vm.members.as_deref()).unwrap_or_default()
    }
}

/// The metadata store of a broker, derived from its files and never from its version.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub enum MetadataStore {
    Mnesia,
    Khepri,
    /// Files of both stores: a migration was interrupted.
    #[strum(serialize = "both")]
    Both,
    /// The broker has never booted on this volume, or the volume was lost.
    #[default]
    #[strum(serialize = "blank")]
    Blank,
}

impl MetadataStore {
    pub fn word(self) -> &'static str {
        self.into()
    }
}

/// A broker saw a peer go down or come up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeerEvent {
    pub peer: String,
    pub down: bool,
    pub at: Timestamp,
}

/// How far a broker's copy of the Khepri log reaches.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub struct RaftPosition {
    pub term: u64,
    #[serde(alias = "last_index")]
    pub last_index: u64,
    #[serde(alias = "commit_index")]
    pub commit_index: u64,
}

/// What a broker's Erlang VM reports, while the broker runs or waits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct VmReport {
    pub version: Option<String>,
    pub running: Option<bool>,
    /// RabbitMQ was stopped within the VM, and does not start by itself.
    #[serde(skip_serializing)]
    pub stopped: Option<bool>,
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

impl VmReport {
    /// Parses the answer of the VM, and replaces the names of brokers by those of their pods.
    fn parse(json: &str) -> Option<Self> {
        let mut report: Self = serde_json::from_str(json).ok()?;
        let lists = [&mut report.downs, &mut report.up, &mut report.members];
        for name in lists.into_iter().flatten().flatten() {
            *name = pod_of(name);
        }
        Some(report)
    }
}

/// Splits the output of the probe at its lines `@@ NAME`.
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

fn detect_store(flags: &str, written: &BTreeMap<String, Timestamp>) -> MetadataStore {
    static KHEPRI: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?-u:\b)khepri_db(?-u:\b)"));

    match (KHEPRI.is_match(flags), written.contains_key("schema.DAT")) {
        (true, true) => MetadataStore::Both,
        (true, false) => MetadataStore::Khepri,
        (false, true) => MetadataStore::Mnesia,
        // A broker has booted here, and its list of flags is damaged.
        (false, false) if parse_flags(flags).is_none() && written.contains_key("rabbit_serial") => {
            MetadataStore::Khepri
        }
        (false, false) => MetadataStore::Blank,
    }
}

/// Parses a list such as `[khepri_db,\n 'rabbitmq_4.0.0'].` with its quotes. Returns `None` for any
/// other text.
fn parse_flags(text: &str) -> Option<Vec<String>> {
    let inside = text.trim().strip_prefix('[')?.strip_suffix("].")?;
    let flags: Vec<String> = inside.split(',').map(|flag| flag.trim().to_owned()).collect();
    flags.iter().all(|flag| is_flag(flag)).then_some(flags)
}

/// Parses a line such as `1795358244 schema.DAT`.
fn parse_time(line: &str) -> Option<(String, Timestamp)> {
    let (seconds, file) = line.split_once(' ')?;
    Some((file.to_owned(), Timestamp(seconds.parse().ok()?)))
}

/// Parses a line such as `60 msg_stores`, in units of 1024 bytes.
fn parse_size(line: &str) -> Option<(String, u64)> {
    let (count, folder) = line.split_once(' ')?;
    Some((folder.to_owned(), count.parse::<u64>().ok()? << 10))
}

fn parse_peer_events(lines: &str) -> Vec<PeerEvent> {
    let mut events: Vec<PeerEvent> = lines.lines().filter_map(parse_peer_event).collect();
    events.sort_by_key(|event| event.at);
    events
}

/// Parses a line such as `down rabbit@q-0 1795337764`.
fn parse_peer_event(line: &str) -> Option<PeerEvent> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let [change @ ("down" | "up"), broker, seconds] = words[..] else { return None };
    Some(PeerEvent {
        peer: pod_of(broker),
        down: change == "down",
        at: Timestamp(seconds.parse().ok()?),
    })
}

/// Parses `['rabbit@q-0',rabbit@q-1].`, which may span several lines. Returns `None` if the list is
/// incomplete.
fn parse_pod_list(text: &str) -> Option<Vec<String>> {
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
            BrokerReading::parse(&text).unwrap().store
        };
        assert_eq!(store("[a,\n khepri_db,\n b].", "rabbit_serial"), MetadataStore::Khepri);
        assert_eq!(store("[a,khepri_db_2].", "schema.DAT"), MetadataStore::Mnesia);
        assert_eq!(store("[khepri_db].", "schema.DAT"), MetadataStore::Both);
        assert_eq!(store("\0\0", "rabbit_serial"), MetadataStore::Khepri);
        assert_eq!(store("", "force_load"), MetadataStore::Blank);
    }

    #[test]
    fn reads_feature_flags_from_a_wrapped_list() {
        assert_eq!(parse_flags("[a,\n 'rabbitmq_4.0.0'].\n").unwrap(), ["a", "'rabbitmq_4.0.0'"]);
        for text in ["", "[].", "[a, b", "[a $(x)]."] {
            assert_eq!(parse_flags(text), None, "{text}");
        }
    }

    #[test]
    fn reads_raft_term_and_index() {
        let vm: VmReport =
            serde_json::from_str(r#"{"raft":{"term":2,"last_index":119,"commit_index":114}}"#)
                .unwrap();
        assert_eq!(vm.raft, Some(RaftPosition { term: 2, last_index: 119, commit_index: 114 }));
        assert_eq!(
            serde_json::from_str::<VmReport>(&serde_json::to_string(&vm).unwrap()).unwrap(),
            vm
        );
    }

    #[test]
    fn explains_an_interrupted_probe() {
        assert_eq!(BrokerReading::parse("sh: not found\n").unwrap_err(), "sh: not found");
        assert!(BrokerReading::parse("@@ id\npod=q-0\n").is_err());
    }

    #[test]
    fn ignores_an_incomplete_list() {
        assert_eq!(parse_pod_list("['rabbit@q-0','rab"), None);
        assert_eq!(parse_pod_list("[rabbit@q-0].\n"), Some(vec!["q-0".to_owned()]));
    }
}
