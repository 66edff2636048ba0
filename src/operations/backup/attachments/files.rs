//! Packs a profile's definitions file and local chart into a compressed archive.
//!
//! The archive has a fixed layout, so a backup never gets to choose where a file is written.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Read as _};
use std::path::{Component, Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;

use crate::chart::{ChartLocation, ChartRef};
use crate::kube::objects::{Kind, ObjectName};
use crate::kube::target::Target;
use crate::profile::Profile;
use crate::system::atomic_file::{self, Readers};
use crate::system::input_file;
use crate::text::printable::is_harmless;

pub(crate) const DEFINITIONS: &str = "definitions.json";
/// The directory for an unpacked chart. A packaged chart keeps its file name, which includes the
/// version.
const CHART: &str = "chart";

/// The archive's key in [`secret`].
pub(crate) const KEY: &str = "files.tar.gz";

const MAX_ARCHIVE_SIZE: usize = 8 << 20;
const MAX_CONTENT_SIZE: u64 = 300 << 20;
const MAX_FILES: usize = 10_000;

type Archive = tar::Builder<GzEncoder<Vec<u8>>>;

/// The Secret where `install` and `upgrade` store the archive for scheduled backups.
pub(crate) fn secret(target: &Target) -> ObjectName {
    Kind::Secret.named(&format!("{}-mqctl-files", target.release))
}

/// Returns `None` if the profile doesn't refer to any files. The output is deterministic.
pub(crate) fn pack(profile: &Profile) -> Result<Option<Vec<u8>>> {
    let chart = local_chart(profile);
    if profile.definitions.is_none() && chart.is_none() {
        return Ok(None);
    }

    let mut archive = Archive::new(GzEncoder::new(Vec::new(), Compression::default()));
    if let Some(definitions) = &profile.definitions {
        append(&mut archive, definitions, Path::new(DEFINITIONS))?;
    }
    if let Some(chart) = chart {
        let packed = if chart.is_dir() { None } else { chart.file_name() };
        append(&mut archive, &chart, packed.map_or(Path::new(CHART), Path::new))?;
    }
    Ok(Some(archive.into_inner()?.finish()?))
}

fn local_chart(profile: &Profile) -> Option<PathBuf> {
    let is_local = match &profile.chart {
        ChartRef::External(chart) => matches!(chart.location, ChartLocation::Local(_)),
        ChartRef::Builtin => profile.exported.is_some(),
        ChartRef::Unknown => false,
    };
    (is_local && profile.discovered.is_none()).then(|| profile.chart_reference().into())
}

#[expect(clippy::disallowed_methods, reason = "I/O boundary: reads a profile's files")]
fn append(archive: &mut Archive, source: &Path, name: &Path) -> Result<()> {
    if source.is_dir() {
        let entries = fs_err::read_dir(source)?.map(|entry| Ok(entry?.file_name()));
        let mut children = entries.collect::<io::Result<Vec<_>>>()?;
        children.sort();

        for child in children.iter().filter(|child| is_plain(Path::new(child))) {
            append(archive, &source.join(child), &name.join(child))?;
        }
        return Ok(());
    }

    // Opening a pipe would block forever.
    let metadata = fs_err::metadata(source)?;
    ensure!(metadata.is_file(), "`{}` is not a regular file", source.display());

    let mut header = tar::Header::new_gnu();
    header.set_size(metadata.len());
    header.set_mode(0o600);
    archive.append_data(&mut header, name, fs_err::File::open(source)?)?;

    let size = archive.get_ref().get_ref().len();
    ensure!(
        size <= MAX_ARCHIVE_SIZE,
        "they exceed {} MiB, even compressed",
        MAX_ARCHIVE_SIZE >> 20
    );
    Ok(())
}

/// Whether the path stays inside its directory and has no hidden components, such as a `.git` with
/// hooks.
fn is_plain(path: &Path) -> bool {
    path.components().all(|part| {
        let Component::Normal(name) = part else { return false };
        name.to_str().is_some_and(|name| {
            name.chars().all(is_harmless) && (!name.starts_with('.') || name == ".helmignore")
        })
    })
}

/// The contents of an archive, keyed by relative path.
#[derive(Clone, Default)]
pub(crate) struct AttachedFiles(BTreeMap<PathBuf, Vec<u8>>);

impl AttachedFiles {
    pub(super) fn unpack(archive: &[u8]) -> Result<Self> {
        let mut archive = tar::Archive::new(GzDecoder::new(archive).take(MAX_CONTENT_SIZE));

        let mut files = BTreeMap::new();
        for entry in archive.entries()? {
            let mut entry = entry?;
            let path = entry.path()?.into_owned();
            let is_valid = entry.header().entry_type().is_file() && is_plain(&path);
            ensure!(is_valid && files.len() < MAX_FILES, "the profile's files are damaged");

            let mut bytes = Vec::new();
            entry.read_to_end(&mut bytes)?;
            files.insert(path, bytes);
        }

        // The plan only lists the definitions and the chart, so reject anything else.
        let files = Self(files);
        let is_named = |path: &PathBuf| {
            path == Path::new(DEFINITIONS) || files.chart().is_some_and(|it| path.starts_with(it))
        };
        ensure!(files.0.keys().all(is_named), "the profile's files are damaged");
        Ok(files)
    }

    pub(crate) fn has_definitions(&self) -> bool {
        self.0.contains_key(Path::new(DEFINITIONS))
    }

    /// The chart's directory or file name.
    pub(crate) fn chart(&self) -> Option<&str> {
        let mut names = self.0.keys().filter_map(|path| path.iter().next()?.to_str());
        names.find(|name| *name != DEFINITIONS)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Path, &[u8])> {
        self.0.iter().map(|(path, bytes)| (path.as_path(), bytes.as_slice()))
    }

    /// Finds an existing file that [`Self::write`] would overwrite with different contents.
    pub(crate) fn conflict(&self, dir: &Path) -> Option<PathBuf> {
        self.iter().find_map(|(path, bytes)| {
            let path = dir.join(path);
            let existing = input_file::read(&path, input_file::Kind::Definitions).ok()?;
            (existing.as_slice() != bytes).then_some(path)
        })
    }

    /// Definitions contain password hashes, so only the owner can read the files.
    pub(crate) fn write(&self, dir: &Path) -> Result<()> {
        for (path, bytes) in self.iter() {
            atomic_file::write_bytes(&dir.join(path), bytes, Readers::OwnerOnly)
                .context("cannot restore the profile's files")?;
        }
        Ok(())
    }
}

impl fmt::Debug for AttachedFiles {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_list().entries(self.0.keys()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes the name straight into the header, because the builder rejects malicious names.
    fn archive_with(name: &str, kind: tar::EntryType) -> Vec<u8> {
        let mut header = tar::Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(kind);
        header.set_size(0);
        header.set_cksum();

        let mut archive = Archive::new(GzEncoder::new(Vec::new(), Compression::default()));
        archive.append(&header, io::empty()).unwrap();
        archive.into_inner().unwrap().finish().unwrap()
    }

    #[test]
    fn unpacks_only_regular_files_inside_the_folder() {
        let unpack = |name, kind| AttachedFiles::unpack(&archive_with(name, kind));
        assert_eq!(unpack("chart/a", tar::EntryType::Regular).unwrap().chart(), Some("chart"));

        assert!(unpack("chart/a", tar::EntryType::Symlink).is_err());
        for name in ["../a", "/a", "chart/../../a", "chart/.git/config", "chart/\x1b"] {
            assert!(unpack(name, tar::EntryType::Regular).is_err(), "{name}");
        }
    }
}
