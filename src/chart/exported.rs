//! A copy of the built-in chart written by `mqctl export chart`, which the user may have modified.

use std::io;
use std::path::{Path, PathBuf};

use super::Contents;
use crate::system::digest;

/// A copy of the built-in chart. mqctl expects the same values and object names as in the built-in
/// chart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExportedChart {
    /// The directory, as passed to Helm.
    pub reference: String,
    pub version: String,
    /// Covers every file, so mqctl can detect a modified template without running Helm.
    pub digest: String,
    pub contents: Contents,
}

/// Hashes the names and contents of the files in a directory, skipping hidden ones such as `.git`.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: hashes the chart's files")]
pub(super) fn dir_digest(dir: &Path) -> io::Result<String> {
    let mut paths: Vec<PathBuf> = Vec::new();
    for entry in fs_err::read_dir(dir)? {
        paths.push(entry?.path());
    }
    paths.sort();

    let mut pieces: Vec<Vec<u8>> = Vec::new();
    for path in paths {
        let name = path.file_name().unwrap_or_default().as_encoded_bytes().to_vec();
        if name.starts_with(b".") {
            continue;
        }
        if path.is_dir() {
            pieces.extend([name, dir_digest(&path)?.into_bytes()]);
        } else if path.is_file() {
            pieces.extend([name, fs_err::read(&path)?]);
        }
    }
    Ok(digest::sha256_prefix(pieces.iter().map(Vec::as_slice), 12))
}
