//! Packs text files into a tar.gz archive.

use std::collections::BTreeMap;
use std::io::Write as _;

use anyhow::Result;
use flate2::Compression;
use flate2::write::GzEncoder;
use tar::{Builder, Header};

/// A bundle's files, keyed by their path relative to its top-level directory.
#[derive(Default)]
pub(super) struct Files(BTreeMap<String, String>);

impl Files {
    pub(super) fn insert(&mut self, name: &str, text: String) {
        self.0.insert(name.to_owned(), text);
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.0.keys().map(String::as_str).collect()
    }

    pub(super) fn mention(&self, text: &str) -> bool {
        self.0.values().any(|file| file.contains(text))
    }

    /// Builds the archive, with every file under `dir`.
    pub(super) fn pack(&self, dir: &str, time: jiff::Timestamp) -> Result<Vec<u8>> {
        let mut archive = Builder::new(Vec::new());
        for (name, text) in &self.0 {
            let mut header = Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o600);
            header.set_uid(0);
            header.set_gid(0);
            header.set_mtime(time.as_second().unsigned_abs());
            archive.append_data(&mut header, format!("{dir}/{name}"), text.as_bytes())?;
        }

        let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
        gzip.write_all(&archive.into_inner()?)?;
        Ok(gzip.finish()?)
    }
}
