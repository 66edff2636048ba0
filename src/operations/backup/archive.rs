//! Streams a broker's archive between a pod and the repository, validating it along the way.

use std::io::{self, BufReader, Read, Write};
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::thread;

use anyhow::{Context as _, Result, anyhow, ensure};

use super::delays::Holds;
use super::expiring;
use super::mount::{Mount, connection_lost};
use super::repository::Backup;
use super::restartable::Restartable;
use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::{Step, Task, Verb};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::rabbitmq::backup::BrokerCopy;
use crate::system::digest;
use crate::text::printable::one_line;
use crate::ui::output::format_bytes;

/// An archive ends with two empty blocks of this size.
const BLOCK: u64 = 512;
/// The read size, and how many chunks can be queued for hashing. Together they bound memory use.
const CHUNK: usize = 256 << 10;
const WAITING_CHUNKS: usize = 64;

/// Forwards everything it reads to a writer and to the hashing thread.
struct Tee<'a> {
    run: &'a Execution<'a>,
    from: &'a mut dyn Read,
    to: &'a mut dyn Write,
    to_hash: mpsc::SyncSender<Vec<u8>>,
    bytes: u64,
    has_ended: bool,
}

impl Read for Tee<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.run.context.stop_if_interrupted().map_err(io::Error::other)?;
        let length = self.from.read(buffer)?;
        self.has_ended = length == 0;

        self.to.write_all(&buffer[..length])?;
        self.to_hash.send(buffer[..length].to_vec()).map_err(io::Error::other)?;
        self.bytes += length as u64;
        Ok(length)
    }
}

/// Copies an archive with a progress bar, and returns its size and SHA-256.
///
/// # Errors
/// Returns `truncated()` if the archive ends early, which `kubectl exec` doesn't always report.
/// Also fails if it contains anything other than the broker's files.
pub(super) fn transfer(
    run: &Execution<'_>,
    copy: &BrokerCopy,
    from: &mut dyn Read,
    to: &mut dyn Write,
    truncated: fn() -> anyhow::Error,
) -> Result<(u64, String)> {
    let from = &mut run.progress.reading(from, copy.bytes);

    // On CPUs without SHA instructions, hashing is the bottleneck. A separate thread keeps it from
    // blocking every read.
    let (to_hash, chunks) = mpsc::sync_channel(WAITING_CHUNKS);
    let hashing = thread::spawn(move || digest::checksum(chunks));

    let mut tee = Tee { run, from, to, to_hash, bytes: 0, has_ended: false };
    let checked = check_entries(copy, BufReader::with_capacity(CHUNK, &mut tee));
    run.context.stop_if_interrupted()?;
    if checked.is_err() && tee.has_ended {
        return Err(truncated());
    }
    checked.context("could not read the whole archive")?;

    drop(tee.to_hash);
    let sha256 = hashing.join().map_err(|_| anyhow!("could not compute the checksum"))?;
    Ok((tee.bytes, sha256))
}

fn check_entries(copy: &BrokerCopy, archive: impl Read) -> Result<()> {
    let mut archive = tar::Archive::new(archive);
    for entry in archive.entries()? {
        let entry = entry?;
        let path = Path::new("/").join(entry.path()?);
        let kind = entry.header().entry_type();

        // When Ra merges segments, it leaves links to neighboring segments behind.
        let link = entry.link_name()?.map(|link| match path.parent() {
            Some(dir) if kind.is_symlink() => dir.join(link),
            _ => Path::new("/").join(link),
        });
        let is_plain = kind.is_file() || kind.is_dir() || link.is_some_and(|to| copy.contains(&to));
        ensure!(
            is_plain && copy.contains(&path),
            "`{}` is not one of the broker's files",
            one_line(&path.to_string_lossy())
        );
    }

    ensure!(io::copy(&mut archive.into_inner(), &mut io::sink())? >= BLOCK, "it is truncated");
    Ok(())
}

/// Reads an archive from the repository and checks it against the manifest.
fn read(run: &Execution<'_>, backup: &Backup, copy: &BrokerCopy, to: &mut dyn Write) -> Result<()> {
    backup.repository.get(&backup.entry, &copy.archive(), &mut |archive| {
        let (_, sha256) = transfer(run, copy, archive, to, || anyhow!("the archive is truncated"))?;
        ensure!(sha256 == copy.sha256, "the archive is damaged: its checksum does not match");
        Ok(())
    })
}

/// Reads every archive to verify its checksum.
pub(crate) fn verify_checksums(run: &Execution<'_>, backup: &Backup) -> Result<()> {
    backup.manifest.copies.iter().try_for_each(|copy| read(run, backup, copy, &mut io::sink()))
}

/// Replaces the data on a volume with one broker's copy from the backup.
#[derive(Debug)]
pub(crate) struct Unpack {
    pub(crate) backup: Arc<Backup>,
    pub(crate) index: usize,
    pub(crate) mount: Mount,
}

impl Unpack {
    /// The step for this task. The caller adds the actions.
    pub(crate) fn step(&self) -> Step {
        let BrokerCopy { pod, bytes, .. } = self.copy();
        Step::changes(Verb::RESTORE, format!("{pod}'s data"), format_bytes(*bytes))
    }

    fn copy(&self) -> &BrokerCopy {
        &self.backup.manifest.copies[self.index]
    }

    fn script(&self, target: &Target) -> Restartable {
        let copy = self.copy();
        // Its peers were running when this broker stopped, so Mnesia would wait for their tables,
        // even though those copies are older.
        let force_load =
            (self.index == 0 && !copy.khepri && !self.backup.manifest.is_cold).to_string();
        let held = Holds::new(&self.backup.manifest).dirs(self.index).join(" ");
        let reset = expiring::must_reset_countdowns(&self.backup.manifest, copy).to_string();

        let mut words = vec![copy.sha256.as_str(), &copy.dir, &force_load, &reset, &held];
        words.extend(copy.stale_dirs.iter().map(String::as_str));
        Restartable::new(target, &self.mount, include_str!("unpack.sh"), &words)
    }
}

impl Task for Unpack {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![Op::in_pod(self.script(target).command)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        self.script(&run.plan.target).run(run, &|unpack| {
            run.context.tools.streaming(&run.plan.target)?.write_input(unpack, &mut |pod| {
                // If kubectl says why it stopped reading, `write_input` reports that instead.
                read(run, &self.backup, self.copy(), pod)
                    .map_err(|error| if is_broken_pipe(&error) { connection_lost() } else { error })
            })
        })
    }
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
}
