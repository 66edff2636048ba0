//! Reads user-specified files. Every read has a size limit and a timeout, because a pipe, a device
//! or an unresponsive network mount could hang mqctl or exhaust its memory.

use std::borrow::Cow;
use std::fs::File;
use std::io::{Error, ErrorKind, Read, Result};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use zeroize::Zeroizing;

use super::yaml::position_after;

/// Allows for a network mount that takes a few seconds to respond.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The number of reads in progress.
static READING: AtomicUsize = AtomicUsize::new(0);

/// What a file is for, which determines its size limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A file with a password, an Erlang cookie, or both.
    Secrets,
    Profile,
    /// A values file, kubeconfig, chart file or `.gitignore`.
    Settings,
    /// A backup's manifest, which takes about 200 bytes per queue, or its attachments.
    Backup,
    /// Text for `explain`.
    Log,
    /// A full RabbitMQ definitions export.
    Definitions,
}

impl Kind {
    /// In bytes. `docs/reference/limits.md` lists these.
    pub(crate) const fn limit(self) -> u64 {
        let mebibytes = match self {
            Self::Secrets | Self::Profile => 1,
            Self::Settings => 16,
            Self::Backup => 64,
            Self::Log => 128,
            Self::Definitions => 256,
        };
        mebibytes << 20
    }

    fn require_within(self, size: u64) -> Result<()> {
        if size > self.limit() {
            let message = format!("larger than {} MiB", self.limit() >> 20);
            return Err(Error::new(ErrorKind::FileTooLarge, message));
        }
        Ok(())
    }
}

/// Reads a whole file.
///
/// # Errors
/// `read_start` fails, or the file exceeds the size limit for its kind.
pub(crate) fn read(path: &Path, kind: Kind) -> Result<Zeroizing<Vec<u8>>> {
    let file = path.to_owned();
    kind.require_within(with_timeout(move || regular_size(&file))?)?;

    // It may have grown since.
    let bytes = read_start(path, kind.limit() + 1)?;
    kind.require_within(bytes.len() as u64)?;
    Ok(bytes)
}

/// Reads all of a stream that holds no secret worth wiping, without a timeout.
pub(crate) fn read_stream(stream: impl Read, kind: Kind) -> Result<Vec<u8>> {
    // Reading one byte more would double the buffer.
    let mut stream = stream.take(kind.limit());
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes)?;

    let beyond = stream.into_inner().read(&mut [0])?;
    kind.require_within((bytes.len() + beyond) as u64)?;
    Ok(bytes)
}

/// The only way from a user's bytes to text: UTF-8, unless a byte order mark says UTF-16. The mark
/// is dropped. Also returns whether any malformed bytes had to be replaced.
pub(crate) fn decode(bytes: &[u8]) -> (Cow<'_, str>, bool) {
    let (text, _encoding, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    (text, is_malformed)
}

/// Reads a whole text file.
///
/// # Errors
/// `read` fails, or the text is malformed.
pub(crate) fn read_text(path: &Path, kind: Kind) -> Result<Zeroizing<String>> {
    to_text(&read(path, kind)?)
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
    let bytes = read_into(Zeroizing::default(), open, kind.limit() + 1)?;
    kind.require_within(bytes.len() as u64)?;
    to_text(&bytes)
}

/// # Errors
/// The text is malformed. The error gives the position, but never quotes the text.
pub(crate) fn to_text(bytes: &[u8]) -> Result<Zeroizing<String>> {
    let (text, is_malformed) = decode(bytes);
    let text = Zeroizing::new(text.into_owned());
    if !is_malformed {
        return Ok(text);
    }

    let (line, column) = position_after(text.split('\u{fffd}').next().unwrap_or_default());
    let message = format!("not UTF-8 at line {line}, column {column}; save the file as UTF-8");
    Err(Error::new(ErrorKind::InvalidData, message))
}

/// Reads a small text file; `None` if it does not exist.
pub(crate) fn read_if_present(path: &Path) -> Result<Option<Zeroizing<String>>> {
    match read_text(path, Kind::Settings) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(named(path, &error)),
    }
}

/// The `.yml` file that someone probably meant, if this `.yaml` file doesn't exist.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: looks for a misnamed file")]
pub(crate) fn misnamed(path: &Path) -> Option<PathBuf> {
    let other = path.with_extension("yml");
    (!path.exists() && other.is_file()).then_some(other)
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
