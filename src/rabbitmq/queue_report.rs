//! The fields of a broker's status with which `mqctl status` shows queues by state, and the largest
//! ones.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Detail;
use super::queues::ClusterQueues;

/// How many of the largest queues mqctl shows.
pub const LARGEST: usize = 3;

pub const DETAILS: [Detail; 3] = [Detail::Largest, Detail::QueueReport, Detail::Activity];

/// The queues of the whole cluster. A field is `None` if the broker could not read it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct QueueReport {
    pub total: Option<u64>,
    /// The queues that lack a leader or a member.
    pub impaired: Option<ClusterQueues>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub struct QueueSize {
    pub vhost: String,
    pub name: String,
    /// Ready and unacknowledged messages.
    pub messages: u64,
}
