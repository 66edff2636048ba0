//! Writes files atomically: if mqctl is killed, a file has either its old content or its complete
//! new content. Also creates temporary files for child processes.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use tempfile::{NamedTempFile, TempPath};

use crate::error::{ErrorKind, Failure};
use crate::text::Command;
use crate::text::printable::one_line;

/// Determines who can read a new file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Readers {
    OwnerOnly,
    /// Everyone whom the umask of the user permits, and who could read the file that is replaced.
    Umask,
}

/// Writes the text to a new file in the same folder, and then renames that file to `path`. The name
/// of the new file ends with the name of `path`, so that a `.gitignore` rule such as
/// `*.secrets.yaml` covers both.
pub(crate) fn write(path: &Path, text: &str, readers: Readers) -> Result<()> {
    write_bytes(path, text.as_bytes(), readers)
}

/// Writes a file like `write`, but with any content.
#[expect(clippy::disallowed_methods, reason = "door: reads the mode of the file that is replaced")]
pub(crate) fn write_bytes(path: &Path, bytes: &[u8], readers: Readers) -> Result<()> {
    let mode = match readers {
        Readers::OwnerOnly => 0o600,
        Readers::Umask => fs_err::metadata(path).map_or(0o666, |file| file.mode() & 0o777),
    };
    write_beside(&follow_link(path)?, bytes, mode)
        .with_context(|| format!("cannot write `{}`", path.display()))
}

#[expect(clippy::disallowed_methods, reason = "door: writes profiles, secrets files and backups")]
fn write_beside(path: &Path, bytes: &[u8], mode: u32) -> Result<()> {
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder)?;
    }

    let beside = create_beside(path, mode)?;
    beside.as_file().write_all(bytes)?;
    beside.as_file().sync_all()?;
    beside.persist(path).map_err(|failure| failure.error)?;
    Ok(())
}

/// Checks that the file can be written. Creates a file in the same folder, or in the closest parent
/// folder that exists, and deletes it again.
pub(crate) fn require_writable(path: &Path) -> Result<()> {
    let real = std::path::absolute(follow_link(path)?)?;
    let folder = real.ancestors().skip(1).find(|folder| folder.is_dir()).unwrap_or(Path::new("/"));

    let probe = create_beside(&folder.join(real.file_name().unwrap_or_default()), 0o600)
        .with_context(|| format!("cannot write `{}`", path.display()))?;
    Ok(probe.close()?)
}

/// Returns the file that a symbolic link points to, or else the path. Without this, the rename
/// would replace the link and not the file.
///
/// # Errors
/// The link leads to no file. It may have come with a checkout, and its author must not choose
/// where mqctl creates one.
pub(crate) fn follow_link(path: &Path) -> Result<PathBuf> {
    let Ok(target) = std::fs::read_link(path) else { return Ok(path.to_owned()) };
    std::fs::canonicalize(path).map_err(|_| {
        let target = one_line(&target.to_string_lossy());
        let message = format!("`{}` is a link to `{target}`, which does not exist", path.display());
        let hint = Command::new(["rm"]).path(path).comment("mqctl creates no file through a link");
        Failure::new(ErrorKind::InvalidProfile, message).hint(hint).into()
    })
}

/// Creates a new file with this mode in the folder of `path`. The file name is random, and an
/// existing file or link is never opened. Otherwise, another user of the folder could choose where
/// the text is written or who can read it.
#[expect(clippy::disallowed_methods, reason = "door: creates the files that are written")]
fn create_beside(path: &Path, mode: u32) -> io::Result<NamedTempFile> {
    let folder = path.parent().unwrap_or(path);
    let suffix = format!(".{}", path.file_name().unwrap_or_default().to_string_lossy());

    // `tempfile_in` would add the random name to its errors, which tells the user nothing.
    tempfile::Builder::new().prefix("new-").rand_bytes(16).suffix(&suffix).make_in(folder, |path| {
        OpenOptions::new().read(true).write(true).create_new(true).mode(mode).open(path)
    })
}

/// A private temporary file for child processes.
///
/// On Linux, mqctl deletes the name of the file at once, and child processes open it through the
/// file descriptor of mqctl. A killed mqctl then leaves no file behind.
#[derive(Debug)]
pub(crate) struct TemporaryFile {
    path: PathBuf,
    /// Keeps the file descriptor open.
    _file: File,
    /// Deletes the file at the end, if it still has a name.
    _name: Option<TempPath>,
}

impl TemporaryFile {
    #[expect(clippy::disallowed_methods, reason = "door: looks whether /proc exists")]
    pub(crate) fn new(name: &str, text: &str) -> Result<Self> {
        let folder = std::env::temp_dir();
        let (mut file, name) = create_beside(&folder.join(name), 0o600)
            .with_context(|| format!("cannot write to `{}`", folder.display()))?
            .into_parts();
        file.write_all(text.as_bytes())?;

        let path = PathBuf::from(format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd()));
        if !path.exists() {
            return Ok(Self { path: name.to_path_buf(), _file: file, _name: Some(name) });
        }

        name.close()?;
        Ok(Self { path, _file: file, _name: None })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests look at the files that were written")]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn gives_a_replaced_file_no_further_readers() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("q.yaml");
        write(&file, "old", Readers::OwnerOnly).unwrap();
        write(&file, "new", Readers::Umask).unwrap();
        assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o600);
    }

    #[test]
    fn writes_through_a_symbolic_link() {
        let folder = tempfile::tempdir().unwrap();
        let [link, target] = ["profiles/q.secrets.yaml", "vault/q.secrets.yaml"]
            .map(|file| folder.path().join(file));
        for name in ["profiles", "vault"] {
            fs_err::create_dir(folder.path().join(name)).unwrap();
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
            "nothing is left beside it"
        );
    }

    #[test]
    fn ignores_files_and_links_of_other_users() {
        let folder = tempfile::tempdir().unwrap();
        let [file, stolen] = ["q.secrets.yaml", "stolen"].map(|name| folder.path().join(name));
        symlink(&stolen, folder.path().join("new.q.secrets.yaml")).unwrap();
        write(&file, "canary", Readers::OwnerOnly).unwrap();
        assert!(!stolen.exists() && !file.is_symlink());
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
}
