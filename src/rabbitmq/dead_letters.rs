//! Queues that dead-letter at most once, and so can drop messages when a broker stops.

use serde::Deserialize;
use serde_json::{Map, Value};

/// What stands between a queue and at-least-once dead-lettering.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct AtMostOnce {
    /// The queue was declared with the strategy `at-most-once`, which no policy overrides.
    pub has_strategy_argument: bool,
    /// The priority of the policy that applies to the queue, if any.
    pub policy_priority: Option<i64>,
    pub policy_definition: Map<String, Value>,
}
