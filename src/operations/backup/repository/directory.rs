//! Backups as plain files, which only their owner can read.
#![expect(clippy::disallowed_methods, reason = "I/O boundary: backup files")]

use std::fs::DirBuilder;
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use tempfile::NamedTempFile;

use crate::error::{ErrorKind, Failure};
use crate::system::atomic_file;
use crate::ui::output::format_bytes;

/// Lists this release's files as (key, path) pairs.
pub(super) fn list(root: &Path, release: &str) -> Result<Vec<(String, String)>> {
    let mut files = Vec::new();
    for namespace in children(root)? {
        for backup in children(&namespace.join(release))? {
            // Opening a pipe would block forever.
            for file in children(&backup)?.into_iter().filter(|file| file.is_file()) {
                let key = file.strip_prefix(root)?.display().to_string();
                files.push((key, file.display().to_string()));
            }
        }
    }
    Ok(files)
}

fn children(dir: &Path) -> io::Result<Vec<PathBuf>> {
    if !dir.is_dir() {
        return Ok(Vec::new());
    }
    fs_err::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect()
}

pub(super) fn require_room(root: &Path, bytes: u64) -> Result<()> {
    atomic_file::require_writable(&root.join("backup"))?;

    let existing = root.ancestors().find(|dir| dir.is_dir()).unwrap_or(root);
    let disk = nix::sys::statvfs::statvfs(existing).map_err(io::Error::from)?;
    #[allow(clippy::useless_conversion, reason = "macOS counts blocks in 32 bits")]
    let free = u64::from(disk.blocks_available()) * disk.fragment_size();
    if free >= bytes {
        return Ok(());
    }

    let [free, needed] = [free, bytes].map(format_bytes);
    let message = format!("`{}` has {free} free, but the backup needs {needed}", root.display());
    let failure = Failure::before_changes(ErrorKind::Failed, message);
    Err(failure.hint("free up some space, or pass a different --repository").into())
}

/// Creates the directory for one backup.
pub(super) fn prepare(root: &Path, backup: &Path) -> Result<()> {
    if !root.is_dir() {
        create(root)?;
        // The directory may be inside a Git checkout.
        fs_err::write(root.join(".gitignore"), "*\n")?;
    }
    create(backup)
}

fn create(dir: &Path) -> Result<()> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    created.with_context(|| format!("cannot create `{}`", dir.display()))
}

pub(super) fn put<T>(path: &Path, write: &mut dyn FnMut(&mut dyn Write) -> Result<T>) -> Result<T> {
    let dir = path.parent().unwrap_or(path);
    create(dir)?;

    let mut file = NamedTempFile::new_in(dir)?;
    let result = write(&mut file)?;
    file.as_file().sync_all()?;
    file.persist(path)?;

    // After a power failure, a manifest must not exist without its archives.
    fs_err::File::open(dir)?.sync_all()?;
    Ok(result)
}

pub(super) fn delete(files: &[&str]) -> Result<()> {
    for file in files.iter().map(Path::new) {
        fs_err::remove_file(file)?;
        // This only succeeds once the backup's last file is gone.
        fs_err::remove_dir(file.parent().unwrap_or(file)).ok();
    }
    Ok(())
}
