//! The part of a broker's status that shows whether it's serving clients.

use std::ffi::OsStr;
use std::path::Path;

use serde::Deserialize;

use super::queues::QueueName;
use super::recreation::Unfinished;
use crate::text::printable::one_line;

/// Only a broker that has booted reports this.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Serving {
    pub in_maintenance: bool,
    /// The configured AMQP ports, with and without TLS.
    pub amqp_ports: Vec<u16>,
    /// Configured ports, for any protocol, that aren't accepting connections.
    pub closed_ports: Vec<u16>,
    /// Ports that accept connections only from within the pod.
    pub loopback_ports: Vec<u16>,
    /// The number of virtual hosts.
    pub vhosts: usize,
    /// Virtual hosts with a connection limit of 0.
    pub closed_vhosts: Vec<String>,
    /// Queues that are being recreated.
    pub recreation: Option<Unfinished>,
    /// The broker's Khepri role. Always `Down` on Mnesia.
    pub metadata_store: Option<RaftRole>,
    /// `Down` until the cluster's first stream is declared.
    pub stream_coordinator: Option<RaftRole>,
    /// Durable queues that other brokers serve but that are missing from this one's Mnesia.
    pub unknown_queues: usize,
    pub damaged_files: Vec<DamagedFile>,
    pub other_data: Vec<OtherData>,
}

/// A file with messages that a running broker cannot read.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DamagedFile {
    /// Relative to the broker's data directory.
    pub path: String,
    /// Only its mode or its owner is wrong.
    pub is_forbidden: bool,
    pub vhost: String,
    /// `None` for a file in the message store, which the virtual host's classic queues share.
    pub stream: Option<String>,
    /// The stream has members on other brokers.
    pub has_copies: bool,
}

impl DamagedFile {
    /// The queues whose messages the file contains.
    pub(crate) fn owner(&self) -> String {
        let vhost = one_line(&self.vhost);
        match &self.stream {
            Some(stream) => format!("the stream `{}` in `{vhost}`", one_line(stream)),
            None => format!("the classic queues in `{vhost}`"),
        }
    }

    /// What the repair loses, if anything.
    pub(crate) fn loss(&self) -> Option<String> {
        // A stream index is rebuilt from its segment.
        let extension = Path::new(&self.path).extension().and_then(OsStr::to_str);
        if self.is_forbidden || self.has_copies || extension == Some("index") {
            return None;
        }

        let owner = self.owner();
        Some(match self.stream {
            Some(_) => format!(
                "{owner} will lose the messages from the damaged spot to the end of that \
                 segment, and all older ones too unless it's the newest segment"
            ),
            // RabbitMQ cuts such a file off at its first damaged record.
            None if extension == Some("sqs") => format!(
                "{owner} will lose all transient messages, and those from the damaged spot to the \
                 end of that file"
            ),
            None => format!("{owner} will lose all unreadable or transient messages"),
        })
    }
}

/// The role of a broker's member in a Raft cluster. A candidate counts as a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RaftRole {
    Leader,
    Follower,
    Down,
}

/// A data directory on this broker's volume that it doesn't use.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct OtherData {
    pub path: String,
    pub bytes: u64,
    #[serde(default)]
    pub place: DataPlace,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum DataPlace {
    /// Next to the broker's own directory, so only the node name differs.
    #[default]
    Beside,
    /// Where another chart would look for it.
    OtherLayout,
    /// Possibly a copy that someone made on purpose.
    Elsewhere,
}

impl Serving {
    /// The directories that the broker would use if it had another node name.
    pub(crate) fn data_of_other_names(&self) -> impl Iterator<Item = &OtherData> {
        self.other_data.iter().filter(|data| data.place == DataPlace::Beside)
    }
}

/// The directory of a quorum queue member that no queue refers to.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct OrphanedMember {
    pub queue: QueueName,
    pub path: String,
    pub bytes: u64,
    /// How many members the queue had when this one was created.
    pub members: usize,
    /// In Unix milliseconds, by the clock of the broker that declared the queue.
    pub created: u64,
}

/// An omitted field means there's nothing to report, whereas a broker that can't tell sends `null`.
#[expect(clippy::unnecessary_wraps, reason = "serde requires the field's type")]
pub(super) fn not_asked() -> Option<Serving> {
    Some(Serving::default())
}
