//! Recent operations on a release: who changed what, when, and with what result.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Journal;
use crate::system::timestamp::Timestamp;
use crate::text::Subcommand;
use crate::text::printable::one_line;

const MAX_ENTRIES: usize = 50;
/// The whole journal is read on every observation, so the history is also capped by size.
const MAX_BYTES: usize = 128 << 10;
/// The size limit for one entry's profile changes.
const MAX_CHANGE_BYTES: usize = 16 << 10;

/// How a summary begins if the plan replaces the administrator's password.
const ROTATES_PASSWORD: &str = "Rotate the password";

/// The words that a summary has to use if the plan replaces another user's password. They're the
/// only record of that, so [`Entry::changes_password`] reads them in stored entries.
pub(crate) fn password_for(user: &str) -> String {
    format!("the password for `{user}`")
}

/// One run of a command that changed the release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Entry {
    pub time: Timestamp,
    /// `USER@HOST`, as reported by that machine.
    pub user: String,
    /// Such as `queues purge` or `delete --purge`.
    pub command: String,
    /// What the plan said it would do.
    pub summary: String,
    /// How the profile differs from the previously applied one.
    pub changes: Vec<RecordedChange>,
    /// The command was a recovery that gave up queues or messages on a volume that it kept.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub gives_up_data: bool,
    /// `None` if the command is still running or was killed.
    pub outcome: Option<Outcome>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Outcome {
    Succeeded,
    Failed,
    Interrupted,
    /// The steps may have succeeded, but messages or queues are missing.
    DataMissing,
}

/// A profile setting that changed. Secrets are masked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RecordedChange {
    /// Such as `resources.limits.memory`.
    pub field: String,
    /// The old value, or just the removed items or lines if it is a list or a multiline string.
    pub old: Vec<String>,
    /// Like `old`. If both are empty, only the order changed.
    pub new: Vec<String>,
}

impl Entry {
    pub(crate) fn ran(&self, subcommand: Subcommand) -> bool {
        Subcommand::of(&self.command) == Some(subcommand)
    }

    fn changes_password(&self, user: &str, is_administrator: bool) -> bool {
        if is_administrator {
            self.ran(Subcommand::Credentials) && self.summary.starts_with(ROTATES_PASSWORD)
        } else {
            self.summary.contains(&password_for(user))
        }
    }

    fn is_restore(&self) -> bool {
        self.command == "backup restore"
    }

    /// Truncates the entry and masks its secrets. `redact` masks the secrets in a string.
    pub(crate) fn sanitized(mut self, redact: impl Fn(&str) -> String) -> Self {
        let total = self.changes.len();
        while json_size(&self.changes) > MAX_CHANGE_BYTES {
            self.changes.pop();
        }
        if self.changes.len() < total {
            self.summary += &format!("; only {} of {total} changes are listed", self.changes.len());
        }

        let change_strings =
            self.changes.iter_mut().flat_map(|RecordedChange { field, old, new }| {
                std::iter::once(field).chain(old).chain(new)
            });
        for text in change_strings.chain([&mut self.user, &mut self.command, &mut self.summary]) {
            *text = one_line(&redact(text));
        }
        self
    }
}

impl Journal {
    /// Adds an entry, dropping the oldest ones if necessary.
    pub(crate) fn add_entry(&mut self, entry: Entry) {
        self.history.push(entry);
        while self.history.len() > MAX_ENTRIES || json_size(&self.history) > MAX_BYTES {
            self.history.remove(0);
        }
    }

    /// When mqctl last began to replace this user's password, unless that failed or was undone.
    pub(crate) fn password_changed(&self, user: &str, is_administrator: bool) -> Option<Timestamp> {
        let mut changed = None;
        let mut before_unfinished = None;
        for entry in &self.history {
            if entry.changes_password(user, is_administrator)
                && entry.outcome != Some(Outcome::Failed)
            {
                let is_finished = entry.outcome == Some(Outcome::Succeeded);
                before_unfinished = (!is_finished).then_some(changed);
                changed = Some(entry.time);
            } else if entry.ran(Subcommand::Abandon) && is_administrator {
                changed = before_unfinished.take().unwrap_or(changed);
            }
        }
        changed
    }

    /// Whether the last restore succeeded and started no earlier than `time`.
    pub(crate) fn was_restored_since(&self, time: Timestamp) -> bool {
        let last = self.history.iter().rfind(|entry| entry.is_restore());
        last.is_some_and(|entry| entry.time >= time && entry.outcome == Some(Outcome::Succeeded))
    }

    /// Whether a command has lost data since `time` that no restore brought back. Losses reported
    /// by a restore itself don't count, because restoring again wouldn't help.
    pub(crate) fn has_lost_data_since(&self, time: Timestamp) -> bool {
        self.history.iter().any(|entry| {
            (entry.gives_up_data || entry.outcome == Some(Outcome::DataMissing))
                && entry.time >= time
                && !entry.is_restore()
                && !self.was_restored_since(entry.time)
        })
    }

    /// The profile changes since the last successful command, oldest first.
    pub(crate) fn unfinished_changes(&self) -> impl Iterator<Item = &RecordedChange> {
        let succeeded = |entry: &Entry| entry.outcome == Some(Outcome::Succeeded);
        let start = self.history.iter().rposition(succeeded).map_or(0, |last| last + 1);
        self.history[start..].iter().flat_map(|entry| &entry.changes)
    }
}

fn json_size(value: &impl Serialize) -> usize {
    serde_json::to_vec(value).map_or(0, |json| json.len())
}
