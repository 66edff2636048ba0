//! A Namespace.

use serde::Deserialize;

use super::Condition;
use super::Metadata;
use super::{Kind, Resource};

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Namespace {
    metadata: Metadata,
    status: Status,
}

impl Resource for Namespace {
    const KIND: Kind = Kind::Namespace;
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    conditions: Vec<Condition>,
}

impl Namespace {
    /// Returns what is holding up the namespace's deletion, or `None` if it isn't being deleted.
    pub fn deletion_blockers(&self) -> Option<String> {
        self.metadata.deletion_timestamp.as_ref()?;

        let blockers = self.status.conditions.iter().filter(|condition| condition.status == "True");
        let messages: Vec<&str> =
            blockers.map(|it| &*it.message).filter(|it| !it.is_empty()).collect();
        Some(messages.join("; "))
    }
}
