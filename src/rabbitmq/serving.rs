//! The part of a broker's status that tells whether it serves clients.

use serde::Deserialize;

/// Only a broker that has booted reports this.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Serving {
    pub in_maintenance: bool,
    /// The ports that the configuration has for AMQP, with and without TLS.
    pub amqp_ports: Vec<u16>,
    /// Configured ports of any protocol on which no listener accepts connections.
    pub closed_ports: Vec<u16>,
    /// The role in Khepri. It is `Down` on Mnesia.
    pub metadata_store: Option<RaftRole>,
    /// It is `Down` until the cluster has its first stream.
    pub stream_coordinator: Option<RaftRole>,
    /// Durable queues that other brokers serve, but that are missing in this one's Mnesia.
    pub unknown_queues: usize,
    pub other_data: Vec<OtherData>,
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
