//! Detects whether data has been lost since a backup.
//!
//! The first backup writes an ID into each broker's data directory. The ID travels with the data,
//! so it survives a restore or a move to another volume, but not a replaced or wiped volume. Each
//! backup records the IDs and passes any known losses on to the next one.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::ClusterState;
use super::backup::{BackupRecord, BrokerData, DataLoss, LossCause};
use crate::system::timestamp::Timestamp;

const DAY: i64 = 86_400;
/// How long after a backup detects a loss mqctl recommends the previous backup, in seconds.
pub(crate) const RECOMMENDED_FOR: i64 = 7 * DAY;
/// For this many seconds after a loss, `restore` requires an ID, and the backup stays protected
/// even if another loss follows.
pub(crate) const RECENT_FOR: i64 = 30 * DAY;

/// A lineage is also stored in the journal, where space is limited.
const MAX_LOSSES: usize = 20;

impl DataLoss {
    pub(crate) fn new(backup: &BackupRecord, cause: LossCause, noticed: Timestamp) -> Self {
        Self { backup: backup.without_lineage(), cause, noticed }
    }

    fn is_within(&self, seconds: i64, now: Timestamp) -> bool {
        now < self.noticed.plus(seconds)
    }
}

/// The release's current state, for comparison with its backups.
pub(crate) struct CurrentData<'a> {
    pub(crate) state: &'a ClusterState,
    /// The ID reported by each broker that responded, keyed by pod.
    pub(crate) data_ids: BTreeMap<&'a str, &'a str>,
    pub(crate) now: Timestamp,
}

impl CurrentData<'_> {
    /// The loss whose backup mqctl recommends, based on the last backup in the journal.
    pub(crate) fn recent_loss(&self) -> Option<DataLoss> {
        let losses = self.losses(self.state.journal.last_backup.as_ref()?);
        best_to_restore(&losses, RECOMMENDED_FOR, self.now).cloned()
    }

    /// The losses recorded in this backup, plus any that happened since.
    pub(crate) fn losses(&self, backup: &BackupRecord) -> Vec<DataLoss> {
        let has_command_lost_data = self.state.journal.has_lost_data_since(backup.time);
        let cause =
            self.lost_volumes(backup).or(has_command_lost_data.then_some(LossCause::Command));

        let new = cause.map(|cause| DataLoss::new(backup, cause, self.now));
        new.into_iter().chain(backup.lineage.losses.iter().cloned()).collect()
    }

    /// Brokers that were added or removed since the backup don't count.
    fn lost_volumes(&self, backup: &BackupRecord) -> Option<LossCause> {
        let brokers = backup.lineage.brokers.iter();
        let (intact, lost): (Vec<&BrokerData>, Vec<_>) = brokers
            .filter(|broker| self.data_ids.contains_key(broker.pod.as_str()))
            .partition(|broker| self.data_ids[broker.pod.as_str()] == broker.data_id.as_str());

        // Brokers that are down report no IDs.
        if intact.is_empty() && lost.is_empty() {
            let is_replaced = self.state.has_only_volumes_newer_than(backup.time)
                && !self.state.journal.was_restored_since(backup.time);
            return is_replaced.then_some(LossCause::AllVolumes);
        }

        let replicas = self.state.stateful_set.as_ref().map_or(0, |set| set.replicas as usize);
        if intact.is_empty() && self.data_ids.len() >= replicas {
            return Some(LossCause::AllVolumes);
        }
        lost.iter().any(|broker| broker.has_sole_copies).then_some(LossCause::OneVolume)
    }
}

impl ClusterState {
    pub(crate) fn has_only_volumes_newer_than(&self, time: Timestamp) -> bool {
        let oldest = self.claims.iter().map(|claim| Timestamp::read(claim.data_since())).min();
        oldest.flatten() > Some(time)
    }
}

/// The losses that a new backup passes on: the latest one, and all recent ones.
pub(crate) fn to_remember(mut losses: Vec<DataLoss>, now: Timestamp) -> Vec<DataLoss> {
    losses.sort_by_key(|loss| (Reverse(loss.backup.id.clone()), loss.noticed));
    losses.dedup_by(|one, other| one.backup.id == other.backup.id);

    let earlier = losses.split_off(losses.len().min(1));
    losses.extend(earlier.into_iter().filter(|loss| loss.is_within(RECENT_FOR, now)));
    losses.truncate(MAX_LOSSES);
    losses
}

/// Picks from the losses in the last `seconds`. After two losses in a row, the backup between them
/// may be empty, so a backup with messages beats a newer one without.
pub(crate) fn best_to_restore(
    losses: &[DataLoss],
    seconds: i64,
    now: Timestamp,
) -> Option<&DataLoss> {
    let recent = losses.iter().filter(|loss| loss.is_within(seconds, now));
    recent.max_by_key(|loss| (loss.backup.messages > 0, &loss.backup.id))
}
