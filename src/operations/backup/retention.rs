//! Decides which backups a new one replaces, and which are kept regardless of `keep`.

use std::collections::BTreeSet;
use std::fmt;

use super::manifest::Manifest;
use super::repository::{Backup, Entry, Repository};
use crate::kube::target::Target;
use crate::live::state::backup::{BackupId, DataLoss, LossCause};
use crate::live::state::lineage::{self, CurrentData};
use crate::rabbitmq::message_counts::CountedQueue;

/// Why retention doesn't delete a backup.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Protection {
    BeforeLoss(LossCause),
    LastVerified,
    /// The newer ones lack brokers that were given up.
    LastWhole,
}

impl Protection {
    /// `all` lists the release's backups, newest first. `is_newest_whole` is about the latest one
    /// from the same installation, which may not have been written yet.
    pub(crate) fn find(
        entry: &Entry,
        all: &[Backup],
        losses: &[DataLoss],
        is_newest_whole: bool,
    ) -> Option<Self> {
        if let Some(loss) = losses.iter().find(|loss| loss.backup.id == entry.id) {
            return Some(Self::BeforeLoss(loss.cause));
        }

        let is_last = |qualifies: fn(&Backup) -> bool| {
            let mut siblings = all.iter().filter(|other| other.entry.has_same_origin(entry));
            siblings.find(|other| qualifies(other)).is_some_and(|last| last.entry.id == entry.id)
        };
        if !is_newest_whole && is_last(|it| it.manifest.is_whole()) {
            return Some(Self::LastWhole);
        }
        is_last(|it| it.entry.verified().is_some()).then_some(Self::LastVerified)
    }
}

impl fmt::Display for Protection {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BeforeLoss(cause) => write!(formatter, "the last backup before {cause}"),
            Self::LastVerified => formatter.write_str("the last verified backup"),
            Self::LastWhole => formatter.write_str("the last backup of all brokers"),
        }
    }
}

/// What happens to the earlier backups once a new one is complete.
#[derive(Default)]
pub(crate) struct Retention {
    pub(super) deleted: Vec<Entry>,
    /// The backups that `keep` alone would have deleted.
    pub(super) protected: Vec<(BackupId, Protection)>,
}

impl Retention {
    /// `entries` lists this installation's earlier backups, newest first.
    pub(super) fn new(
        repository: &Repository,
        entries: Vec<Entry>,
        keep: Option<u32>,
        new: &Manifest,
    ) -> Self {
        let (complete, incomplete): (Vec<_>, Vec<_>) =
            entries.into_iter().partition(Entry::is_complete);
        let mut retention = Self { deleted: incomplete, ..Self::default() };
        let Some(keep) = keep else { return retention };

        // A damaged backup must not take the place of a good one.
        let readable: Vec<_> = complete.iter().filter_map(|it| repository.read(it).ok()).collect();

        // The new backup counts toward `keep`.
        for Backup { entry, .. } in readable.iter().skip(keep as usize - 1) {
            match Protection::find(entry, &readable, &new.lineage.losses, new.is_whole()) {
                Some(protection) => retention.protected.push((entry.id.clone(), protection)),
                None => retention.deleted.push(entry.clone()),
            }
        }
        retention
    }
}

/// This installation's newest readable backup. If there isn't one yet, falls back to the
/// installation it replaced, for example after a purge.
pub(super) fn previous_backup(
    repository: &Repository,
    entries: &[Entry],
    target: &Target,
    current: &CurrentData<'_>,
) -> Option<Backup> {
    let newest = |is_candidate: &dyn Fn(&Entry) -> bool| {
        let mut candidates = entries.iter().filter(|entry| is_candidate(entry));
        candidates.find_map(|entry| repository.read(entry).ok())
    };

    // A release in another cluster may have the same name, but it would still be making backups.
    newest(&|entry| entry.is_from(target, current.state)).or_else(|| {
        newest(&|entry| entry.namespace == target.namespace)
            .filter(|backup| current.state.has_only_volumes_newer_than(backup.manifest.began))
    })
}

/// The losses that the new backup has to record.
pub(super) fn find_losses(
    previous: Option<&Backup>,
    new: &Manifest,
    current: &CurrentData<'_>,
) -> Vec<DataLoss> {
    let journal = &current.state.journal;
    let mut losses = journal.last_backup.as_ref().map_or_else(Vec::new, |it| current.losses(it));

    // After a restore, the data descends from the backup in the journal, not from the newest one.
    if let Some(previous) = previous.filter(|it| !journal.was_restored_since(it.manifest.began)) {
        let note = previous.note();
        losses.extend(current.losses(&note));
        if were_queues_deleted(&previous.manifest, new) {
            losses.push(DataLoss::new(&note, LossCause::DeletedQueues, current.now));
        }
    }

    // Restoring some other backup doesn't make the one from before a loss any less valuable.
    if let Some(previous) = previous.filter(|it| journal.was_restored_since(it.manifest.began)) {
        let restored = journal.last_backup.as_ref().map(|note| &note.id);
        let known = previous.manifest.lineage.losses.iter();
        losses.extend(known.filter(|loss| Some(&loss.backup.id) != restored).cloned());
    }
    lineage::to_remember(losses, current.now)
}

/// Applications delete the odd queue all the time, so this only counts if those queues held most of
/// the messages, as when a virtual host is deleted by mistake.
fn were_queues_deleted(previous: &Manifest, new: &Manifest) -> bool {
    let remaining: BTreeSet<_> = new.queues.iter().map(|it| &it.id).collect();
    let deleted = previous.queues.iter().filter(|queue| !remaining.contains(&queue.id));
    deleted.map(CountedQueue::persistent).sum::<u64>() > previous.messages() / 2
}
