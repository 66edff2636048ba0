//! A Namespace.

use serde::Deserialize;

use super::Metadata;

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Namespace {
    metadata: Metadata,
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    conditions: Vec<Condition>,
}

#[derive(Deserialize)]
struct Condition {
    status: String,
    message: Option<String>,
}

impl Namespace {
    /// Returns what is holding up the namespace's deletion, or `None` if it isn't being deleted.
    pub fn deletion_blockers(&self) -> Option<String> {
        self.metadata.deletion_timestamp.as_ref()?;

        let blockers = self.status.conditions.iter().filter(|condition| condition.status == "True");
        let messages: Vec<&str> =
            blockers.filter_map(|condition| condition.message.as_deref()).collect();
        Some(messages.join("; "))
    }
}
