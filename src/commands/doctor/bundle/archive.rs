//! Packs text files into a tar.gz archive, and unpacks one in memory. Entry names are never used as
//! file system paths.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};

use anyhow::{Context as _, Result, ensure};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use tar::{Archive, Builder, EntryType, Header};

/// The maximum uncompressed size, in MiB. A small archive can expand a thousandfold.
const MAX_SIZE_MIB: u64 = 128;

/// A bundle's files, keyed by their path relative to its top-level directory.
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

        let archive = archive.into_inner()?;
        ensure!(
            archive.len() as u64 <= MAX_SIZE_MIB << 20,
            "the evidence is larger than {MAX_SIZE_MIB} MiB"
        );

        let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
        gzip.write_all(&archive)?;
        Ok(gzip.finish()?)
    }

    /// Reads an archive's regular files, skipping directories, links and devices.
    pub(super) fn unpack(compressed: &[u8]) -> Result<Self> {
        // The checksum comes last, so read the whole archive before using any of it.
        let mut bytes = Vec::new();
        let read =
            GzDecoder::new(compressed).take((MAX_SIZE_MIB << 20) + 1).read_to_end(&mut bytes);
        ensure!(read.is_ok(), "it is damaged, incomplete or not a tar.gz archive");
        ensure!(
            bytes.len() as u64 <= MAX_SIZE_MIB << 20,
            "its contents are larger than {MAX_SIZE_MIB} MiB"
        );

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
            // Binary files can't be evidence. Skip them rather than fail, because macOS adds some
            // to every archive.
            if let Ok(text) = String::from_utf8(content) {
                files.insert(name, text);
            }
        }
        Ok(files)
    }
}
