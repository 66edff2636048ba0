//! The row of `status` about the last backup.

use serde_json::{Value, json};

use crate::context::Context;
use crate::kube::target::Target;
use crate::live::state::ClusterState;
use crate::live::state::backup::BackupNote;
use crate::operations::definitions::backup_folder::{BackupFolder, SavedDefinitions};
use crate::system::units::count;
use crate::text::{Style, Text, mqctl, text};
use crate::ui::output::format_age;

pub(crate) enum LastBackup {
    WithMessages {
        note: BackupNote,
        age_seconds: u64,
    },
    /// Those on this computer.
    Definitions(anyhow::Result<Option<SavedDefinitions>>),
}

impl LastBackup {
    pub(super) fn of(context: &Context, target: &Target, state: &ClusterState) -> Self {
        let Some(note) = state.journal.last_backup.as_ref().map(BackupNote::without_lineage) else {
            return Self::Definitions(
                BackupFolder::of(context, target).and_then(|folder| folder.last()),
            );
        };
        let age_seconds = u64::try_from(context.now().as_second() - note.time.0).unwrap_or(0);
        Self::WithMessages { note, age_seconds }
    }

    pub(super) fn text(&self, profile: &str) -> Text {
        match self {
            Self::WithMessages { note, age_seconds } => {
                let messages = count(note.messages, "message");
                format!("{} ago ({messages}, in {})", format_age(*age_seconds), note.repository)
                    .into()
            }
            Self::Definitions(Ok(Some(backup))) => {
                text![format_age(backup.age_seconds), " ago (definitions, no messages)"]
            }
            Self::Definitions(Ok(None)) => {
                text!["none: ", mqctl!["definitions", "export", profile]]
            }
            Self::Definitions(Err(error)) => {
                text![Style::Warning.text("unknown"), format!(": {error}")]
            }
        }
    }

    pub(super) fn to_json(&self) -> Value {
        match self {
            Self::WithMessages { note, age_seconds } => {
                let mut backup = json!(note);
                backup["ageSeconds"] = json!(age_seconds);
                backup
            }
            Self::Definitions(Ok(backup)) => json!(backup),
            Self::Definitions(Err(error)) => json!({"message": error.to_string()}),
        }
    }
}
