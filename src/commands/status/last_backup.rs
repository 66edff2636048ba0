//! The "last backup" row in `status`.

use schemars::JsonSchema;
use serde::Serialize;

use crate::context::Context;
use crate::kube::target::Target;
use crate::live::state::ClusterState;
use crate::live::state::backup::BackupRecord;
use crate::operations::definitions::backup_dir::{BackupDir, SavedDefinitions};
use crate::profile::Profile;
use crate::text::plurals::count;
use crate::text::{Style, Text, mqctl, text};
use crate::ui::output::format_age;

#[derive(Serialize, JsonSchema)]
#[serde(untagged, rename_all_fields = "camelCase")]
pub(super) enum LastBackup {
    WithMessages {
        #[serde(flatten)]
        note: BackupRecord,
        age_seconds: u64,
    },
    /// The latest definitions export on this machine, if any.
    Definitions(Option<SavedDefinitions>),
    /// The export directory could not be read.
    Unknown { message: String },
}

impl LastBackup {
    pub(super) fn of(context: &Context, target: &Target, state: &ClusterState) -> Self {
        let Some(note) = state.journal.last_backup.as_ref().map(BackupRecord::without_lineage)
        else {
            return match BackupDir::of(context, target).and_then(|dir| dir.last()) {
                Ok(backup) => Self::Definitions(backup),
                Err(error) => Self::Unknown { message: error.to_string() },
            };
        };
        let age_seconds = u64::try_from(context.now().as_second() - note.time.0).unwrap_or(0);
        Self::WithMessages { note, age_seconds }
    }

    pub(super) fn text(&self, profile: &Profile, are_brokers_up: bool) -> Text {
        match self {
            Self::WithMessages { note, age_seconds } => {
                let messages = count(note.messages, "message");
                format!("{} ago ({messages}, in {})", format_age(*age_seconds), note.repository)
                    .into()
            }
            Self::Definitions(Some(backup)) => {
                text![format_age(backup.age_seconds), " ago (definitions only)"]
            }
            Self::Definitions(None) if !are_brokers_up => "none".into(),
            Self::Definitions(None) => {
                let mut create = mqctl!["backup", "create", profile.name];
                if profile.backup.repository.is_none() {
                    create = create.args(["--repository", "backups"]);
                }
                text!["none; run ", create]
            }
            Self::Unknown { message } => {
                text![Style::Warning.text("unknown"), format!(": {message}")]
            }
        }
    }
}
