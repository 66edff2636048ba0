//! Saves, imports and prunes definitions: virtual hosts, users, queues and policies.

use std::path::PathBuf;

use anyhow::Result;

use crate::error::{ErrorKind, Failure};
use crate::profile::Profile;
use crate::text::{Text, mqctl};

pub(crate) mod backup;
pub(crate) mod backup_dir;
pub(crate) mod compare;
pub(crate) mod conflicts;
pub(crate) mod export_first;
pub(crate) mod import;
pub(crate) mod kept_passwords;
pub(crate) mod prune;
pub(crate) mod tasks;

/// The path in the profile's `definitions` field.
pub(crate) fn profile_file(profile: &Profile) -> Result<PathBuf, Failure> {
    if let Some(file) = &profile.definitions {
        return Ok(file.clone());
    }

    let Profile { name, path, .. } = profile;
    let message = format!("`{}` does not set `definitions`", path.display());
    let setting = Text::setting(format!("definitions: {name}.definitions.json"));
    let export = mqctl!["definitions", "export", name, "--file", "PATH"];
    Err(Failure::before_changes(ErrorKind::InvalidProfile, message)
        .hint(setting.comment("in the profile"))
        .hint(export.comment("to create the file")))
}
