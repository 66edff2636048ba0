//! Facts that a broker can't report because its RabbitMQ lacks an internal function, or keeps them
//! in a layout that mqctl doesn't know.
//!
//! The response has a placeholder for each of them. No guard may rely on the placeholder for a
//! missing function, so parsing rejects such a response, except for callers that accept a partial
//! one and show what's missing. After an unknown layout, the broker either fails the call or
//! supplies a placeholder that is safe to go on with.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::known_failure::KnownFailure;

/// No change depends on these facts, so their absence doesn't block one.
const INFORMATIONAL: [&str; 16] = [
    "activity",
    "clientHabits",
    "counters",
    "database",
    "disk",
    "diskFree",
    "diskLimit",
    "heldMessages",
    "largest",
    "memory",
    "memoryLimit",
    "orphanedQueues",
    "queueStatistics",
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

pub(crate) fn is_unknown_layout(reason: &str) -> bool {
    KnownFailure::of(reason) == Some(KnownFailure::UnknownLayout)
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
        && let Some((_, reason)) = unavailable
            .into_iter()
            .find(|(fact, reason)| !is_informational(fact) && !is_unknown_layout(reason))
    {
        return Err(reason);
    }
    Ok(())
}
