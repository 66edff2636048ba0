//! The operations that the journal records, each with the data needed to resume it.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::chart_switch::ChartSwitch;
use crate::context::operation::OperationKind;
use crate::live::MAX_BROKERS;
use crate::live::state::backup::BackupRecord;
use crate::live::state::is_tag;
use crate::system::dns_names::{ReleaseName, is_dns_name};
use crate::system::timestamp::Timestamp;
use crate::text::printable::one_line;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", rename_all_fields = "camelCase")]
pub enum Operation {
    Restart {
        /// The UIDs of the pods from before the restart.
        old_pods: Vec<String>,
    },
    Rebuild(Rebuild),
    /// The rest of a rebuild, once the new cluster has its definitions.
    Rebuilt,
    Restore(Restore),
    SwitchChart(ChartSwitch),
    /// An operation that needs no data, because the objects show what is left to do.
    #[serde(untagged)]
    Plain(OperationKind),
}

impl Operation {
    pub fn kind(&self) -> OperationKind {
        match self {
            Self::Restart { .. } => OperationKind::Restart,
            Self::SwitchChart(_) => OperationKind::SwitchChart,
            Self::Rebuild(_) => OperationKind::Rebuild,
            Self::Restore(restore) if restore.stage != RestoreStage::Counted => {
                OperationKind::Restore
            }
            // All that's left is an ordinary install, which must not block an upgrade that fixes
            // the profile.
            Self::Rebuilt | Self::Restore(_) => OperationKind::Install,
            Self::Plain(kind) => kind.clone(),
        }
    }

    pub(super) fn is_valid(&self) -> bool {
        match self {
            Self::Plain(kind) => !kind.records_itself(),
            Self::SwitchChart(switch) => switch.is_valid(),
            Self::Rebuild(rebuild) => rebuild.queue_type.as_deref().is_none_or(is_dns_name),
            Self::Restart { .. } | Self::Rebuilt | Self::Restore(_) => true,
        }
    }
}

/// Recorded before anything is deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Rebuild {
    /// The UIDs of the old volume claims, and the creation time of the old StatefulSet. The new
    /// objects have the same names, so only these tell the old cluster from the new one.
    pub old_objects: Vec<String>,
    /// The old cluster's default queue type. Clients that don't specify a type depend on it.
    pub queue_type: Option<String>,
    /// The absolute path to the definitions to import, on the machine that started the rebuild.
    pub backup: Option<String>,
}

/// Recorded before anything is deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Restore {
    pub backup: BackupRecord,
    pub stage: RestoreStage,
    /// The user agreed to start shovels and federation links.
    pub starts_links: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum RestoreStage {
    /// The current release is being removed to make room for the backup or the old release.
    Clearing,
    Filling,
    /// All volumes are restored. Clients may add data from here on, so they're never overwritten.
    Filled,
    /// The brokers are running, and their messages have been compared with the backup.
    Counted,
}

/// The release from before a restore, which `mqctl abandon` can bring back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ReplacedRelease {
    /// The backup that replaced it.
    pub backup: BackupRecord,
    pub since: Timestamp,
    /// The names of its `PersistentVolumes`.
    pub volumes: Vec<String>,
    /// `None` unless Helm had deployed the release.
    pub revision: Option<u64>,
    /// The number of brokers, if all of them were ready.
    pub ready_brokers: Option<u32>,
    /// The tags that mqctl's Secret had recorded for the volumes.
    pub image_tag: Option<String>,
    pub booted_tag: Option<String>,
}

impl ReplacedRelease {
    pub(super) fn is_valid(&self) -> bool {
        !self.volumes.is_empty()
            && self.volumes.iter().all(|name| is_dns_name(name))
            && self.ready_brokers.is_none_or(|brokers| (1..=MAX_BROKERS).contains(&brokers))
            && self.image_tag.iter().chain(&self.booted_tag).all(|tag| is_tag(tag))
    }
}

/// Who stopped the brokers with `mqctl stop`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Stop {
    /// The number of brokers before the stop, which a start restores.
    pub replicas: u32,
    /// The StatefulSet's generation once the last broker has stopped.
    generation: u64,
    pub(crate) since: Timestamp,
    pub(crate) user: String,
}

impl Stop {
    /// Returns the record to write before the first broker stops. Each stopped broker increases the
    /// generation by one.
    pub fn new(replicas: u32, generation: u64, since: Timestamp, user: &str) -> Self {
        let generation = generation.saturating_add(replicas.into());
        Self { replicas, generation, since, user: one_line(user) }
    }

    /// Whether a broker has stopped, and no other program has scaled the StatefulSet since.
    pub(crate) fn applies_to(&self, replicas: u32, generation: u64) -> bool {
        replicas < self.replicas && generation <= self.generation
    }
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "stopped by {} at {}", self.user, self.since)
    }
}

/// A migration of all messages to another release, as recorded in the old release's journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Migration {
    /// The new release's profile.
    pub to: String,
    /// The old release is being stopped for good, or has been stopped.
    pub retired: bool,
    /// Whether classic queues become quorum queues.
    pub to_quorum: bool,
}

impl Migration {
    /// The name ends up in a path and in printed commands.
    pub(super) fn is_valid(&self) -> bool {
        self.to.parse::<ReleaseName>().is_ok()
    }
}
