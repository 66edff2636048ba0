//! Compares a new profile with the file that already exists at its path. A valid profile contains
//! no secret, so mqctl can show the difference.

use std::io::ErrorKind;

use anyhow::Result;

use super::draft::{ProfileDraft, difference};
use super::load::{LoadError, load};
use crate::system::input_file;

/// The file at the path of a new profile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExistingFile {
    Missing,
    /// A profile with the same settings.
    Same,
    /// A profile with other settings, and the difference as a unified diff.
    Different(String),
    /// A file that is not a valid profile. mqctl does not show its content, because it may contain
    /// a secret by mistake.
    Invalid,
}

pub fn compare(draft: &ProfileDraft) -> Result<ExistingFile> {
    let path = draft.profile.path.as_path();
    match load(path) {
        Ok(existing) if existing == draft.profile => Ok(ExistingFile::Same),
        // `load` does not run Helm. A profile whose chart only Helm can identify counts as
        // different.
        Ok(_) | Err(LoadError::ChartLookup(_)) => {
            let existing = input_file::read_if_present(path)?.unwrap_or_default();
            Ok(ExistingFile::Different(difference(path, &existing, &draft.text)))
        }
        Err(LoadError::Invalid(_)) => Ok(ExistingFile::Invalid),
        Err(LoadError::Unreadable(error)) if error.kind() == ErrorKind::NotFound => {
            Ok(ExistingFile::Missing)
        }
        Err(LoadError::Unreadable(error)) => Err(error.into()),
    }
}
