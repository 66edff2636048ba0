//! Reads the file of a profile.

use std::fmt;
use std::path::Path;

use anyhow::anyhow;
use zeroize::Zeroizing;

use crate::chart::lookup::lookup_offline;
use crate::error::Failure;
use crate::profile::{ChartLookupFn, Diagnostic, InvalidProfile, Profile, read, read_with};
use crate::system::{input_file, yaml};
use crate::text::Text;

/// The reason why a profile could not be loaded.
#[derive(Debug)]
pub enum LoadError {
    /// The file cannot be read; the error names it.
    Unreadable(std::io::Error),
    Invalid(InvalidProfile),
    /// mqctl could not identify the chart: Helm did not run, or did not find it.
    ChartLookup(anyhow::Error),
}

impl From<InvalidProfile> for LoadError {
    fn from(error: InvalidProfile) -> Self {
        Self::Invalid(error)
    }
}

impl LoadError {
    /// The error as a list of mistakes. Any other error counts as a mistake of `chart.ref`.
    pub(crate) fn into_invalid(self, path: &Path) -> InvalidProfile {
        if let Self::Invalid(error) = self {
            return error;
        }
        let mistake =
            Diagnostic { position: None, path: "chart.ref".to_owned(), message: self.to_string() };
        InvalidProfile::new(path, vec![mistake])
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

/// Reads and checks the profile in this file. Uses only files on this computer, and does not run
/// Helm.
///
/// # Errors
/// The file cannot be read or has mistakes, or only Helm can identify the chart.
pub fn load(path: &Path) -> Result<Profile, LoadError> {
    load_with(path, &lookup_offline)
}

/// Reads and checks the profile in this file. `lookup` identifies its chart.
///
/// # Errors
/// The file cannot be read or has mistakes, or `lookup` failed.
pub fn load_with(path: &Path, lookup: ChartLookupFn<'_>) -> Result<Profile, LoadError> {
    let bytes = read_bytes(path).map_err(LoadError::Unreadable)?;
    read_with(decode_text(&bytes, path)?, path, lookup)
}

/// Returns the positions of all fields in the file of a profile that was loaded before.
///
/// # Errors
/// The file cannot be read, or was changed since and is no longer valid.
pub(crate) fn read_document(path: &Path) -> anyhow::Result<yaml::Document> {
    let bytes = read_bytes(path)?;
    yaml::read(std::str::from_utf8(&bytes)?)
        .map_err(|_| anyhow!("`{}` was changed while it was read", path.display()))
}

/// Reads at most one byte more than a profile may have, so that a large file does not fill the
/// memory.
fn read_bytes(path: &Path) -> std::io::Result<Zeroizing<Vec<u8>>> {
    let limit = u64::try_from(yaml::LARGEST).unwrap_or(u64::MAX).saturating_add(1);
    input_file::read_start(path, limit).map_err(|error| input_file::named(path, &error))
}

/// Parses and checks the content of a profile's file. The content may be any bytes.
///
/// # Errors
/// The content has mistakes. The error lists all of them.
pub fn decode(bytes: &[u8], path: &Path) -> Result<Profile, InvalidProfile> {
    read(decode_text(bytes, path)?, path)
}

fn decode_text<'b>(bytes: &'b [u8], path: &Path) -> Result<&'b str, InvalidProfile> {
    if bytes.len() > yaml::LARGEST {
        return Err(InvalidProfile::new(path, vec![yaml::too_big()]));
    }
    std::str::from_utf8(bytes).map_err(|error| {
        let valid = String::from_utf8_lossy(&bytes[..error.valid_up_to()]);
        InvalidProfile::new(path, vec![yaml::not_utf8(&valid)])
    })
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests write the files that are read")]
mod tests {
    use super::*;

    #[test]
    fn rejects_files_that_are_not_text() {
        let root = tempfile::tempdir().unwrap();
        let big = vec![b'#'; yaml::LARGEST + 1];
        for (content, expected) in [
            (&b"format: 1\nrelease: \xff\n"[..], "2:10  not UTF-8; save the file as UTF-8"),
            (&big[..], "larger than 1 MiB"),
        ] {
            let path = root.path().join("prodmq.yaml");
            fs_err::write(&path, content).unwrap();
            let text = load(&path).unwrap_err().to_string();
            assert!(
                text.contains("has 1 mistake\n") && text.trim_end().ends_with(expected),
                "{text}"
            );
        }
    }
}
