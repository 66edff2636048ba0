//! The row of `status` about the last backup on this computer.

use serde_json::{Value, json};

use crate::context::Context;
use crate::execute::backup_folder::{Backup, BackupFolder};
use crate::terminal::output::format_age;
use crate::tools::target::Target;

pub(crate) struct LastBackup(anyhow::Result<Option<Backup>>);

impl LastBackup {
    pub(super) fn of(context: &Context, target: &Target) -> Self {
        Self(BackupFolder::of(context, target).and_then(|folder| folder.last()))
    }

    pub(super) fn to_text(&self, profile: &str) -> String {
        match &self.0 {
            Ok(Some(backup)) => format!("{} ago (definitions, no messages)", format_age(backup.age_seconds)),
            Ok(None) => format!("none: mqctl definitions export {profile}"),
            Err(error) => format!("unknown: {error}"),
        }
    }

    pub(super) fn to_json(&self) -> Value {
        self.0.as_ref().map_or_else(|error| json!({"message": error.to_string()}), |backup| json!(backup))
    }
}
