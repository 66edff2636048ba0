//! Saves the definitions of a cluster on this computer before a plan changes the cluster. They contain password hashes,
//! so only the owner can read the file.

use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow};

use super::backup_folder::BackupFolder;
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::profile::definitions::Document;
use crate::tools::atomic_file::{self, Readers};
use crate::tools::process::CommandOutput;
use crate::tools::rabbitmq;
use crate::tools::secret::SecretStore;
use crate::tools::target::Target;

/// Returns the path of a new backup of this release.
pub(crate) fn file(context: &Context, target: &Target) -> Result<PathBuf> {
    Ok(BackupFolder::of(context, target)?.new_file())
}

/// Fetches all definitions from one broker.
///
/// # Errors
/// The broker does not answer, or its answer is incomplete.
pub(crate) fn fetch(context: &Context, target: &Target, pod: &str) -> Result<Document> {
    let mut reply = context.tools.run(&rabbitmq::definitions::export(target, pod), &SecretStore::default())?;
    context.stop_if_interrupted()?;
    let length = json(&reply)?.len();

    // An export can have many megabytes, so it is not copied.
    let prefix = reply.stdout.trim_end().len() - length;
    reply.stdout.drain(..prefix);
    Document::parse(reply.stdout)
        .map_err(|_| Failure::new(ExitCode::Unreachable, format!("`{pod}` did not return its definitions")).into())
}

/// Writes the broker's answer to an export to the file, completely or not at all.
///
/// # Errors
/// The export has failed, or the file cannot be written.
pub(crate) fn save_answer(file: &Path, reply: &CommandOutput) -> Result<()> {
    let json = json(reply)?;
    serde_json::from_str::<serde::de::IgnoredAny>(json)
        .map_err(|_| anyhow!("the broker did not return its definitions"))?;
    save(file, &format!("{json}\n"))
}

pub(crate) fn save(file: &Path, definitions: &str) -> Result<()> {
    atomic_file::write(file, definitions, Readers::OwnerOnly)
}

fn json(reply: &CommandOutput) -> Result<&str, Failure> {
    if !reply.success() {
        return Err(rabbitmq::definitions::export_failure(reply));
    }
    Ok(rabbitmq::broker::answer(reply).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::kubectl::tests::reply;
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the test looks at the file that was written")]
    fn saves_only_definitions_and_only_for_the_owner() {
        let state = tempfile::tempdir().unwrap();
        let file = state.path().join("prodmq/backup.json");
        assert!(save_answer(&file, &reply(0, "mqctl {\"users", "")).is_err() && !file.exists());
        save_answer(&file, &reply(0, "mqctl {\"users\": []}\n", "")).unwrap();
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "{\"users\": []}\n");
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(file.parent().unwrap().read_dir().unwrap().count(), 1);
    }
}
