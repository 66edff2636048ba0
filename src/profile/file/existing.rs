//! Compares a new profile with the file already at its path. A valid profile contains no secrets,
//! so the diff is safe to show.

use std::io::ErrorKind;

use anyhow::Result;

use super::draft::{ProfileDraft, difference};
use super::load::{LoadError, load};
use crate::system::input_file;

/// What is already at a new profile's path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExistingFile {
    Missing,
    /// A profile with the same settings.
    Same,
    /// A profile with different settings, as a unified diff.
    Different(String),
    /// Not a valid profile. Its contents are never shown, in case they include a secret.
    Invalid,
}

pub fn compare(draft: &ProfileDraft) -> Result<ExistingFile> {
    let path = draft.profile.path.as_path();
    match load(path) {
        Ok(existing) if existing == draft.profile => Ok(ExistingFile::Same),
        // `load` doesn't run Helm, so it may know less about the same chart.
        Ok(_) | Err(LoadError::ChartLookup(_)) => {
            let existing = input_file::read_if_present(path)?.unwrap_or_default();
            let diff = difference(path, &existing, &draft.text);
            Ok(if diff.is_empty() { ExistingFile::Same } else { ExistingFile::Different(diff) })
        }
        Err(LoadError::Invalid(_)) => Ok(ExistingFile::Invalid),
        Err(LoadError::Unreadable(error)) if error.kind() == ErrorKind::NotFound => {
            Ok(ExistingFile::Missing)
        }
        Err(LoadError::Unreadable(error)) => Err(error.into()),
    }
}
