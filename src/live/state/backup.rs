//! What the cluster records about backups.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use strum::Display;

use crate::live::MAX_BROKERS;
use crate::profile::Profile;
use crate::profile::backup::Location;
use crate::system::dns_names::is_dns_name;
use crate::system::parse_error::ParseError;
use crate::system::timestamp::Timestamp;
use crate::text::{Command, mqctl};

/// The annotation on mqctl's Secret that holds a digest of the backup schedule's objects.
pub const SCHEDULE: &str = "mqctl/backup-schedule";

/// A backup's start time in UTC, such as `2026-12-26T02-00-00Z`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema)]
#[serde(try_from = "String")]
pub struct BackupId(String);

impl BackupId {
    /// Avoids colons, which some file systems reject.
    const FORMAT: &str = "%Y-%m-%dT%H-%M-%SZ";

    pub(crate) fn at(time: jiff::Timestamp) -> Self {
        Self(time.strftime(Self::FORMAT).to_string())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for BackupId {
    type Error = ParseError;

    fn try_from(text: String) -> Result<Self, ParseError> {
        // The parser also accepts a sign before the year, and spaces before each number.
        let is_plain = text.starts_with(|c: char| c.is_ascii_digit())
            && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        if is_plain && jiff::civil::DateTime::strptime(Self::FORMAT, &text).is_ok() {
            return Ok(Self(text));
        }
        Err(ParseError("a backup ID such as 2026-12-26T02-00-00Z".to_owned()))
    }
}

impl fmt::Display for BackupId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub struct BackupRecord {
    pub id: BackupId,
    /// Anyone in the namespace can change it, so mqctl shows it but never opens it.
    pub repository: Location,
    pub time: Timestamp,
    pub messages: u64,
    #[serde(default, skip_serializing_if = "Lineage::is_empty")]
    pub lineage: Lineage,
}

impl BackupRecord {
    /// The record as users see it.
    pub(crate) fn without_lineage(&self) -> Self {
        Self { lineage: Lineage::default(), ..self.clone() }
    }

    /// Omits a remote repository so that the command uses the profile's. Otherwise, pasting it
    /// would send the user's credentials to a server chosen by whoever wrote the record.
    pub(crate) fn restore_command(&self, name: &str) -> Command {
        let restore = mqctl!["backup", "restore", name, self.id];
        if !self.repository.is_on_this_machine() {
            return restore;
        }
        restore.args(["--repository", &self.repository.to_string()])
    }
}

/// Whose data a backup contains, and which losses came before it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub struct Lineage {
    pub(crate) brokers: Vec<BrokerData>,
    /// Newest first.
    pub(crate) losses: Vec<DataLoss>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BrokerData {
    pub(crate) pod: String,
    /// The ID of the backup that first marked this data.
    pub(crate) data_id: BackupId,
    /// The broker has messages that aren't replicated anywhere else.
    pub(crate) has_sole_copies: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub(crate) struct DataLoss {
    /// The last backup from before the loss.
    pub(crate) backup: BackupRecord,
    pub(crate) cause: LossCause,
    pub(crate) noticed: Timestamp,
}

#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum LossCause {
    #[strum(to_string = "the brokers started over with empty volumes")]
    AllVolumes,
    #[strum(to_string = "a broker with unreplicated messages started over with an empty volume")]
    OneVolume,
    #[strum(to_string = "a command reported missing data, or a recovery discarded messages")]
    Command,
    #[strum(to_string = "the queues that held most of the messages were deleted")]
    DeletedQueues,
}

impl Lineage {
    pub(crate) fn is_empty(&self) -> bool {
        self.brokers.is_empty() && self.losses.is_empty()
    }

    pub(crate) fn is_valid(&self) -> bool {
        /// It's also stored in the journal, where space is limited.
        const MAX_BYTES: usize = 64 << 10;

        self.brokers.len() <= MAX_BROKERS as usize
            && self.brokers.iter().all(|broker| is_dns_name(&broker.pod))
            && serde_json::to_vec(self).is_ok_and(|json| json.len() <= MAX_BYTES)
    }
}

/// The `CronJob` for scheduled backups.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct BackupJob {
    pub metadata: crate::kube::objects::Metadata,
    spec: Value,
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

    pub(crate) fn pod_template(&self) -> &Value {
        &self.spec["jobTemplate"]["spec"]["template"]
    }

    /// When the last run started, unless it may still get around to its backup.
    pub(crate) fn last_due_run(&self, now: Timestamp) -> Option<Timestamp> {
        /// Enough to pull the image, and to wait for a backlog twice.
        const SECONDS_TO_BEGIN: i64 = 1200;

        let has_ended = self.status.active.is_empty();
        self.status.last_schedule_time.filter(|time| has_ended || time.plus(SECONDS_TO_BEGIN) < now)
    }
}

/// The command to create a backup. It never reuses the last backup's repository, because anyone in
/// the namespace could edit that record and receive the backup.
pub(crate) fn create_command(profile: &Profile) -> Command {
    let create = mqctl!["backup", "create", profile.name];
    match profile.backup.repository {
        Some(_) => create,
        None => create.args(["--repository", "backups"]),
    }
}
