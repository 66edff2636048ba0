//! A copy of the built-in chart in a folder, as `mqctl chart export` writes it. The user may have
//! changed it.

use std::io;
use std::path::{Path, PathBuf};

use super::Contents;
use crate::system::digest;

/// A copy of the built-in chart. mqctl expects the same values and object names as in the built-in
/// chart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExportedChart {
    /// The folder, as an argument for Helm.
    pub reference: String,
    pub version: String,
    /// Changes with every file, so that mqctl detects a changed template without running Helm.
    pub digest: String,
    pub contents: Contents,
}

/// A digest of the names and contents of the files in a folder. It skips hidden files, such as
/// those of Git.
#[expect(clippy::disallowed_methods, reason = "door: reads the chart that helm is about to read")]
pub(super) fn folder_digest(folder: &Path) -> io::Result<String> {
    let mut paths: Vec<PathBuf> = Vec::new();
    for entry in fs_err::read_dir(folder)? {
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
            pieces.extend([name, folder_digest(&path)?.into_bytes()]);
        } else if path.is_file() {
            pieces.extend([name, fs_err::read(&path)?]);
        }
    }
    Ok(digest::sha256_prefix(pieces.iter().map(Vec::as_slice), 12))
}
