//! The broker status fields that `mqctl status` uses to show queue states and the largest queues.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Detail;
use super::queues::ClusterQueues;

/// How many of the largest queues mqctl shows.
pub const LARGEST: usize = 3;

pub const DETAILS: [Detail; 3] = [Detail::Largest, Detail::QueueReport, Detail::Activity];

/// Covers the whole cluster. A field is `None` if the broker couldn't read it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct QueueReport {
    pub total: Option<u64>,
    /// Queues that are missing a leader or member.
    pub impaired: Option<ClusterQueues>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub struct QueueSize {
    pub vhost: String,
    pub name: String,
    /// Ready and unacknowledged messages.
    pub messages: u64,
}
