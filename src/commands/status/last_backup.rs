//! The row of `status` about the last backup on this computer.

use serde_json::{Value, json};

use crate::commands::definitions::backup_folder::{Backup, BackupFolder};
use crate::context::Context;
use crate::kube::target::Target;
use crate::text::{Style, Text, mqctl, text};
use crate::ui::output::format_age;

pub(super) struct LastBackup(anyhow::Result<Option<Backup>>);

impl LastBackup {
    pub(super) fn of(context: &Context, target: &Target) -> Self {
        Self(BackupFolder::of(context, target).and_then(|folder| folder.last()))
    }

    pub(super) fn text(&self, profile: &str) -> Text {
        match &self.0 {
            Ok(Some(backup)) => {
                text![format_age(backup.age_seconds), " ago (definitions, no messages)"]
            }
            Ok(None) => text!["none: ", mqctl!["definitions", "export", profile]],
            Err(error) => text![Style::Warning.text("unknown"), format!(": {error}")],
        }
    }

    pub(super) fn to_json(&self) -> Value {
        match &self.0 {
            Ok(backup) => json!(backup),
            Err(error) => json!({"message": error.to_string()}),
        }
    }
}
