//! Parses the probe's output for one broker: its files and its Erlang VM's response.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use super::last_run::{LastRun, PeerEvent};
use crate::live::journal::recovery::{is_broker_name, is_flag};
use crate::rabbitmq::pod_of;
use crate::rabbitmq::unavailable::Unavailable;
use crate::system::dns_names;
use crate::system::pattern::pattern;
use crate::system::secret::Fingerprint;
use crate::system::timestamp::Timestamp;

/// A single reading of one broker. Peers are identified by pod name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent observation")]
pub struct BrokerReading {
    pub pod: String,
    /// The broker's name, `rabbit@…`. Empty on a blank volume.
    pub node: String,
    pub taken: Timestamp,
    pub store: MetadataStore,
    /// The enabled feature flags, from the file next to the broker's data. The VM's list may be
    /// stale.
    #[serde(skip)]
    pub flags: Vec<String>,
    /// The cluster members that Mnesia lists.
    pub members: Vec<String>,
    /// The members that the broker considered running when it last saw a peer come or go. Its own
    /// stop is not recorded.
    pub running_at_shutdown: Option<Vec<String>>,
    /// Where the broker's data is if it's not in the expected directory, or the error if the files
    /// are unreadable.
    #[serde(skip)]
    pub misplaced: Option<String>,
    /// The events from Mnesia's own log, oldest first. Empty if the log cannot be read.
    pub peer_events: Vec<PeerEvent>,
    /// The last modification time of each file, by file name.
    pub written: BTreeMap<String, Timestamp>,
    /// The number of Mnesia tables on the volume, not counting Mnesia's own. A refused upgrade to
    /// 4.3 leaves none.
    pub tables: Option<u64>,
    pub clean_stop: bool,
    /// The volume contains a `force_load` file, so the next start will load the broker's own copy,
    /// however old it is.
    pub force_load: bool,
    /// The volume contains the lock file from an interrupted RabbitMQ 3 schema upgrade, which makes
    /// every start fail.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub upgrade_lock: bool,
    /// The volume contains a member of a quorum queue or a stream.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_replicas: bool,
    /// The size of the queue data in bytes, by directory.
    pub bytes: BTreeMap<String, u64>,
    /// When the queue data last changed. Only read if the broker isn't running.
    #[serde(skip)]
    pub last_write: Option<Timestamp>,
    /// The pods that the fence file on the volume keeps out.
    #[serde(skip)]
    pub fenced: Vec<String>,
    /// If the broker's container restarted, it wouldn't read a fence file.
    #[serde(skip)]
    pub forgets_fence: bool,
    /// The fingerprint of the Erlang cookie.
    pub cookie: Option<String>,
    pub vm: Option<VmReport>,
    /// The CLI's error message if the VM did not respond.
    pub vm_error: Option<String>,
    /// What the broker's log says about the run before the outage.
    pub last_run: Option<LastRun>,
}

impl BrokerReading {
    /// Returns the reading for a pod whose volume is missing or was never written to.
    pub fn blank(pod: &str, taken: Timestamp) -> Self {
        Self { pod: pod.to_owned(), taken, ..Self::default() }
    }

    /// Parses the probe's output.
    ///
    /// # Errors
    /// Fails if the output ends before the file list or contains an invalid broker name.
    pub fn parse(text: &str) -> Result<Self, String> {
        let sections = sections(text);
        let (Some(id), Some(times)) = (sections.get("id"), sections.get("times")) else {
            return Err(first_line(text).unwrap_or("no output").to_owned());
        };
        let node = value_of(id, "node");
        if !node.is_empty() && !is_broker_name(node) {
            return Err(format!("`{node}` is not a valid broker name (expected rabbit@host)"));
        }

        let section = |name: &str| sections.get(name).map(String::as_str).unwrap_or_default();
        let written: BTreeMap<String, Timestamp> = times.lines().filter_map(parse_time).collect();
        let first_list = section("cluster_nodes.config").split(']').next().unwrap_or_default();

        // A node name doesn't always contain the pod name (`rabbit@localhost`, for example).
        let pod = value_of(id, "pod");
        let with_own_pod = |pods: Vec<String>| {
            let own = |name: String| if name == pod_of(node) { pod.to_owned() } else { name };
            pods.into_iter().map(own).collect()
        };

        let cookie = first_line(section("cookie")).and_then(Fingerprint::from_hex);
        let vm_answer = section("vm").lines().find_map(|line| line.strip_prefix("mqctl "));
        let vm_error = section("vm").lines().find_map(|line| line.strip_prefix("silent "));

        // Data that mqctl doesn't recognize must not pass for a blank volume.
        let tables = section("tables").trim().parse().ok();
        let store = detect_store(section("flags"), &written, tables);
        let unrecognized = first_line(section("unknown-layout"))
            .filter(|_| store == MetadataStore::Blank)
            .map(|file| format!("mqctl doesn't know the layout of {file}"));

        Ok(Self {
            pod: pod.to_owned(),
            node: node.to_owned(),
            taken: Timestamp(value_of(id, "now").parse().unwrap_or_default()),
            store,
            flags: parse_flags(section("flags")).unwrap_or_default(),
            members: with_own_pod(pods_in(first_list)),
            running_at_shutdown: parse_pod_list(section("nodes_running_at_shutdown"))
                .map(with_own_pod),
            misplaced: first_line(section("elsewhere")).map(str::to_owned).or(unrecognized),
            peer_events: parse_peer_events(section("peers")),
            tables,
            clean_stop: !section("clean").trim().is_empty(),
            force_load: written.contains_key("force_load"),
            upgrade_lock: written.contains_key("schema_upgrade_lock"),
            has_replicas: !section("replicas").trim().is_empty(),
            bytes: section("sizes").lines().filter_map(parse_size).collect(),
            last_write: section("last-write").trim().parse().ok().map(Timestamp),
            fenced: section("fence").split_whitespace().skip(1).map(str::to_owned).collect(),
            forgets_fence: sections.contains_key("forgets-fence"),
            cookie: cookie.map(|fingerprint| fingerprint.long()),
            vm: vm_answer.and_then(VmReport::parse),
            vm_error: vm_error.map(str::to_owned),
            last_run: None,
            written,
        })
    }

    /// Returns whether all pod and broker names are valid. They end up in scripts and commands, and
    /// anyone who can edit `ConfigMaps` can tamper with the saved ones.
    pub(crate) fn has_valid_names(&self) -> bool {
        let mut pods = vec![&self.pod];
        pods.extend(&self.members);
        pods.extend(self.running_at_shutdown.iter().flatten());
        pods.extend(self.peer_events.iter().map(|event| &event.peer));
        if let Some(vm) = &self.vm {
            pods.extend([&vm.downs, &vm.up, &vm.members].into_iter().flatten().flatten());
        }

        pods.iter().all(|pod| dns_names::is_dns_name(pod))
            && (self.node.is_empty() || is_broker_name(&self.node))
    }

    /// Returns the reading if the files are readable and in the expected directory.
    ///
    /// # Errors
    /// Fails if the volume only looks blank because its data is elsewhere or unreadable. Treating
    /// such a volume as blank would destroy the data.
    pub fn require_expected_location(self) -> Result<Self, String> {
        match &self.misplaced {
            None => Ok(self),
            Some(file) if file.starts_with('/') => {
                Err(format!("the volume contains data outside this chart's data directory: {file}"))
            }
            Some(why) => Err(format!("cannot read some files on the volume: {why}")),
        }
    }

    /// Returns whether the broker is serving clients.
    pub fn runs(&self) -> bool {
        self.vm.as_ref().is_some_and(|vm| vm.running == Some(true))
    }

    /// Returns when the broker last finished booting. RabbitMQ only writes this file once it's done
    /// waiting for peers.
    pub fn last_boot(&self) -> Option<Timestamp> {
        self.written.get("rabbit_serial").copied()
    }

    /// Returns a time at which the broker had its tables loaded, and which every load advances.
    /// Mnesia rewrites a table's file when it copies the table from a peer, but not while it waits.
    pub(crate) fn tables_loaded(&self) -> Option<Timestamp> {
        self.written.get("rabbit_durable_queue.DCD").copied().max(self.last_boot())
    }

    pub(crate) fn last_event_of(&self, peer: &str) -> Option<&PeerEvent> {
        self.peer_events.iter().rfind(|event| event.peer == peer)
    }

    /// Returns whether Mnesia saw this peer stop, and hasn't met it since.
    pub(crate) fn saw_stop(&self, peer: &str) -> bool {
        match self.vm.as_ref().and_then(|vm| vm.downs.as_ref()) {
            Some(stopped) => stopped.iter().any(|pod| pod == peer),
            None => self.last_event_of(peer).is_some_and(|event| event.down),
        }
    }

    /// Returns when the metadata last changed, a peer came or went, or the broker started.
    pub fn changed(&self) -> Option<Timestamp> {
        self.written.get("LATEST.LOG").copied()
    }

    /// Returns when the broker wrote its list of running members.
    pub fn member_list_time(&self) -> Option<Timestamp> {
        self.written.get("nodes_running_at_shutdown").copied()
    }

    /// Returns whether the broker is missing from its own list of running members, which happens
    /// when several brokers wait at the same time.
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

/// A broker's metadata store, determined from its files and never from its version.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub enum MetadataStore {
    Mnesia,
    Khepri,
    /// Files from both stores exist because a migration was interrupted.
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

/// A broker's position in the Khepri log.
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

/// How many members of a Raft cluster can continue without a majority, on this version of Ra.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum RaftSupport {
    /// mqctl doesn't know the version, which is too old to do it by itself.
    None,
    /// Only one, through Ra's public API.
    Public,
    /// Any number, by editing Ra's state.
    Tested,
}

/// What the Erlang VM of a running or waiting broker reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct VmReport {
    pub version: Option<String>,
    pub running: Option<bool>,
    /// RabbitMQ was stopped inside the VM and won't restart on its own.
    #[serde(skip_serializing)]
    pub stopped: Option<bool>,
    pub khepri: Option<bool>,
    /// The peers that Mnesia itself considers to have stopped earlier.
    pub downs: Option<Vec<String>>,
    /// The peers on which Mnesia is running.
    pub up: Option<Vec<String>>,
    /// The number of Mnesia tables. A refused upgrade to 4.3 leaves five.
    pub tables: Option<u64>,
    /// The members that the Khepri store lists.
    pub members: Option<Vec<String>>,
    pub raft: Option<RaftPosition>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub raft_support: Option<RaftSupport>,
    /// The brokers that were given up, and that can't connect to this one.
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub fenced: Option<Vec<String>>,
    #[serde(default, skip_serializing)]
    #[schemars(skip)]
    pub unavailable: Unavailable,
}

impl VmReport {
    /// Parses the VM's response and replaces broker names with pod names.
    fn parse(json: &str) -> Option<Self> {
        let mut report: Self = serde_json::from_str(json).ok()?;
        let lists = [&mut report.downs, &mut report.up, &mut report.members, &mut report.fenced];
        for name in lists.into_iter().flatten().flatten() {
            *name = pod_of(name);
        }
        Some(report)
    }
}

/// Splits the probe's output on its `@@ NAME` lines.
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

fn detect_store(
    flags: &str,
    written: &BTreeMap<String, Timestamp>,
    tables: Option<u64>,
) -> MetadataStore {
    static KHEPRI: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?-u:\b)khepri_db(?-u:\b)"));

    match (KHEPRI.is_match(flags), written.contains_key("schema.DAT")) {
        (true, true) => MetadataStore::Both,
        (true, false) => MetadataStore::Khepri,
        (false, true) => MetadataStore::Mnesia,
        // A broker has booted here. Its flag list is damaged, or its version needs no flag for Khepri.
        (false, false)
            if written.contains_key("rabbit_serial")
                && (parse_flags(flags).is_none() || tables == Some(0)) =>
        {
            MetadataStore::Khepri
        }
        (false, false) => MetadataStore::Blank,
    }
}

/// Parses a list such as `[khepri_db,\n 'rabbitmq_4.0.0'].`, keeping the quotes. Returns `None` for
/// anything else.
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
    let (count, dir) = line.split_once(' ')?;
    Some((dir.to_owned(), count.parse::<u64>().ok()? << 10))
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

/// Returns the pod for each broker name, quoted or not, in an Erlang term.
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
        assert_eq!(store("[a].", "rabbit_serial\n@@ tables\n0"), MetadataStore::Khepri);
    }

    #[test]
    fn data_in_an_unknown_layout_is_not_a_blank_volume() {
        let read = |flags: &str| {
            let text = format!(
                "@@ id\npod=q-0\n@@ flags\n{flags}\n@@ times\n@@ unknown-layout\n/data/new/0.seg\n"
            );
            BrokerReading::parse(&text).unwrap().require_expected_location()
        };
        assert!(read("").is_err_and(|why| why.contains("the layout of /data/new/0.seg")));
        assert!(read("[khepri_db].").is_ok());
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
