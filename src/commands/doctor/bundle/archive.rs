//! Packs text files into a tar.gz archive, and reads one into the memory. The names in an archive
//! never reach the file system.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};

use anyhow::{Context as _, Result, ensure};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use tar::{Archive, Builder, EntryType, Header};

/// The size limit of an archive without its compression, in MiB. A small archive can expand a
/// thousandfold.
const LARGEST: u64 = 128;

/// The files of a bundle by their paths below its top folder.
#[derive(Default)]
pub(super) struct Files(BTreeMap<String, String>);

impl Files {
    pub(super) fn insert(&mut self, name: &str, text: String) {
        self.0.insert(name.to_owned(), text);
    }

    pub(super) fn get(&self, name: &str) -> Result<&str> {
        self.0
            .get(name)
            .map(String::as_str)
            .with_context(|| format!("it does not contain `{name}`"))
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.0.keys().map(String::as_str).collect()
    }

    /// Returns the archive, with all files in this folder.
    pub(super) fn pack(&self, folder: &str, time: jiff::Timestamp) -> Result<Vec<u8>> {
        let mut archive = Builder::new(Vec::new());
        for (name, text) in &self.0 {
            let mut header = Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o600);
            header.set_uid(0);
            header.set_gid(0);
            header.set_mtime(time.as_second().unsigned_abs());
            archive.append_data(&mut header, format!("{folder}/{name}"), text.as_bytes())?;
        }

        let archive = archive.into_inner()?;
        ensure!(archive.len() as u64 <= LARGEST << 20, "the evidence is larger than {LARGEST} MiB");

        let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
        gzip.write_all(&archive)?;
        Ok(gzip.finish()?)
    }

    /// Reads the regular files of an archive, and skips folders, links and devices.
    pub(super) fn unpack(compressed: &[u8]) -> Result<Self> {
        // The checksum is at the end, so no file is used before all were read.
        let mut bytes = Vec::new();
        let read = GzDecoder::new(compressed).take((LARGEST << 20) + 1).read_to_end(&mut bytes);
        ensure!(read.is_ok(), "it is damaged, incomplete or not a tar.gz archive");
        ensure!(bytes.len() as u64 <= LARGEST << 20, "its contents are larger than {LARGEST} MiB");

        Self::from_tar(&bytes).ok().context("it is not a valid tar archive")
    }

    fn from_tar(bytes: &[u8]) -> std::io::Result<Self> {
        let mut files = Self::default();
        for entry in Archive::new(bytes).entries()? {
            let mut entry = entry?;
            let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
            let Some((_, name)) = path.trim_start_matches("./").split_once('/') else { continue };
            if entry.header().entry_type() != EntryType::Regular {
                continue;
            }

            let mut content = Vec::new();
            entry.read_to_end(&mut content)?;
            // A file that is not text cannot be evidence, but macOS adds such files to each
            // archive.
            if let Ok(text) = String::from_utf8(content) {
                files.insert(name, text);
            }
        }
        Ok(files)
    }
}
