//! The part of a broker's status that tells whether it serves clients.

use std::path::Path;

use serde::Deserialize;

use crate::text::printable::one_line;

/// Only a broker that has booted reports this.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Serving {
    pub in_maintenance: bool,
    /// The ports that the configuration has for AMQP, with and without TLS.
    pub amqp_ports: Vec<u16>,
    /// Configured ports of any protocol on which no listener accepts connections.
    pub closed_ports: Vec<u16>,
    /// Ports that accept connections only from within the pod.
    pub loopback_ports: Vec<u16>,
    /// The number of virtual hosts.
    pub vhosts: usize,
    /// The virtual hosts whose limit of connections is 0.
    pub closed_vhosts: Vec<String>,
    /// The role in Khepri. It is `Down` on Mnesia.
    pub metadata_store: Option<RaftRole>,
    /// It is `Down` until the cluster has its first stream.
    pub stream_coordinator: Option<RaftRole>,
    /// Durable queues that other brokers serve, but that are missing in this one's Mnesia.
    pub unknown_queues: usize,
    pub damaged_files: Vec<DamagedFile>,
    pub other_data: Vec<OtherData>,
}

/// A file with messages that a running broker cannot read.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DamagedFile {
    /// Relative to the broker's data folder.
    pub path: String,
    /// Only its mode or its owner is wrong.
    pub is_forbidden: bool,
    pub vhost: String,
    /// `None` for a file of the message store, which the classic queues of the virtual host share.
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
        // The index of a stream is written again from its segment.
        let is_index = Path::new(&self.path).extension().is_some_and(|ending| ending == "index");
        if self.is_forbidden || self.has_copies || is_index {
            return None;
        }

        let owner = self.owner();
        Some(match self.stream {
            Some(_) => format!(
                "{owner} loses the messages from the damage to the end of its segment; if a \
                 newer segment follows, it loses all older ones too"
            ),
            None => format!("{owner} lose their unreadable and their transient messages"),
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

/// The data folder of another node name, on the volume of this broker.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct OtherData {
    pub path: String,
    pub bytes: u64,
}

/// An answer in a bundle of an earlier mqctl lacks the field. A broker that cannot tell says
/// `null`.
#[expect(clippy::unnecessary_wraps, reason = "serde needs the type of the field")]
pub(super) fn not_asked() -> Option<Serving> {
    Some(Serving::default())
}
