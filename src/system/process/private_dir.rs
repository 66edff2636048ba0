//! Temporary directories for the files and sockets that mqctl shares with its child processes.

use std::fs::{OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use tempfile::TempDir;

use super::guardian::Watch;
use crate::error::{ErrorKind, Failure};

/// A socket's whole path is limited to 104 bytes on macOS.
const MAX_PARENT_LENGTH: usize = 75;

/// Only this user can open the directory. It's removed when this is dropped, or mqctl is killed.
#[derive(Debug)]
pub(crate) struct PrivateDir {
    dir: TempDir,
    _watch: Watch,
}

impl PrivateDir {
    /// # Errors
    /// None of the usual places is writable.
    #[expect(clippy::disallowed_methods, reason = "I/O boundary: finds a temporary directory")]
    pub(crate) fn new() -> Result<Self> {
        let variable = |name| std::env::var_os(name).map(PathBuf::from);
        let parents = [
            variable("TMPDIR"),
            Some("/tmp".into()),
            variable("XDG_RUNTIME_DIR"),
            variable("HOME"),
        ];

        let mut message = "cannot create a temporary directory".to_owned();
        for parent in parents.into_iter().flatten() {
            match Self::new_in(&parent) {
                Ok(dir) => return Ok(dir),
                Err(error) => message += &format!("\n  in `{}`: {error}", parent.display()),
            }
        }
        let hint = "set TMPDIR to a directory that you can write to";
        Err(Failure::new(ErrorKind::Failed, message).hint(hint).into())
    }

    fn new_in(parent: &Path) -> io::Result<Self> {
        let parent = std::path::absolute(parent)?;
        if parent.as_os_str().len() > MAX_PARENT_LENGTH {
            return Err(io::Error::other("the path is too long for a socket"));
        }

        let dir = tempfile::Builder::new()
            .prefix("mqctl-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(parent)
            .map_err(|error| error.kind())?;
        Ok(Self { _watch: Watch::directory(dir.path())?, dir })
    }

    pub(crate) fn path(&self) -> &Path {
        self.dir.path()
    }

    /// A path that is short enough for a socket.
    pub(crate) fn socket(&self) -> PathBuf {
        self.path().join("mqctl.sock")
    }
}

/// A file in a [`PrivateDir`] of its own.
#[derive(Debug)]
pub(crate) struct PrivateFile {
    path: PathBuf,
    _dir: PrivateDir,
}

impl PrivateFile {
    #[expect(clippy::disallowed_methods, reason = "I/O boundary: writes a temporary file")]
    pub(crate) fn new(name: &str, text: &str) -> Result<Self> {
        let dir = PrivateDir::new()?;
        let path = dir.path().join(name);

        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
        file.and_then(|mut file| file.write_all(text.as_bytes()))
            .with_context(|| format!("cannot write `{}`", path.display()))?;
        Ok(Self { path, _dir: dir })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}
