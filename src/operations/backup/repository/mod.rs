//! Stores backups in a directory or a restic repository, as `NAMESPACE/RELEASE/ID/NAME`.
//!
//! A backup only counts if it has a manifest, which is written last and deleted first.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{Read, Write};
use std::path::PathBuf;

use anyhow::{Context as _, Result};

use super::manifest::Manifest;
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::live::credentials::approval::{Approval, Request};
use crate::live::state::ClusterState;
use crate::live::state::backup::{BackupId, BackupRecord};
use crate::profile::backup::Location;
use crate::system::dns_names::is_dns_label;
use crate::system::process::CommandRunner;
use crate::system::timestamp::Timestamp;
use crate::system::{git_ignore, input_file};
use crate::text::plurals::named;
use crate::text::printable::one_line;
use restic::Restic;

mod directory;
mod restic;

/// restic reads the repository password from one of these.
pub(crate) const PASSWORD_VARIABLES: [&str; 3] =
    ["RESTIC_PASSWORD", "RESTIC_PASSWORD_FILE", "RESTIC_PASSWORD_COMMAND"];

pub(crate) const MANIFEST: &str = "manifest.json";
/// A file name prefix, followed by the Unix time of a successful `verify`.
const VERIFIED: &str = "verified-";
/// A file name prefix, followed by the UID of mqctl's Secret. Releases in two clusters can share a
/// name and namespace, and must not delete each other's backups.
const ORIGIN: &str = "origin-";

#[derive(Clone, Debug)]
pub(crate) struct Repository {
    pub(crate) location: Location,
    tools: CommandRunner,
}

/// The files of one backup, which may be incomplete.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) id: BackupId,
    pub(crate) namespace: String,
    release: String,
    /// Maps each file name to its path on disk or its restic snapshot ID.
    files: BTreeMap<String, String>,
}

/// A complete backup.
#[derive(Clone, Debug)]
pub(crate) struct Backup {
    pub(crate) repository: Repository,
    pub(crate) entry: Entry,
    pub(crate) manifest: Manifest,
}

impl Entry {
    pub(crate) fn new(target: &Target, now: jiff::Timestamp) -> Self {
        Self {
            id: BackupId::at(now),
            namespace: target.namespace.clone(),
            release: target.release.clone(),
            files: BTreeMap::new(),
        }
    }

    fn key(&self) -> String {
        format!("{}/{}/{}", self.namespace, self.release, self.id)
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.files.contains_key(MANIFEST)
    }

    fn file(&self, name: &str) -> Result<&String> {
        self.files.get(name).with_context(|| {
            format!("backup {} is incomplete: `{}` is missing", self.id, one_line(name))
        })
    }

    pub(crate) fn is_from(&self, target: &Target, state: &ClusterState) -> bool {
        self.namespace == target.namespace && self.files.contains_key(&origin_file(state))
    }

    /// Whether both backups came from the same installation.
    pub(crate) fn has_same_origin(&self, other: &Self) -> bool {
        self.namespace == other.namespace && self.origin() == other.origin()
    }

    fn origin(&self) -> Option<&String> {
        self.files.keys().find(|name| name.starts_with(ORIGIN))
    }

    pub(crate) fn verified(&self) -> Option<Timestamp> {
        let times =
            self.files.keys().filter_map(|name| name.strip_prefix(VERIFIED)?.parse::<u32>().ok());
        times.max().map(|seconds| Timestamp(seconds.into()))
    }
}

/// Without mqctl's Secret, the first volume identifies the installation.
pub(crate) fn origin_file(state: &ClusterState) -> String {
    let of_volume = state.claims.first().map(|claim| &claim.metadata.uid);
    format!(
        "{ORIGIN}{}",
        state.secret_annotations.uid.as_ref().or(of_volume).map_or("", String::as_str)
    )
}

impl Repository {
    pub(crate) fn dir(context: &Context, path: PathBuf) -> Self {
        Self { location: Location::Directory(path), tools: context.tools.local.clone() }
    }

    /// # Errors
    /// Fails if restic or its password is missing, or the user hasn't approved the repository.
    pub(crate) fn restic(context: &Context, repository: String) -> Result<Self> {
        let location = Location::Restic(repository);
        if location.can_run_commands() {
            require_approval(context, &location)?;
        }

        restic::require_usable(context)?;
        Ok(Self { location, tools: context.tools.local.clone() })
    }

    /// Lists the backups for this release name across all namespaces, newest first.
    pub(crate) fn entries(&self, release: &str) -> Result<Vec<Entry>> {
        let files = match &self.location {
            Location::Directory(root) => directory::list(root, release)?,
            Location::Restic(place) => Restic(&self.tools, place).list()?.unwrap_or_default(),
        };

        let mut backups: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for (key, handle) in files {
            if let [namespace, own, id, name] = key.split('/').collect::<Vec<_>>()[..]
                && own == release
                && is_dns_label(namespace)
                && let Ok(id) = BackupId::try_from(id.to_owned())
            {
                let backup = backups.entry((id, namespace.to_owned())).or_default();
                backup.insert(name.to_owned(), handle);
            }
        }

        let entry =
            |((id, namespace), files)| Entry { id, namespace, release: release.to_owned(), files };
        Ok(backups.into_iter().rev().map(entry).collect())
    }

    /// Reads the backup with this ID, or the newest one by default. Other namespaces are only
    /// considered if there's no match in the target's.
    pub(crate) fn select(&self, target: &Target, id: Option<&str>) -> Result<Backup> {
        let refusal = |message| Failure::before_changes(ErrorKind::Usage, message);
        let all = self.entries(&target.release)?;

        let mut candidates: Vec<&Entry> = all
            .iter()
            .filter(|entry| id.map_or(entry.is_complete(), |id| id == entry.id.as_str()))
            .collect();
        if candidates.iter().any(|entry| entry.namespace == target.namespace) {
            candidates.retain(|entry| entry.namespace == target.namespace);
        }

        let complete = all.iter().filter(|entry| entry.is_complete());
        let known: Vec<String> =
            complete.map(|entry| format!("{} from `{}`", entry.id, entry.namespace)).collect();
        let mut failure = match candidates.as_slice() {
            [newest, ..] if candidates.iter().all(|other| other.namespace == newest.namespace) => {
                return self.read(newest);
            }
            [] => {
                let backup =
                    id.map_or("backup".to_owned(), |id| format!("backup `{}`", one_line(id)));
                refusal(format!("`{self}` contains no {backup} of `{}`", target.release))
            }
            _ => refusal(format!(
                "`{self}` contains backups of `{}` from several namespaces",
                target.release
            )),
        };
        if !known.is_empty() {
            failure = failure.hint(format!("specify one of these: {}", named(&known)));
        }
        Err(failure.into())
    }

    /// # Errors
    /// The manifest is damaged, or an archive is missing.
    pub(crate) fn read(&self, entry: &Entry) -> Result<Backup> {
        let manifest = self.get(entry, MANIFEST, &mut |file| Manifest::parse(&read_json(file)?))?;
        for copy in &manifest.copies {
            entry.file(&copy.archive())?;
        }
        Ok(Backup { repository: self.clone(), entry: entry.clone(), manifest })
    }

    /// Checks that there's room for `bytes`, if free space can be determined.
    pub(crate) fn require_room(&self, bytes: u64) -> Result<()> {
        match &self.location {
            Location::Directory(root) => directory::require_room(root, bytes),
            Location::Restic(_) => Ok(()),
        }
    }

    /// Creates the repository if it does not exist, and keeps this backup out of Git.
    pub(crate) fn prepare(&self, entry: &Entry) -> Result<()> {
        match &self.location {
            Location::Directory(root) => {
                let backup = root.join(entry.key());
                directory::prepare(root, &backup)?;
                git_ignore::keep_out(&self.tools, &backup)
            }
            Location::Restic(place) => {
                Restic(&self.tools, place).prepare()?;
                restic::local_dir(place)
                    .map_or(Ok(()), |dir| git_ignore::keep_out(&self.tools, dir))
            }
        }
    }

    /// The file is only created if `write` succeeds.
    pub(crate) fn put<T>(
        &self,
        entry: &Entry,
        name: &str,
        write: &mut dyn FnMut(&mut dyn Write) -> Result<T>,
    ) -> Result<T> {
        let key = format!("{}/{name}", entry.key());
        match &self.location {
            Location::Directory(root) => directory::put(&root.join(key), write),
            Location::Restic(place) => Restic(&self.tools, place).put(&key, name, write),
        }
    }

    pub(crate) fn get<T>(
        &self,
        entry: &Entry,
        name: &str,
        read: &mut dyn FnMut(&mut dyn Read) -> Result<T>,
    ) -> Result<T> {
        let handle = entry.file(name)?;
        let result = match &self.location {
            Location::Directory(_) => read(&mut fs_err::File::open(handle)?),
            Location::Restic(place) => Restic(&self.tools, place).get(handle, name, read),
        };
        result.with_context(|| format!("`{}` in backup {}", one_line(name), entry.id))
    }

    pub(crate) fn delete(&self, entries: &[Entry]) -> Result<()> {
        let mut files: Vec<_> = entries.iter().flat_map(|entry| &entry.files).collect();
        files.sort_by_key(|(name, _)| *name != MANIFEST);
        let handles: Vec<&str> = files.iter().map(|(_, handle)| handle.as_str()).collect();

        match &self.location {
            _ if handles.is_empty() => Ok(()),
            Location::Directory(_) => directory::delete(&handles),
            Location::Restic(place) => Restic(&self.tools, place).delete(&handles),
        }
    }
}

/// Reads the manifest or the attachments.
pub(super) fn read_json(file: &mut dyn Read) -> Result<String> {
    let bytes = input_file::read_stream(file, input_file::Kind::Backup)?;
    Ok(std::str::from_utf8(&bytes).context("the file is damaged")?.to_owned())
}

/// This applies to `--repository` too, because the user may have pasted it.
fn require_approval(context: &Context, location: &Location) -> Result<()> {
    let request = Request {
        heading: "restic starts rclone or ssh for this repository, which can run any command",
        listing: format!("  {location}"),
        question: "Use it, and don't ask again? [y/N]",
        refusal: "the backup repository can run commands and has not been approved on this machine",
        hint: "run the same command in a terminal to approve it".into(),
    };
    Approval::of(["repository".to_owned(), location.to_string()]).require(context, request)
}

impl fmt::Display for Repository {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.location.fmt(formatter)
    }
}

impl Backup {
    pub(crate) fn note(&self) -> BackupRecord {
        BackupRecord {
            id: self.entry.id.clone(),
            repository: self.repository.location.clone(),
            time: self.manifest.began,
            messages: self.manifest.messages(),
            lineage: self.manifest.lineage.clone(),
        }
    }

    pub(crate) fn mark_verified(&self, now: Timestamp) -> Result<()> {
        let name = format!("{VERIFIED}{}", now.0);
        self.repository.put(&self.entry, &name, &mut |file| Ok(writeln!(file, "{now}")?))
    }
}
