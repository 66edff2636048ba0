//! Loads a profile from disk.

use std::fmt;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::anyhow;

use crate::chart::lookup::lookup_offline;
use crate::error::Failure;
use crate::profile::{ChartLookupFn, Diagnostic, InvalidProfile, Profile, read, read_with};
use crate::system::input_file::{self, Kind};
use crate::system::yaml;
use crate::text::Text;

#[derive(Debug)]
pub enum LoadError {
    /// The error message includes the path.
    Unreadable(std::io::Error),
    Invalid(InvalidProfile),
    /// The chart couldn't be identified, because Helm didn't run or didn't find it.
    ChartLookup(anyhow::Error),
}

impl From<InvalidProfile> for LoadError {
    fn from(error: InvalidProfile) -> Self {
        Self::Invalid(error)
    }
}

impl LoadError {
    /// Converts to a list of validation errors. Any other failure is attributed to `chart.ref`.
    pub(crate) fn into_invalid(self, path: &Path) -> InvalidProfile {
        if let Self::Invalid(error) = self {
            return error;
        }
        let diagnostic = Diagnostic::at(None, &["chart", "ref"], self.to_string());
        InvalidProfile::new(path, vec![diagnostic])
    }

    pub fn hint(&self) -> Option<Text> {
        match self {
            Self::Unreadable(_) => None,
            Self::ChartLookup(error) => error.downcast_ref::<Failure>()?.hints.first().cloned(),
            Self::Invalid(error) => Some(error.hint()),
        }
    }
}

impl std::error::Error for LoadError {}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreadable(error) => error.fmt(f),
            Self::Invalid(error) => error.fmt(f),
            Self::ChartLookup(error) => error.fmt(f),
        }
    }
}

/// Reads and validates a profile using only local files, without running Helm.
///
/// # Errors
/// Fails if the file is unreadable or invalid, or if only Helm can identify the chart.
pub fn load(path: &Path) -> Result<Profile, LoadError> {
    load_with(path, &lookup_offline)
}

/// Reads and validates a profile, using `lookup` to identify its chart.
///
/// # Errors
/// Fails if the file is unreadable or invalid, or if `lookup` fails.
pub fn load_with(path: &Path, lookup: ChartLookupFn<'_>) -> Result<Profile, LoadError> {
    let text = input_file::read_text(path, Kind::Profile).map_err(|error| match error.kind() {
        ErrorKind::FileTooLarge | ErrorKind::InvalidData => not_text(path, &error).into(),
        _ => LoadError::Unreadable(input_file::named(path, &error)),
    })?;
    read_with(&text, path, lookup)
}

/// Rereads an already loaded profile to get the positions of its fields.
///
/// # Errors
/// Fails if the file is unreadable or has since become invalid.
pub(crate) fn read_document(path: &Path) -> anyhow::Result<yaml::Document> {
    let text = input_file::read_text(path, Kind::Profile)
        .map_err(|error| input_file::named(path, &error))?;
    yaml::read(&text).map_err(|_| anyhow!("`{}` changed while it was being read", path.display()))
}

/// Parses and validates a profile from arbitrary bytes.
///
/// # Errors
/// Fails with a list of all errors in the profile.
pub fn decode(bytes: &[u8], path: &Path) -> Result<Profile, InvalidProfile> {
    read(&input_file::to_text(bytes).map_err(|error| not_text(path, &error))?, path)
}

fn not_text(path: &Path, error: &std::io::Error) -> InvalidProfile {
    InvalidProfile::new(path, vec![Diagnostic::without_path(None, error.to_string())])
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests write their own input files")]
mod tests {
    use super::*;

    #[test]
    fn rejects_files_that_are_not_text() {
        let root = tempfile::tempdir().unwrap();
        let big = vec![b'#'; yaml::MAX_BYTES + 1];
        for (content, expected) in [
            (
                &b"format: 1\nrelease: \xff\n"[..],
                "not UTF-8 at line 2, column 10; save the file as UTF-8",
            ),
            (&big[..], "larger than 1 MiB"),
        ] {
            let path = root.path().join("prodmq.yaml");
            fs_err::write(&path, content).unwrap();
            let text = load(&path).unwrap_err().to_string();
            assert!(
                text.contains("has 1 error\n") && text.trim_end().ends_with(expected),
                "{text}"
            );
        }
    }
}
