//! Facts that a broker can't report because its RabbitMQ lacks an internal function.
//!
//! The response has a placeholder for each of them, which no guard may rely on. So parsing rejects
//! such a response, except for callers that accept a partial one and show what's missing.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::known_failure::KnownFailure;

/// No change depends on these facts, so their absence doesn't block one.
const INFORMATIONAL: [&str; 13] = [
    "activity",
    "counters",
    "database",
    "disk",
    "diskFree",
    "diskLimit",
    "largest",
    "memory",
    "memoryLimit",
    "orphanedQueues",
    "shortConnections",
    "wal",
    "watermark",
];

/// The reason for each missing fact. See `mqctl_errors:optional`.
pub type Unavailable = BTreeMap<String, String>;

pub(crate) fn is_informational(fact: &str) -> bool {
    INFORMATIONAL.contains(&fact)
}

/// Whether a call failed for this reason even though the broker responded.
pub(crate) fn is_missing_function(reason: &str) -> bool {
    KnownFailure::of(reason) == Some(KnownFailure::MissingFunction)
}

/// Fails if a response lacks a fact that a change may depend on.
pub(super) fn require_essentials(json: &str) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Partial {
        unavailable: Unavailable,
    }

    // Nearly every response is complete, and some are too large to parse twice.
    if json.contains(r#""unavailable":"#)
        && let Ok(Partial { unavailable }) = serde_json::from_str(json)
        && let Some((_, reason)) = unavailable.into_iter().find(|(fact, _)| !is_informational(fact))
    {
        return Err(reason);
    }
    Ok(())
}
