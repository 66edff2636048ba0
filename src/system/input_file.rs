//! Reads the files that a user names. mqctl reads only regular files, and limits their size and the
//! time for reading: a pipe, a device or a network mount that does not answer would block mqctl
//! forever or fill its memory.

use std::io::{Error, ErrorKind, Read as _, Result};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use zeroize::Zeroizing;

/// The time limit for reading a file. A network mount may need a few seconds before it answers.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The number of reads that are under way.
static READING: AtomicUsize = AtomicUsize::new(0);

/// The purpose of a file. It determines the size limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A file with a password, an Erlang cookie, or both.
    Secrets,
    /// A kubeconfig, a part of a chart, a `.gitignore`.
    Settings,
    /// The definitions of a whole broker, as RabbitMQ exports them.
    Definitions,
    /// The compressed archive of `mqctl bundle`.
    Bundle,
}

impl Kind {
    fn limit_in_mib(self) -> u64 {
        match self {
            Self::Secrets => 1,
            Self::Settings => 16,
            Self::Bundle => 64,
            Self::Definitions => 256,
        }
    }
}

/// Reads a whole file.
///
/// # Errors
/// The errors of `read_start`, or the file is larger than the limit for its kind.
pub(crate) fn read(path: &Path, kind: Kind) -> Result<Zeroizing<Vec<u8>>> {
    let largest = kind.limit_in_mib() << 20;
    let bytes = read_start(path, largest + 1)?;
    if bytes.len() as u64 > largest {
        let message = format!("larger than {} MiB", kind.limit_in_mib());
        return Err(Error::new(ErrorKind::FileTooLarge, message));
    }
    Ok(bytes)
}

/// Reads a whole text file.
///
/// # Errors
/// The errors of `read`, or the file is not UTF-8.
pub(crate) fn read_text(path: &Path, kind: Kind) -> Result<Zeroizing<String>> {
    let mut bytes = read(path, kind)?;

    // The bytes are checked first: the error of `String::from_utf8` would not overwrite them.
    std::str::from_utf8(&bytes)
        .map_err(|_| Error::new(ErrorKind::InvalidData, "not UTF-8 text"))?;
    Ok(Zeroizing::new(String::from_utf8(std::mem::take(&mut *bytes)).unwrap_or_default()))
}

/// Reads a small text file; `None` if it does not exist.
pub(crate) fn read_if_present(path: &Path) -> Result<Option<Zeroizing<String>>> {
    match read_text(path, Kind::Settings) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(named(path, &error)),
    }
}

/// Adds the file name to an error.
pub(crate) fn named(path: &Path, error: &Error) -> Error {
    Error::new(error.kind(), format!("cannot read `{}`: {error}", path.display()))
}

/// Reads the first `limit` bytes of a file.
///
/// # Errors
/// The operating system reports an error; the file is a pipe, a socket or a device; or the time
/// limit has passed.
pub(crate) fn read_start(path: &Path, limit: u64) -> Result<Zeroizing<Vec<u8>>> {
    let file = path.to_owned();
    let size = with_timeout(move || regular_size(&file))?;

    // The buffer has room for the whole file. If it had to grow, a copy of a secret would stay in
    // freed memory. It is allocated here, because glibc keeps freed memory for each thread, and a
    // large file may be read several times.
    let capacity = usize::try_from(size.min(limit)).unwrap_or(0) + 1;
    let mut buffer = Zeroizing::new(Vec::with_capacity(capacity));

    let file = path.to_owned();
    with_timeout(move || {
        std::fs::File::open(file)?.take(limit).read_to_end(&mut buffer)?;
        Ok(buffer)
    })
}

/// Accesses a file in another thread, which is left behind if the file system does not answer.
fn with_timeout<T: Send + 'static>(
    access: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let (sender, receiver) = mpsc::channel();
    READING.fetch_add(1, Ordering::SeqCst);
    std::thread::spawn(move || sender.send(access()).ok());
    let result = receiver.recv_timeout(TIMEOUT);
    READING.fetch_sub(1, Ordering::SeqCst);

    result.unwrap_or_else(|_| {
        Err(Error::new(ErrorKind::TimedOut, format!("no answer in {} s", TIMEOUT.as_secs())))
    })
}

/// Also checks the type of the file, because `open` blocks on a pipe without a writer.
#[expect(clippy::disallowed_methods, reason = "door: reads the files that a user names")]
fn regular_size(path: &Path) -> Result<u64> {
    let metadata = std::fs::metadata(path)?;
    if !metadata.is_file() && !metadata.is_dir() {
        let message = "not a regular file; save its content to a regular file first";
        return Err(Error::new(ErrorKind::InvalidInput, message));
    }
    Ok(metadata.len())
}

/// Returns whether mqctl is reading a file. If the file system does not answer, only the end of the
/// process ends the read.
pub(crate) fn is_reading() -> bool {
    READING.load(Ordering::SeqCst) > 0
}

/// Lets Ctrl-C end mqctl at once from now on, as during a read. A command that changes nothing
/// needs this if a hostile file can keep it busy.
pub(crate) fn keep_reading() {
    READING.fetch_add(1, Ordering::SeqCst);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::atomic_file::{self, Readers};

    #[test]
    fn reads_regular_files_up_to_the_size_limit() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("file");
        atomic_file::write(&file, &"x".repeat(2 << 20), Readers::OwnerOnly).unwrap();
        assert_eq!(read(&file, Kind::Secrets).unwrap_err().to_string(), "larger than 1 MiB");
        assert_eq!(read(&file, Kind::Settings).unwrap().len(), 2 << 20);
        assert_eq!(read_start(&file, 3).unwrap().as_slice(), b"xxx");
        assert_eq!(read(folder.path(), Kind::Secrets).unwrap_err().kind(), ErrorKind::IsADirectory);
        assert_eq!(
            read(&folder.path().join("none"), Kind::Secrets).unwrap_err().kind(),
            ErrorKind::NotFound
        );
        assert!(
            read(Path::new("/dev/zero"), Kind::Secrets)
                .unwrap_err()
                .to_string()
                .starts_with("not a regular file")
        );
        assert!(!is_reading());
    }
}
