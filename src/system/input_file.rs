//! Reads user-specified files. Every read has a size limit and a timeout, because a pipe, a device
//! or an unresponsive network mount could hang mqctl or exhaust its memory.

use std::fs::File;
use std::io::{Error, ErrorKind, Read as _, Result};
use std::os::fd::AsFd as _;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use zeroize::Zeroizing;

/// Allows for a network mount that takes a few seconds to respond.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The number of reads in progress.
static READING: AtomicUsize = AtomicUsize::new(0);

/// What a file is for, which determines its size limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A file with a password, an Erlang cookie, or both.
    Secrets,
    /// A kubeconfig, chart file or `.gitignore`.
    Settings,
    /// A full RabbitMQ definitions export.
    Definitions,
}

impl Kind {
    fn limit_in_mib(self) -> u64 {
        match self {
            Self::Secrets => 1,
            Self::Settings => 16,
            Self::Definitions => 256,
        }
    }
}

/// Reads a whole file.
///
/// # Errors
/// `read_start` fails, or the file exceeds the size limit for its kind.
pub(crate) fn read(path: &Path, kind: Kind) -> Result<Zeroizing<Vec<u8>>> {
    within_limit(kind, |limit| read_start(path, limit))
}

fn within_limit(
    kind: Kind,
    read_up_to: impl FnOnce(u64) -> Result<Zeroizing<Vec<u8>>>,
) -> Result<Zeroizing<Vec<u8>>> {
    let largest = kind.limit_in_mib() << 20;
    let bytes = read_up_to(largest + 1)?;
    if bytes.len() as u64 > largest {
        let message = format!("larger than {} MiB", kind.limit_in_mib());
        return Err(Error::new(ErrorKind::FileTooLarge, message));
    }
    Ok(bytes)
}

/// Reads a whole text file.
///
/// # Errors
/// `read` fails, or the file isn't valid UTF-8.
pub(crate) fn read_text(path: &Path, kind: Kind) -> Result<Zeroizing<String>> {
    into_text(read(path, kind)?)
}

/// Like `read_text`, for input that is read only once and can therefore come from a pipe.
pub(crate) fn read_file_or_pipe(path: &Path, kind: Kind) -> Result<Zeroizing<String>> {
    let file = path.to_owned();
    let open = move || {
        // On Linux, opening this path needs /proc, and fails for another user's pipe.
        if file == Path::new("/dev/stdin") {
            return std::io::stdin().as_fd().try_clone_to_owned().map(File::from);
        }
        File::open(file)
    };
    into_text(within_limit(kind, |limit| read_into(Zeroizing::default(), open, limit))?)
}

fn into_text(mut bytes: Zeroizing<Vec<u8>>) -> Result<Zeroizing<String>> {
    // Validate first, because a `String::from_utf8` error would drop the bytes without zeroizing
    // them.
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
/// The read fails or times out, or the file is a pipe, socket or device.
pub(crate) fn read_start(path: &Path, limit: u64) -> Result<Zeroizing<Vec<u8>>> {
    let file = path.to_owned();
    let size = with_timeout(move || regular_size(&file))?;

    // Reserve room for the whole file, because growing the buffer would leave a copy of a secret in
    // freed memory. Allocate on this thread, because glibc retains freed memory per thread and a
    // large file may be read several times.
    let capacity = usize::try_from(size.min(limit)).unwrap_or(0) + 1;
    let file = path.to_owned();
    read_into(Zeroizing::new(Vec::with_capacity(capacity)), || File::open(file), limit)
}

fn read_into(
    mut buffer: Zeroizing<Vec<u8>>,
    open: impl FnOnce() -> Result<File> + Send + 'static,
    limit: u64,
) -> Result<Zeroizing<Vec<u8>>> {
    with_timeout(move || {
        open()?.take(limit).read_to_end(&mut buffer)?;
        Ok(buffer)
    })
}

/// Runs a file operation on another thread, which is abandoned if the file system doesn't respond.
fn with_timeout<T: Send + 'static>(
    access: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let (sender, receiver) = mpsc::channel();
    READING.fetch_add(1, Ordering::SeqCst);
    std::thread::spawn(move || sender.send(access()).ok());
    let result = receiver.recv_timeout(TIMEOUT);
    READING.fetch_sub(1, Ordering::SeqCst);

    result.unwrap_or_else(|_| {
        Err(Error::new(ErrorKind::TimedOut, format!("timed out after {} s", TIMEOUT.as_secs())))
    })
}

/// Also checks the file type, because `open` blocks on a pipe that has no writer.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: reads user-specified files")]
fn regular_size(path: &Path) -> Result<u64> {
    let metadata = std::fs::metadata(path)?;
    if !metadata.is_file() && !metadata.is_dir() {
        let message = "not a regular file; save its contents to a file first";
        return Err(Error::new(ErrorKind::InvalidInput, message));
    }
    Ok(metadata.len())
}

/// Whether a read is in progress. If the file system hangs, the only way to stop the read is to
/// exit.
pub(crate) fn is_reading() -> bool {
    READING.load(Ordering::SeqCst) > 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::atomic_file::{self, Readers};

    #[test]
    fn reads_regular_files_up_to_the_size_limit() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("file");
        atomic_file::write(&file, &"x".repeat(2 << 20), Readers::OwnerOnly).unwrap();
        assert_eq!(read(&file, Kind::Secrets).unwrap_err().to_string(), "larger than 1 MiB");
        assert_eq!(read(&file, Kind::Settings).unwrap().len(), 2 << 20);
        assert_eq!(read_start(&file, 3).unwrap().as_slice(), b"xxx");
        assert_eq!(read(dir.path(), Kind::Secrets).unwrap_err().kind(), ErrorKind::IsADirectory);
        assert_eq!(
            read(&dir.path().join("none"), Kind::Secrets).unwrap_err().kind(),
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
