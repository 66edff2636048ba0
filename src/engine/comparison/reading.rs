//! A starting point for the comparison, and its form in the journal.

use std::cmp::Reverse;

use super::activity::ClientActivity;
use super::loss::{Announced, Loss};
use super::snapshot::{Brokers, DataSnapshot};
use crate::engine::baselines::is_outdated;
use crate::live::journal::baselines::{SavedData, SavedQueue, SavedVolume, ShutdownStage, fitting};
use crate::live::state::VolumeClaim;
use crate::rabbitmq::contents::Contents;
use crate::system::timestamp::Timestamp;

const MAX_SAVED_QUEUES: usize = 250;
const MAX_VHOST_BYTES: usize = 8 << 10;

/// How much mqctl has seen of what clients did after a reading.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Coverage {
    Watched,
    /// A recent run was interrupted, and its later samples are lost.
    Interrupted,
    /// On top of that, a broker has stopped since, and taken its count of deliveries with it.
    MissedRestart,
    /// The brokers have been in everyday use, so clients could have removed anything.
    Unwatched,
}

/// A snapshot, and what clients have done since.
pub(super) struct Reading {
    pub(super) snapshot: DataSnapshot,
    pub(super) activity: ClientActivity,
    /// How many queues the journal had no room for.
    pub(super) omitted: usize,
    pub(super) coverage: Coverage,
    /// Whether `stop` or `delete` took the snapshot.
    pub(super) is_from_shutdown: bool,
}

/// A claim that was never bound has no data, and one that is being deleted is already lost.
pub(super) fn holds_data(claim: &VolumeClaim) -> bool {
    claim.status.phase == "Bound" && claim.metadata.deletion_timestamp.is_none()
}

impl Reading {
    pub(super) fn new(snapshot: DataSnapshot, time: jiff::Timestamp) -> Self {
        let samples = snapshot.contents().map_or(&[][..], |contents| &contents.activity);
        Self {
            activity: ClientActivity::starting_at(samples, time),
            snapshot,
            omitted: 0,
            coverage: Coverage::Watched,
            is_from_shutdown: false,
        }
    }

    /// `current` is how this run found the release.
    pub(super) fn restore(saved: SavedData, current: &DataSnapshot, now: jiff::Timestamp) -> Self {
        let SavedData {
            time,
            volumes,
            pods,
            vhosts,
            queues,
            omitted,
            activity,
            database,
            shutdown,
        } = saved;
        let claims = volumes.into_iter().map(|volume| {
            let mut claim = VolumeClaim::default();
            claim.metadata.name = volume.name;
            claim.metadata.uid = volume.uid;
            claim.metadata.creation_timestamp = volume.data_since;
            "Bound".clone_into(&mut claim.status.phase);
            claim
        });

        let paces = queues.iter().map(|queue| (queue.id.clone(), queue.pace)).collect();
        let queues = queues.into_iter().map(|queue| (queue.id, queue.state)).collect();
        let brokers = if pods.is_empty() {
            Brokers::Down
        } else {
            Brokers::Answered(Contents { pods, vhosts, queues, activity, database })
        };

        let snapshot = DataSnapshot {
            claims: Ok(claims.collect()),
            brokers,
            is_ready: false,
            has_restarts: false,
            is_ephemeral: false,
        };
        let mut reading =
            Self::new(snapshot, jiff::Timestamp::from_second(time.0).unwrap_or_default());
        reading.activity.paces = paces;
        if let Some(shutdown) = &shutdown {
            reading.activity.restore_shutdown(shutdown, now);
        }
        if let Some(contents) = current.contents() {
            reading.activity.add(&contents.activity, now);
        }

        let coverage = match shutdown.as_ref().map(|shutdown| shutdown.stage) {
            None if current.contents().is_none() || reading.activity.has_gaps() => {
                Coverage::MissedRestart
            }
            None => Coverage::Interrupted,
            Some(ShutdownStage::InProgress(since)) if !is_outdated(since, now) => {
                Coverage::Interrupted
            }
            Some(ShutdownStage::Down) if current.is_down() => Coverage::Watched,
            Some(_) => Coverage::Unwatched,
        };
        Self { omitted, coverage, is_from_shutdown: shutdown.is_some(), ..reading }
    }

    /// Leaves out the announced losses, because a rerun's plan may no longer mention them. `stage`
    /// only matters if the reading is from a shutdown.
    pub(super) fn save(
        &self,
        announced: &Announced<'_>,
        mut stage: ShutdownStage,
        now: jiff::Timestamp,
    ) -> Option<SavedData> {
        let claims = self.snapshot.claims().iter().filter(|claim| {
            holds_data(claim) && !announced.has(&Loss::Claim(claim.metadata.name.clone()))
        });
        let volumes = claims.map(|claim| SavedVolume {
            name: claim.metadata.name.clone(),
            uid: claim.metadata.uid.clone(),
            data_since: claim.data_since().to_owned(),
        });

        if self.coverage == Coverage::Unwatched {
            stage = ShutdownStage::Unwatched;
        }
        let mut saved = SavedData {
            time: Timestamp(self.activity.began.as_second()),
            volumes: volumes.collect(),
            shutdown: self.is_from_shutdown.then(|| self.activity.save_shutdown(stage, now)),
            ..SavedData::default()
        };

        if let Some(contents) = self.snapshot.contents().filter(|it| !announced.covers_cluster(it))
        {
            self.save_contents(contents, announced, &mut saved);
        }
        saved.is_valid().then_some(saved)
    }

    fn save_contents(&self, contents: &Contents, announced: &Announced<'_>, saved: &mut SavedData) {
        let vhosts =
            contents.vhosts.iter().filter(|it| !announced.has(&Loss::Vhost((*it).clone())));
        saved.vhosts = fitting(vhosts.cloned(), MAX_VHOST_BYTES);
        saved.pods.clone_from(&contents.pods);
        saved.activity.clone_from(&contents.activity);
        saved.database.clone_from(&contents.database);

        // The longest queues have the most to lose.
        let mut queues = Vec::from_iter(&contents.queues);
        queues.retain(|(name, queue)| {
            !(queue.is_disposable()
                || announced.covers_queue(name, queue)
                || announced.covers_messages(name, queue))
        });
        queues.sort_by_key(|(_, queue)| (queue.traits.is_temporary, Reverse(queue.messages)));
        let longest = queues.iter().take(MAX_SAVED_QUEUES).map(|&(name, queue)| SavedQueue {
            id: name.clone(),
            state: queue.without_dead_letters(),
            pace: self.activity.paces.get(name).copied().unwrap_or(0),
        });
        saved.queues = fitting(longest, usize::MAX);

        loop {
            saved.omitted = self.omitted.saturating_add(queues.len() - saved.queues.len());
            drop_unused_counters(saved);
            if saved.is_valid() || saved.queues.is_empty() {
                return;
            }
            saved.queues.truncate(saved.queues.len() * 3 / 4);
        }
    }
}

/// The total shrinks along with the counters, so that the unattributed deliveries stay the same.
fn drop_unused_counters(saved: &mut SavedData) {
    let later = saved.shutdown.iter_mut().flat_map(|shutdown| &mut shutdown.activity);
    for sample in saved.activity.iter_mut().chain(later) {
        sample.consumers.0.retain(|name, _| {
            saved.queues.iter().any(|it| it.id == *name && !it.state.has_consumers)
        });
        sample.deliveries.0.retain(|name, count| {
            let is_saved = saved.queues.iter().any(|queue| queue.id == *name);
            if !is_saved {
                sample.delivered = sample.delivered.saturating_sub(*count);
            }
            is_saved
        });
    }
}
