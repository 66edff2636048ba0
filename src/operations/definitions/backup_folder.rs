//! The folder with the backups of a release on this computer, and the names of its files.

use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::Result;
use schemars::JsonSchema;
use serde::Serialize;

use crate::context::Context;
use crate::kube::target::Target;
use crate::system::timestamp::Timestamp;
use crate::text::{Command, shell};
use crate::ui::output::format_age;

/// The end of a file name. The time is in UTC and has no colons, because some file systems do not
/// allow them in names.
const ENDING: &str = "%Y-%m-%dT%H-%M-%SZ.json";
/// File systems limit a name to 255 bytes.
const LONGEST_CONTEXT: usize = 100;

/// The backups of one release, such as
/// `STATE/mqctl/prodmq/prod-eu1_rabbitmq_2026-01-31T09-40-12Z.json`.
pub(crate) struct BackupFolder {
    pub(crate) path: PathBuf,
    /// The kube context and the namespace. Staging and production often have releases of the same
    /// name, and a rebuild must not import the users of the other one.
    prefix: String,
    now: jiff::Timestamp,
}

/// A file with definitions, and its age.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SavedDefinitions {
    pub(crate) file: PathBuf,
    saved_at: Timestamp,
    pub(crate) age_seconds: u64,
}

impl fmt::Display for SavedDefinitions {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} ago, {}", format_age(self.age_seconds), self.file.display())
    }
}

impl BackupFolder {
    /// Returns the folder below `--backup-dir`, or else below the user's state folder.
    pub(crate) fn of(context: &Context, target: &Target) -> Result<Self> {
        let root = match &context.globals.backup_dir {
            Some(folder) => std::path::absolute(folder)?,
            None => context.state_folder()?.join("mqctl"),
        };

        let safe_name =
            target.context_name().replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "-");
        let end_of_name = &safe_name[safe_name.len().saturating_sub(LONGEST_CONTEXT)..];
        let prefix = format!("{end_of_name}_{}_", target.namespace);

        Ok(Self { path: root.join(&target.release), prefix, now: context.now() })
    }

    pub(crate) fn new_file(&self) -> PathBuf {
        self.path.join(format!("{}{}", self.prefix, self.now.strftime(ENDING)))
    }

    /// The command that deletes the backups of this release, but not those of its namesakes.
    pub(crate) fn delete_command(&self) -> Command {
        let start = shell::path(&self.path.join(&self.prefix));
        Command::new(["rm", "-f"]).unquoted(format!("{start}*.json"))
    }

    /// Returns the newest backup of this release.
    ///
    /// # Errors
    /// The folder exists but cannot be read.
    #[expect(clippy::disallowed_methods, reason = "door: lists the backups")]
    pub(crate) fn last(&self) -> Result<Option<SavedDefinitions>> {
        let entries = match fs_err::read_dir(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            entries => entries?.collect::<Result<Vec<_>, _>>()?,
        };
        let backups = entries.iter().filter_map(|entry| self.backup(&entry.path()));
        Ok(backups.max_by_key(|backup| backup.saved_at))
    }

    /// Reads the age from the name of the file, which survives a copy. `None` if mqctl has not
    /// named the file.
    pub(crate) fn backup(&self, file: &Path) -> Option<SavedDefinitions> {
        let time = file.file_name()?.to_str()?.strip_prefix(&self.prefix)?;
        let time = jiff::civil::DateTime::strptime(ENDING, time).ok()?;
        let saved = jiff::tz::Offset::UTC.to_timestamp(time).ok()?.as_second();

        let age_seconds = u64::try_from(self.now.as_second() - saved).unwrap_or(0);
        Some(SavedDefinitions { file: file.to_owned(), saved_at: Timestamp(saved), age_seconds })
    }

    /// Describes the last backup, for a plan that cannot export the definitions.
    pub(crate) fn describe_last(&self) -> String {
        match self.last() {
            Ok(Some(backup)) => format!("the last backup was saved {backup}"),
            Ok(None) => format!("{} contains no backup", self.path.display()),
            Err(error) => format!("the last backup is unknown: {error}"),
        }
    }
}
