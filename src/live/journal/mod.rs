//! A release's journal: the operation in progress, the data needed to resume it, and the history.
//! It's stored in a ConfigMap that outlives the release.
//!
//! Anyone who can write ConfigMaps in the namespace can forge a journal. [`StoredJournal`]
//! validates it on read, and `verify` cross-checks it against other objects.

use serde::{Deserialize, Serialize};

use super::MAX_BROKERS;
use super::state::backup::BackupRecord;
use crate::context::operation::OperationKind;
use crate::system::dns_names::is_dns_name;
use crate::system::timestamp::Timestamp;

pub use baselines::{SavedClients, SavedData};
pub use chart_switch::ChartSwitch;
pub use history::{Entry, Outcome, RecordedChange};
pub use last_good::LastGood;
pub use operation::{Migration, Operation, Rebuild, ReplacedRelease, Restore, RestoreStage, Stop};
pub use recovery::{RecoveryInProgress, TimedOutStrategy};
pub use rollout::{DeployOptions, RolloutInProgress};
pub use saved_stateful_set::SavedStatefulSet;
pub use stored::{FORMAT, Problem, StoredJournal};
pub(crate) use verify::verify;

pub(crate) mod baselines;
mod chart_switch;
pub(crate) mod history;
mod last_good;
mod older_formats;
mod operation;
pub mod recovery;
mod rollout;
mod saved_stateful_set;
mod stored;
mod verify;

/// A profile is named after its file.
const MAX_FILE_NAME: usize = 255;

/// The journal's contents. Any change to its shape needs a new [`FORMAT`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Journal {
    /// The operation that has started but not finished.
    pub operation: Option<Operation>,
    /// A recovery has its own field, because it may run in the middle of another operation.
    pub recovery: Option<RecoveryInProgress>,
    /// The pods that must never start from their current volumes, because the cluster went on
    /// without them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub given_up: Vec<String>,
    /// The StatefulSet that an operation has temporarily deleted.
    pub saved_stateful_set: Option<SavedStatefulSet>,
    /// The broker count before a shutdown other than `mqctl stop`. It can't be inferred from the
    /// volumes, because scale-downs keep the volumes of removed brokers.
    pub size_before_shutdown: Option<u32>,
    /// Set from a shutdown in which pod 0 stopped last until the next start. The built-in chart
    /// doesn't need it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub orderly_shutdown: Option<OrderlyShutdown>,
    /// The UIDs of pods that still need a restart to pick up a configuration change.
    pub outdated_pods: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<RolloutInProgress>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deploy_options: Option<DeployOptions>,
    /// Set while a rollout that can be rolled back hasn't succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_good: Option<LastGood>,
    /// The chart's Secrets that are kept until a purge. Check each with `chart_secrets::is_kept`.
    pub replaced_secrets: Vec<String>,
    /// Set from the start of a change until its data check is done. After a shutdown, that's when
    /// the brokers are back.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "SavedData::read_leniently")]
    pub data_before: Option<SavedData>,
    /// Set from the start of a change until its roll call is done.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clients_before: Option<SavedClients>,

    /// The name of the profile that the release belongs to.
    pub profile: Option<String>,
    /// The last Helm revision that mqctl made. A later one is somebody's hotfix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub own_revision: Option<u64>,
    /// Set from `mqctl stop` until the next start.
    pub stop: Option<Stop>,
    /// Set during and after a migration to another release.
    pub migration: Option<Migration>,
    /// Set while the volumes from before a restore are kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaced: Option<ReplacedRelease>,
    pub timed_out_strategy: Option<TimedOutStrategy>,
    /// The last backup that was made or restored.
    pub last_backup: Option<BackupRecord>,
    /// Set when a backup starts, and cleared once it is complete.
    pub failed_backup: Option<Timestamp>,

    /// Oldest first.
    pub history: Vec<Entry>,
}

/// What pod 0 reported just before mqctl stopped the brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OrderlyShutdown {
    pub uses_khepri: bool,
}

impl Journal {
    pub(crate) fn operation_kind(&self) -> Option<OperationKind> {
        self.operation.as_ref().map(Operation::kind)
    }

    pub(crate) fn is_rolling_back(&self) -> bool {
        self.rollout.as_ref().is_some_and(|rollout| rollout.is_reversed)
    }

    /// The rebuild that hasn't imported its definitions yet.
    pub(crate) fn rebuild(&self) -> Option<&Rebuild> {
        match &self.operation {
            Some(Operation::Rebuild(rebuild)) => Some(rebuild),
            _ => None,
        }
    }

    pub(crate) fn chart_switch(&self) -> Option<&ChartSwitch> {
        match &self.operation {
            Some(Operation::SwitchChart(switch)) => Some(switch),
            _ => None,
        }
    }

    pub(crate) fn restore(&self) -> Option<&Restore> {
        match &self.operation {
            Some(Operation::Restore(restore)) => Some(restore),
            _ => None,
        }
    }

    /// What the brokers held when `stop` or `delete` shut them down.
    pub(crate) fn data_at_shutdown(&self) -> Option<&SavedData> {
        self.data_before.as_ref().filter(|saved| saved.is_from_shutdown())
    }

    /// The saved StatefulSet, if any, that unfinished operations must restore.
    pub(crate) fn stateful_set(&self) -> Option<&SavedStatefulSet> {
        // A recovery's copy is for the time after a hold, so it lacks any gate that mqctl added.
        let saved = self.saved_stateful_set.as_ref();
        let recovery = self.recovery.as_ref().filter(|it| !it.is_serving || saved.is_none());
        recovery.map(|recovery| &recovery.stateful_set).filter(|it| it.has_template()).or(saved)
    }

    fn stateful_sets(&self) -> impl Iterator<Item = &SavedStatefulSet> {
        let from_recovery = self.recovery.iter().map(|recovery| &recovery.stateful_set);
        from_recovery.chain(&self.saved_stateful_set)
    }

    /// Drops the state that no longer applies once the volumes are deleted.
    pub(crate) fn forget_volumes(&mut self) {
        self.recovery = None;
        self.rollout = None;
        self.given_up.clear();
        self.saved_stateful_set = None;
        self.timed_out_strategy = None;
        self.orderly_shutdown = None;
        self.stop = None;
        self.migration = None;
    }

    /// The part that a plan may depend on.
    pub(crate) fn without_history(&self) -> Self {
        Self {
            history: Vec::new(),
            // An earlier plan of the same command may have been the first to record it.
            profile: None,
            own_revision: None,
            timed_out_strategy: None,
            data_before: None,
            clients_before: None,
            ..self.clone()
        }
    }

    /// Returns the name of the first field whose value mqctl would never have written.
    fn invalid_field(&self) -> Option<&'static str> {
        let is_size = |brokers: u32| (1..=MAX_BROKERS).contains(&brokers);

        let fields = [
            ("operation", self.operation.as_ref().is_none_or(Operation::is_valid)),
            ("recovery", self.recovery.as_ref().is_none_or(RecoveryInProgress::is_valid)),
            ("givenUp", self.given_up.iter().all(|pod| is_dns_name(pod))),
            ("sizeBeforeShutdown", self.size_before_shutdown.is_none_or(is_size)),
            ("replacedSecrets", self.replaced_secrets.iter().all(|name| is_dns_name(name))),
            ("deployOptions", self.deploy_options.as_ref().is_none_or(DeployOptions::is_valid)),
            ("lastGood", self.last_good.as_ref().is_none_or(LastGood::is_valid)),
            ("clientsBefore", self.clients_before.as_ref().is_none_or(SavedClients::is_valid)),
            ("profile", self.profile.as_ref().is_none_or(|name| name.len() <= MAX_FILE_NAME)),
            ("stop", self.stop.as_ref().is_none_or(|stop| is_size(stop.replicas))),
            ("lastBackup", self.last_backup.as_ref().is_none_or(|note| note.lineage.is_valid())),
            ("migration", self.migration.as_ref().is_none_or(Migration::is_valid)),
            ("replaced", self.replaced.as_ref().is_none_or(ReplacedRelease::is_valid)),
        ];
        fields.into_iter().find(|(_, is_valid)| !is_valid).map(|(field, _)| field)
    }
}
