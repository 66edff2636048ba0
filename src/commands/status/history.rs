//! Who changed the release, when, and with what result.

use schemars::JsonSchema;
use serde::Serialize;
use strum::Display;

use crate::live::journal::{Entry, Outcome, RecordedChange, StoredJournal};
use crate::live::state::ClusterState;
use crate::system::timestamp::Timestamp;
use crate::text::{Style, Text};
use crate::ui::output::format_age;
use crate::ui::page::{Page, Table};

#[derive(Serialize, JsonSchema)]
pub(super) struct PastCommand<'a> {
    time: Timestamp,
    user: &'a str,
    command: &'a str,
    result: CommandResult,
    summary: &'a str,
    changes: &'a [RecordedChange],
}

#[derive(Clone, Copy, Display, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
enum CommandResult {
    Succeeded,
    Failed,
    #[serde(rename = "dataMissing")]
    #[strum(serialize = "data missing")]
    DataMissing,
    Interrupted,
    Running,
    /// Running or interrupted. It takes permission to read the Lease to tell which.
    Unfinished,
}

impl<'a> PastCommand<'a> {
    fn new(entry: &'a Entry, if_open: CommandResult) -> Self {
        let result = match entry.outcome {
            Some(Outcome::Succeeded) => CommandResult::Succeeded,
            Some(Outcome::Failed) => CommandResult::Failed,
            Some(Outcome::DataMissing) => CommandResult::DataMissing,
            None => if_open,
            Some(Outcome::Interrupted) => CommandResult::Interrupted,
        };
        let Entry { time, user, command, summary, changes, .. } = entry;
        Self { time: *time, user, command, result, summary, changes }
    }
}

/// Oldest first. `None` if the journal can't be read or trusted.
pub(super) fn past_commands(state: &ClusterState) -> Option<Vec<PastCommand<'_>>> {
    if state.stored_journal == StoredJournal::Unknown || state.stored_journal.problem().is_some() {
        return None;
    }

    let is_locked = state.lease.as_ref().is_some_and(|lease| !lease.is_expired);
    let if_last = match (is_locked, state.is_lease_hidden) {
        (true, _) => CommandResult::Running,
        (false, true) => CommandResult::Unfinished,
        (false, false) => CommandResult::Interrupted,
    };

    let entries = &state.journal.history;
    let commands = (1..).zip(entries).map(|(number, entry)| {
        let if_open = if number == entries.len() { if_last } else { CommandResult::Interrupted };
        PastCommand::new(entry, if_open)
    });
    Some(commands.collect())
}

pub(super) fn page(state: &ClusterState, now: i64) -> Page {
    let Some(commands) = past_commands(state) else {
        return Page::from("The history is unknown, because the journal couldn't be read.");
    };
    if commands.is_empty() {
        return Page::from("mqctl hasn't changed this release yet.");
    }

    let mut rows = vec![["when", "who", "command", "result", "change"].map(Text::from)];
    for entry in &commands {
        let age = u64::try_from(now - entry.time.0).unwrap_or(0);
        let result = match entry.result {
            CommandResult::Succeeded => entry.result.to_string().into(),
            _ => Style::Warning.text(entry.result.to_string()),
        };

        let mut changes = entry.changes.iter().flat_map(describe);
        rows.push([
            format!("{} ago", format_age(age)).into(),
            Text::from(entry.user),
            Text::from(entry.command),
            result,
            changes.next().unwrap_or_else(|| entry.summary.to_owned()).into(),
        ]);
        rows.extend(changes.map(|change| ["", "", "", "", &change].map(Text::from)));
    }
    Table::new(rows).into()
}

fn describe(RecordedChange { field, old, new }: &RecordedChange) -> Vec<String> {
    match (old.as_slice(), new.as_slice()) {
        ([], []) => vec![format!("{field}: reordered")],
        ([old], [new]) => vec![format!("{field}: {old} -> {new}")],
        _ => {
            let removed = old.iter().map(|value| format!("{field}: removed {value}"));
            removed.chain(new.iter().map(|value| format!("{field}: added {value}"))).collect()
        }
    }
}
