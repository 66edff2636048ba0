//! One difference between the profile and the cluster.

use schemars::JsonSchema;
use serde::Serialize;

use crate::profile::Profile;
use crate::text::{Command, Text, mqctl, text};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    pub kind: DriftKind,
    /// For example, `StatefulSet/prodmq` or `user/guest`.
    pub subject: String,
    pub desired: Option<String>,
    pub actual: Option<String>,
    /// One sentence.
    pub message: String,
    pub remedy: Remedy,
}

impl Difference {
    pub(crate) fn new(
        kind: DriftKind,
        subject: impl Into<String>,
        message: impl Into<String>,
        remedy: Remedy,
    ) -> Self {
        Self {
            kind,
            subject: subject.into(),
            desired: None,
            actual: None,
            message: message.into(),
            remedy,
        }
    }

    /// A field that another field manager changed. The next upgrade will revert it.
    pub(crate) fn reverted_by_upgrade(field: &str, manager: &str, profile: &Profile) -> Self {
        let message = format!("{field} was changed outside Helm by {manager}");
        Self::new(DriftKind::Field, field, message, Remedy::helm_upgrade(profile))
    }

    pub(crate) fn between(self, desired: impl Into<String>, actual: impl Into<String>) -> Self {
        Self { desired: Some(desired.into()), actual: Some(actual.into()), ..self }
    }

    /// Replaces the advice to upgrade when a difference has already survived an upgrade.
    pub(crate) fn despite_upgrade(mut self, profile: &Profile) -> Self {
        if matches!(self.kind, DriftKind::Setting | DriftKind::Plugin) {
            let why = "if it was changed at runtime; otherwise the chart ignores or overrides it";
            self.remedy = Remedy::Command(mqctl!["restart", profile.name].comment(why));
        }
        self
    }

    /// Whether changing this field resolves the difference.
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

    pub(crate) fn needs_profile_change(&self) -> bool {
        matches!(self.remedy, Remedy::Profile(_))
    }

    /// Whether an install or upgrade counts as failed if this difference remains.
    pub(crate) fn fails_upgrade(&self) -> bool {
        match self.kind {
            DriftKind::Versions
            | DriftKind::Setting
            | DriftKind::Plugin
            | DriftKind::Capacity
            | DriftKind::Exposure
            | DriftKind::Address => true,
            // A larger volume still satisfies the profile.
            DriftKind::Storage => !self.needs_profile_change(),
            _ => false,
        }
    }

    /// Whether a Kubernetes controller may still resolve the difference.
    pub(crate) fn is_pending(&self) -> bool {
        self.kind == DriftKind::Capacity
            || (self.kind == DriftKind::Address && self.actual.is_none())
    }

    /// The message and the remedy on one line.
    pub(crate) fn text(&self) -> Text {
        text![&self.message, ": ", self.remedy.text()]
    }
}

/// The property that differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum DriftKind {
    Values,
    Replicas,
    Image,
    Storage,
    /// A volume has not yet grown to the size its claim requests.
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
    /// An upgrade was interrupted before all brokers restarted with the new configuration.
    Restart,
    User,
    Guest,
    FeatureFlags,
    Definitions,
    /// An entry in `users` that mqctl has not created yet.
    MissingUser,
    /// A user that mqctl created but `users` no longer lists. `actual` is its name.
    RemovedUser,
}

impl DriftKind {
    /// What differs from the profile: the release, its objects or the brokers.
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

/// How to resolve a difference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// The next upgrade. `mqctl plan` shows its steps.
    Upgrade(Command),
    /// Another command, which may end with a comment.
    Command(Text),
    /// A line to change in the profile.
    Profile(String),
}

impl Remedy {
    pub(super) fn helm_upgrade(profile: &Profile) -> Self {
        Self::Upgrade(mqctl!["upgrade", profile.name])
    }

    /// `mqctl upgrade` for a difference that a dedicated step resolves. This isn't a
    /// [`Remedy::Upgrade`], because Helm may have nothing to change.
    pub(super) fn upgrade_command(profile: &Profile) -> Self {
        Self::Command(mqctl!["upgrade", profile.name].into())
    }

    /// Formats the remedy for a page or hint. A profile line gets a comment saying where it goes.
    pub(crate) fn text(&self) -> Text {
        match self {
            Self::Profile(_) => self.to_paste().comment("in the profile"),
            Self::Upgrade(_) | Self::Command(_) => self.to_paste(),
        }
    }

    pub(super) fn to_paste(&self) -> Text {
        match self {
            Self::Upgrade(command) => command.clone().into(),
            Self::Command(command) => command.clone(),
            Self::Profile(line) => Text::setting(line),
        }
    }
}
