//! The `backup` section.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::patterns::{DNS_NAME, NOT_BLANK};
use crate::system::parse_error::ParseError;
use crate::text::printable::is_harmless;

/// Source: restic documentation, Preparing a new repository.
const RESTIC_BACKENDS: [&str; 9] =
    ["azure", "b2", "gs", "local", "rclone", "rest", "s3", "sftp", "swift"];
pub(super) const SCHEDULE: &str = r"^[0-9*/,-]+( [0-9A-Za-z*?/,-]+){4}$";

// The field comments are user-facing: they end up in the JSON Schema.
#[derive(Clone, Debug, Default, PartialEq, Eq, JsonSchema)]
#[schemars(inline, rename_all = "camelCase", deny_unknown_fields)]
pub struct BackupSettings {
    /// A directory relative to the profile, or a restic repository such as `s3:HOST/BUCKET` or
    /// `local:PATH`.
    #[schemars(with = "Option<String>", pattern(NOT_BLANK))]
    #[schemars(extend("examples" = ["s3:s3.example.com/backups"]))]
    pub repository: Option<Location>,

    /// Number of backups to keep. Older ones are deleted after each new backup. Default: all.
    #[schemars(range(min = 1, max = 10_000), extend("examples" = [14]))]
    pub keep: Option<u32>,

    /// Stop all brokers together, instead of one at a time.
    #[schemars(with = "Option<bool>", extend("default" = false, "examples" = [true]))]
    pub cold: bool,

    /// When to run the in-cluster backup job, as a five-field cron expression in UTC. Requires a
    /// remote restic repository, `secret` and `image`.
    #[schemars(pattern(SCHEDULE), extend("examples" = ["0 2 * * *"]))]
    pub schedule: Option<String>,

    /// Secret holding the backup job's environment variables, such as `RESTIC_PASSWORD`.
    #[schemars(pattern(DNS_NAME), extend("examples" = ["restic"]))]
    pub secret: Option<String>,

    /// The mqctl container image that the backup job runs, from your own registry.
    #[schemars(pattern(NOT_BLANK), extend("examples" = ["registry.example.com/mqctl:1"]))]
    pub image: Option<String>,
}

impl BackupSettings {
    /// The age, in seconds, at which the latest backup is considered stale.
    pub(crate) fn longest_gap(&self) -> i64 {
        let fields: Vec<&str> = self.schedule.iter().flat_map(|cron| cron.split(' ')).collect();
        let days = match fields.as_slice() {
            [_, _, "*", "*", "*"] => 2,
            [] | [_, _, "*", "*", _] => 8,
            [_, _, _, "*", _] => 32,
            _ => 367,
        };
        days * 86_400
    }
}

/// Where backups are stored.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
pub enum Location {
    Directory(PathBuf),
    Restic(String),
}

impl Location {
    /// For these backends, restic runs rclone or ssh with arguments taken from the repository
    /// string. Both can be made to run arbitrary commands.
    pub(crate) fn can_run_commands(&self) -> bool {
        matches!(self.backend(), Some("rclone" | "sftp"))
    }

    /// If not, restic connects to it using the credentials in its environment.
    pub(crate) fn is_on_this_machine(&self) -> bool {
        matches!(self.backend(), None | Some("local"))
    }

    fn backend(&self) -> Option<&str> {
        match self {
            Self::Directory(_) => None,
            Self::Restic(repository) => repository.split(':').next(),
        }
    }
}

impl TryFrom<String> for Location {
    type Error = ParseError;

    fn try_from(text: String) -> Result<Self, ParseError> {
        text.parse()
    }
}

impl From<Location> for String {
    fn from(location: Location) -> Self {
        location.to_string()
    }
}

impl FromStr for Location {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let expected = |form: &str| Err(ParseError(form.to_owned()));
        if text.starts_with('-') || !text.chars().all(is_harmless) {
            return expected("a repository without control characters or a leading `-`");
        }

        let Some((backend, rest)) = text.split_once(':').filter(|(head, _)| !head.contains('/'))
        else {
            if text.trim().is_empty() {
                return expected("a directory or a restic repository");
            }
            return Ok(Self::Directory(text.into()));
        };

        if !RESTIC_BACKENDS.contains(&backend) {
            return expected("a directory, or a restic repository such as s3:HOST/BUCKET");
        }
        let address = rest.split_once("//").map_or(rest, |(_, address)| address);
        if address.split_once('@').is_some_and(|(login, _)| login.contains(':')) {
            return expected(
                "a repository without a password (restic reads it from the environment)",
            );
        }
        Ok(Self::Restic(text.to_owned()))
    }
}

impl fmt::Display for Location {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => path.display().fmt(formatter),
            Self::Restic(repository) => repository.fmt(formatter),
        }
    }
}
