//! Atomic file writes: if mqctl is killed, a file has either its old contents or all of its new
//! contents.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use tempfile::NamedTempFile;

use crate::error::{ErrorKind, Failure};
use crate::text::Command;
use crate::text::printable::one_line;

/// Who can read a new file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Readers {
    OwnerOnly,
    /// Anyone the umask allows, as long as they could read the file being replaced.
    Umask,
}

/// Writes to a temporary file in the same directory and renames it to `path`. The temporary name
/// ends with the real one, so a `.gitignore` rule such as `*.secrets.yaml` covers both.
pub(crate) fn write(path: &Path, text: &str, readers: Readers) -> Result<()> {
    write_bytes(path, text.as_bytes(), readers)
}

/// Like `write`, but for arbitrary bytes.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: reads the existing file's mode")]
pub(crate) fn write_bytes(path: &Path, bytes: &[u8], readers: Readers) -> Result<()> {
    let mode = match readers {
        Readers::OwnerOnly => 0o600,
        Readers::Umask => fs_err::metadata(path).map_or(0o666, |file| file.mode() & 0o777),
    };
    write_via_sibling(&follow_link(path)?, bytes, mode)
        .with_context(|| format!("cannot write `{}`", path.display()))
}

#[expect(clippy::disallowed_methods, reason = "I/O boundary: writes profiles, secrets and backups")]
fn write_via_sibling(path: &Path, bytes: &[u8], mode: u32) -> Result<()> {
    if let Some(dir) = path.parent() {
        std::fs::create_dir_all(dir)?;
    }

    let temporary = create_sibling(path, mode)?;
    temporary.as_file().write_all(bytes)?;
    temporary.as_file().sync_all()?;
    temporary.persist(path).map_err(|failure| failure.error)?;
    Ok(())
}

/// A file that is already gone is fine.
pub(crate) fn remove(path: &Path) -> Result<()> {
    match fs_err::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}

/// Checks that the file can be written, by creating and deleting a file in its closest existing
/// ancestor directory.
pub(crate) fn require_writable(path: &Path) -> Result<()> {
    let real = std::path::absolute(follow_link(path)?)?;
    let dir = real.ancestors().skip(1).find(|dir| dir.is_dir()).unwrap_or(Path::new("/"));

    let probe = create_sibling(&dir.join(real.file_name().unwrap_or_default()), 0o600)
        .with_context(|| format!("cannot write `{}`", path.display()))?;
    Ok(probe.close()?)
}

/// Resolves `path` if it's a symlink, so that the rename replaces the target rather than the link.
///
/// # Errors
/// The link is dangling. It may have come with a checkout, whose author must not get to choose
/// where mqctl creates files.
pub(crate) fn follow_link(path: &Path) -> Result<PathBuf> {
    let Ok(target) = std::fs::read_link(path) else { return Ok(path.to_owned()) };
    std::fs::canonicalize(path).map_err(|_| {
        let target = one_line(&target.to_string_lossy());
        let message =
            format!("`{}` is a symlink to `{target}`, which does not exist", path.display());
        let hint =
            Command::new(["rm"]).path(path).comment("mqctl won't create files through symlinks");
        Failure::new(ErrorKind::InvalidProfile, message).hint(hint).into()
    })
}

/// Creates a file with the given mode next to `path`. The name is random, and an existing file or
/// link is never opened. Otherwise, another user with access to the directory could redirect the
/// write or control who can read it.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: creates the temporary file")]
fn create_sibling(path: &Path, mode: u32) -> io::Result<NamedTempFile> {
    let dir = path.parent().unwrap_or(path);
    let suffix = format!(".{}", path.file_name().unwrap_or_default().to_string_lossy());

    // `tempfile_in` would add the random name to its errors, which tells the user nothing.
    tempfile::Builder::new().prefix("new-").rand_bytes(16).suffix(&suffix).make_in(dir, |path| {
        OpenOptions::new().read(true).write(true).create_new(true).mode(mode).open(path)
    })
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests inspect the written files")]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn does_not_loosen_permissions_of_a_replaced_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("q.yaml");
        write(&file, "old", Readers::OwnerOnly).unwrap();
        write(&file, "new", Readers::Umask).unwrap();
        assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o600);
    }

    #[test]
    fn writes_through_a_symbolic_link() {
        let dir = tempfile::tempdir().unwrap();
        let [link, target] =
            ["profiles/q.secrets.yaml", "vault/q.secrets.yaml"].map(|file| dir.path().join(file));
        for name in ["profiles", "vault"] {
            fs_err::create_dir(dir.path().join(name)).unwrap();
        }
        symlink("../vault/q.secrets.yaml", &link).unwrap();
        assert!(write(&link, "first", Readers::OwnerOnly).is_err() && !target.exists());
        fs_err::write(&target, "").unwrap();
        for text in ["first", "second"] {
            write(&link, text, Readers::OwnerOnly).unwrap();
            assert!(link.is_symlink());
            assert_eq!(fs_err::read_to_string(&target).unwrap(), text);
            assert_eq!(target.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        }
        assert_eq!(
            target.parent().unwrap().read_dir().unwrap().count(),
            1,
            "no temporary file is left behind"
        );
    }

    #[test]
    fn ignores_files_and_links_of_other_users() {
        let dir = tempfile::tempdir().unwrap();
        let [file, stolen] = ["q.secrets.yaml", "stolen"].map(|name| dir.path().join(name));
        symlink(&stolen, dir.path().join("new.q.secrets.yaml")).unwrap();
        write(&file, "canary", Readers::OwnerOnly).unwrap();
        assert!(!stolen.exists() && !file.is_symlink());
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
}
