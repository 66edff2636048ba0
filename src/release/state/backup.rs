//! What the cluster records about backups. The notes are JSON in annotations of mqctl's Secret,
//! which outlives the release.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::system::timestamp::Timestamp;
use crate::text::{Command, mqctl};

pub const LAST_BACKUP: &str = "mqctl/last-backup";
/// The time of a backup that has failed.
pub const FAILED_BACKUP: &str = "mqctl/failed-backup";
pub const RESTORE: &str = "mqctl/restore";
/// The digest of the objects of the schedule.
pub const SCHEDULE: &str = "mqctl/backup-schedule";

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct BackupNote {
    pub id: String,
    pub repository: String,
    pub time: Timestamp,
    pub messages: u64,
}

impl BackupNote {
    pub(crate) fn restore_command(&self, name: &str) -> Command {
        mqctl!["backup", "restore", name, self.id, "--repository", self.repository]
    }
}

/// A restore that has begun. It is written before anything is deleted.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoreNote {
    pub backup: BackupNote,
    /// What identifies the StatefulSet and the volumes from before, as for a rebuild.
    pub old_objects: Vec<String>,
    /// All volumes have their data. From then on clients may add to it, so it is never replaced.
    pub is_filled: bool,
    /// The user has agreed that shovels and federation links start.
    pub starts_links: bool,
}

/// The `CronJob` of the schedule.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct BackupJob {
    pub metadata: crate::kube::objects::Metadata,
    status: JobStatus,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct JobStatus {
    active: Vec<Value>,
    last_schedule_time: Option<Timestamp>,
}

impl BackupJob {
    /// The name of the `CronJob`, and of its service account and role.
    pub(crate) fn name(release: &str) -> String {
        format!("{release}-backup")
    }

    /// When the last run began, unless it still runs.
    pub(crate) fn last_ended_run(&self) -> Option<Timestamp> {
        self.status.last_schedule_time.filter(|_| self.status.active.is_empty())
    }
}
