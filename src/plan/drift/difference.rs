//! One difference between the profile and the cluster. Pure.

use std::fmt::{self, Display, Formatter};

use serde::Serialize;

use crate::cluster::ClusterState;
use crate::plan::drift::{broker, objects, settings, upgrade};
use crate::profile::definitions::Definitions;
use crate::profile::{Profile, Release};
use crate::tools::rabbitmq::BrokerStatus;

/// The property that differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum DriftKind {
    Values,
    Replicas,
    Image,
    Storage,
    /// A volume has not grown to the size of its claim yet.
    Capacity,
    StorageClass,
    PodManagementPolicy,
    PublishedAddresses,
    Service,
    Secret,
    #[serde(rename = "expose")]
    Exposure,
    /// A load balancer has not assigned the requested address.
    Address,
    Username,
    /// The operator is paused, or the RabbitmqCluster owns volumes.
    Operator,
    /// A field that was changed outside Helm.
    Field,
    Versions,
    Setting,
    Plugin,
    /// An interrupted upgrade has not restarted all brokers for their new configuration.
    Restart,
    User,
    Guest,
    FeatureFlags,
    Definitions,
    /// An entry of `users` that mqctl has not created yet.
    MissingUser,
    /// A user that mqctl has created, and that `users` no longer lists. `found` is its name.
    RemovedUser,
}

impl DriftKind {
    /// Returns what differs from the profile: the release, its objects or the brokers.
    pub(crate) fn side(self) -> &'static str {
        match self {
            Self::Values | Self::Username => "release",
            Self::Versions
            | Self::Setting
            | Self::Plugin
            | Self::Restart
            | Self::User
            | Self::Guest
            | Self::FeatureFlags
            | Self::Definitions
            | Self::MissingUser
            | Self::RemovedUser => "broker",
            _ => "objects",
        }
    }
}

/// How to remove a difference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// The next upgrade. `mqctl plan` shows its steps.
    Upgrade(String),
    /// Another command.
    Command(String),
    /// A line to change in the profile.
    Profile(String),
}

impl Remedy {
    pub(crate) fn as_str(&self) -> &str {
        match self {
            Self::Upgrade(text) | Self::Command(text) | Self::Profile(text) => text,
        }
    }
}

impl Display for Remedy {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Profile(line) => write!(f, "{line}   # in the profile"),
            Self::Upgrade(command) | Self::Command(command) => f.write_str(command),
        }
    }
}

/// A difference between the profile and the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    pub kind: DriftKind,
    /// `StatefulSet/prodmq`, `user/guest`
    pub subject: String,
    pub desired: Option<String>,
    pub found: Option<String>,
    /// One sentence.
    pub message: String,
    pub remedy: Remedy,
}

impl Difference {
    pub(crate) fn new(kind: DriftKind, subject: impl Into<String>, message: impl Into<String>, remedy: Remedy) -> Self {
        Self { kind, subject: subject.into(), desired: None, found: None, message: message.into(), remedy }
    }

    pub(crate) fn between(mut self, desired: impl Into<String>, found: impl Into<String>) -> Self {
        (self.desired, self.found) = (Some(desired.into()), Some(found.into()));
        self
    }

    /// Returns the difference for a field that another field manager has changed. The next upgrade reverts the change.
    pub(crate) fn reverted_by_upgrade(field: &str, manager: &str, profile: &Profile) -> Self {
        let message = format!("{field} was changed outside Helm by {manager}");
        Self::new(DriftKind::Field, field, message, upgrade(profile))
    }

    /// Returns whether a change of this field removes the difference.
    pub(crate) fn covers_field(&self, field: &str) -> bool {
        match self.kind {
            DriftKind::Replicas => field.ends_with("spec.replicas"),
            DriftKind::Image => field.rsplit('.').next() == Some("image"),
            DriftKind::PublishedAddresses => field.ends_with("publishNotReadyAddresses"),
            DriftKind::Service => false,
            _ => true,
        }
    }

    pub(crate) fn is_fixed_by_upgrade(&self) -> bool {
        matches!(self.remedy, Remedy::Upgrade(_))
    }

    /// Returns whether an installation or an upgrade has failed if this difference remains.
    pub(crate) fn fails_upgrade(&self) -> bool {
        use DriftKind::{Address, Capacity, Exposure, Plugin, Setting, Storage, Versions};
        match self.kind {
            Versions | Setting | Plugin | Capacity | Exposure | Address => true,
            // A larger volume contains the size of the profile.
            Storage => !matches!(self.remedy, Remedy::Profile(_)),
            _ => false,
        }
    }

    /// Returns whether a controller of the cluster may still remove the difference.
    pub(crate) fn is_pending(&self) -> bool {
        self.kind == DriftKind::Capacity || (self.kind == DriftKind::Address && self.found.is_none())
    }

    /// Replaces the advice to upgrade, for a difference that the upgrade does not remove.
    pub(crate) fn despite_upgrade(mut self, profile: &Profile) -> Self {
        if matches!(self.kind, DriftKind::Setting | DriftKind::Plugin) {
            let why = "if it was changed at runtime; otherwise the chart ignores or overrides it";
            self.remedy = Remedy::Command(format!("mqctl restart {}   # {why}", profile.name));
        }
        self
    }
}

impl Display for Difference {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.message, self.remedy)
    }
}

/// A profile, and the state of the cluster that it is compared with.
pub(crate) struct DriftInput<'a> {
    pub(crate) release: &'a Release,
    pub(crate) state: &'a ClusterState,
    /// The answer of each broker that could be asked, by pod name.
    pub(crate) answers: Vec<(&'a str, &'a BrokerStatus)>,
    /// The content of the profile's definitions file, if there is one and it can be read.
    pub(crate) definitions: Option<Definitions>,
}

impl DriftInput<'_> {
    /// Returns all differences. There are none if the release is not installed.
    pub(crate) fn differences(&self) -> Vec<Difference> {
        if self.state.stateful_set.is_none() {
            return Vec::new();
        }
        let mut all = self.all();
        // Another image in the StatefulSet already explains another version.
        if all.iter().any(|one| one.kind == DriftKind::Image) {
            all.retain(|one| one.kind != DriftKind::Versions || !matches!(one.remedy, Remedy::Profile(_)));
        }
        all
    }

    /// Returns the differences with which an installation or an upgrade that has just run has failed.
    pub(crate) fn unmet(&self) -> Vec<Difference> {
        let unmet = self.all().into_iter().filter(Difference::fails_upgrade);
        unmet.map(|one| one.despite_upgrade(&self.release.profile)).collect()
    }

    fn all(&self) -> Vec<Difference> {
        [objects::differences(self), broker::differences(self), settings::differences(self)].concat()
    }
}
