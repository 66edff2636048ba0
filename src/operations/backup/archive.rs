//! Moves the archive of one broker between a pod and the repository, and checks it on the way.

use std::io::{self, BufReader, Read, Write};
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::thread;

use anyhow::{Context as _, Result, anyhow, ensure};

use super::delays::Holds;
use super::repository::Backup;
use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::{Step, Task};
use crate::kube::kubectl;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::rabbitmq::backup::BrokerCopy;
use crate::system::digest;
use crate::system::process::CommandSpec;
use crate::text::printable::one_line;
use crate::ui::output::format_bytes;

/// Bytes per second through `kubectl exec`, for estimates. Most networks are faster.
pub(super) const ASSUMED_RATE: u64 = 30 << 20;
/// An archive ends with two empty blocks of this size.
const BLOCK: u64 = 512;
/// The largest read, and how many of them may wait to be hashed. Together they limit the memory.
const CHUNK: usize = 256 << 10;
const WAITING_CHUNKS: usize = 64;

/// A container that has mounted a broker's volume.
#[derive(Clone, Debug)]
pub(crate) struct Mount {
    pub(crate) pod: String,
    pub(super) container: String,
}

impl Mount {
    pub(super) fn exec(&self, target: &Target, flags: &[&str], words: &[&str]) -> CommandSpec {
        let place = [self.pod.as_str(), "--container", &self.container, "--"];
        kubectl::call(target, &[&["exec"], flags, &place, words].concat())
    }

    /// Prints the archive. Compressing it in the pod would take seven times as long.
    pub(super) fn pack(&self, target: &Target, copy: &BrokerCopy) -> CommandSpec {
        // `.vhost` may be the marker of a held virtual host. RabbitMQ writes the file at each boot.
        let mut tar = vec!["tar", "--exclude=.vhost", "-C", "/", "-cf", "-", &copy.folder[1..]];
        if !Path::new(&copy.flags_file).starts_with(&copy.folder) {
            tar.push(&copy.flags_file[1..]);
        }
        self.exec(target, &[], &tar)
    }
}

/// Passes on all that is read through it.
struct Tee<'a> {
    run: &'a Execution<'a>,
    from: &'a mut dyn Read,
    to: &'a mut dyn Write,
    to_hash: mpsc::SyncSender<Vec<u8>>,
    bytes: u64,
}

impl Read for Tee<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.run.context.stop_if_interrupted().map_err(io::Error::other)?;
        let length = self.from.read(buffer)?;

        self.to.write_all(&buffer[..length])?;
        self.to_hash.send(buffer[..length].to_vec()).map_err(io::Error::other)?;
        self.bytes += length as u64;
        Ok(length)
    }
}

/// Copies an archive with a progress bar. Returns its size and its SHA-256.
///
/// # Errors
/// It is cut off, which `kubectl exec` does not always report, or has more than the broker's files.
pub(super) fn transfer(
    run: &Execution<'_>,
    copy: &BrokerCopy,
    from: &mut dyn Read,
    to: &mut dyn Write,
) -> Result<(u64, String)> {
    let from = &mut run.progress.reading(from, copy.bytes);

    // Without SHA instructions in the CPU, hashing is the slowest part, and the copy must not wait
    // for it after every read.
    let (to_hash, chunks) = mpsc::sync_channel(WAITING_CHUNKS);
    let hashing = thread::spawn(move || digest::checksum(chunks));

    let mut tee = Tee { run, from, to, to_hash, bytes: 0 };
    let checked = check_entries(copy, BufReader::with_capacity(CHUNK, &mut tee));
    run.context.stop_if_interrupted()?;
    checked.context("the archive cannot be read to its end")?;

    drop(tee.to_hash);
    let sha256 = hashing.join().map_err(|_| anyhow!("the checksum could not be computed"))?;
    Ok((tee.bytes, sha256))
}

fn check_entries(copy: &BrokerCopy, archive: impl Read) -> Result<()> {
    let mut archive = tar::Archive::new(archive);
    for entry in archive.entries()? {
        let entry = entry?;
        let path = Path::new("/").join(entry.path()?);
        let kind = entry.header().entry_type();

        // Ra merges segments, and leaves links to their neighbours.
        let link = entry.link_name()?.map(|link| match path.parent() {
            Some(folder) if kind.is_symlink() => folder.join(link),
            _ => Path::new("/").join(link),
        });
        let is_plain = kind.is_file() || kind.is_dir() || link.is_some_and(|to| copy.contains(&to));
        ensure!(
            is_plain && copy.contains(&path),
            "`{}` is no file of the broker",
            one_line(&path.to_string_lossy())
        );
    }

    ensure!(io::copy(&mut archive.into_inner(), &mut io::sink())? >= BLOCK, "it is cut off");
    Ok(())
}

/// Reads an archive from the repository, and compares it with the manifest.
fn read(run: &Execution<'_>, backup: &Backup, copy: &BrokerCopy, to: &mut dyn Write) -> Result<()> {
    backup.repository.get(&backup.entry, &copy.archive(), &mut |archive| {
        let (_, sha256) = transfer(run, copy, archive, to)?;
        ensure!(sha256 == copy.sha256, "the archive is damaged: it has another checksum");
        Ok(())
    })
}

/// Reads all archives, and changes nothing.
#[derive(Debug)]
pub(crate) struct CheckArchives(pub(crate) Arc<Backup>);

impl Task for CheckArchives {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let Self(backup) = self;
        backup.manifest.copies.iter().try_for_each(|copy| read(run, backup, copy, &mut io::sink()))
    }
}

/// Replaces the data on a volume with one copy of the backup.
#[derive(Debug)]
pub(crate) struct Unpack {
    pub(crate) backup: Arc<Backup>,
    pub(crate) ordinal: usize,
    pub(crate) mount: Mount,
}

impl Unpack {
    /// The step without its actions.
    pub(crate) fn step(&self) -> Step {
        let BrokerCopy { pod, bytes, .. } = self.copy();
        Step::changes(format!("fill the volume of {pod}"), format_bytes(*bytes))
            .done(format!("volume of {pod} filled"))
    }

    fn copy(&self) -> &BrokerCopy {
        &self.backup.manifest.copies[self.ordinal]
    }

    fn command(&self, target: &Target) -> CommandSpec {
        let copy = self.copy();
        // Its peers ran when this broker stopped, so Mnesia would wait for their older tables.
        let force_load =
            (self.ordinal == 0 && !copy.khepri && !self.backup.manifest.is_cold).to_string();
        let held = Holds::new(&self.backup.manifest).folders(self.ordinal).join(" ");

        let mut words = vec!["sh", "-c", include_str!("unpack.sh"), "unpack.sh"];
        words.extend([&copy.sha256, &copy.folder, &force_load, &held].map(String::as_str));
        words.extend(copy.stale_folders.iter().map(String::as_str));
        self.mount.exec(target, &["--stdin"], &words)
    }
}

impl Task for Unpack {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![Op::in_pod(self.command(target))]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let unpack = self.command(&run.plan.target);
        run.context.tools.write_input(&unpack, &mut |pod| read(run, &self.backup, self.copy(), pod))
    }
}
