//! What the cluster records about backups.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::system::timestamp::Timestamp;
use crate::text::{Command, mqctl};

/// The annotation of mqctl's Secret with the digest of the objects of the schedule.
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
