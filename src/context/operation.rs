//! The operations that can leave a release partly changed, and which ones may follow which.

use serde::{Deserialize, Serialize};

/// A multi-step change to a release.
///
/// A new variant also needs an arm in `app::operation_of` that maps the command to it, and one in
/// `Unfinished::new` that says how to finish it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum OperationKind {
    Install,
    InstallWithoutChart,
    Upgrade,
    /// An upgrade that temporarily deletes the StatefulSet.
    RecreateStatefulSet,
    Restart,
    Stop,
    Start,
    Delete,
    Purge,
    Migrate,
    /// A migration in place.
    SwitchChart,
    Rebuild,
    Backup,
    Restore,
    /// The first part of an upgrade to another StorageClass or to smaller volumes.
    MoveVolumes,
    Recover,
    RotatePassword,
    RotateCookie,
    /// The last phase of a cookie rotation, when the old cookie is gone and all brokers are
    /// stopped.
    StartWithNewCookie,
}

impl OperationKind {
    /// Whether `next` may run while this operation is unfinished, because it completes or
    /// supersedes it.
    pub(crate) fn allows(&self, next: &Self) -> bool {
        // Last resorts must stay available, but a broker must never start on a partly filled
        // volume.
        let has_whole_volumes = !matches!(self, Self::Restore | Self::MoveVolumes);
        let is_last_resort = matches!(next, Self::Restore | Self::Purge)
            || (has_whole_volumes && matches!(next, Self::Recover | Self::Rebuild));
        if is_last_resort || next == self {
            return true;
        }

        let deploys = next.deploys() && *next != Self::RecreateStatefulSet;
        let deletes = *next == Self::Delete;
        match self {
            Self::Install
            | Self::InstallWithoutChart
            | Self::Upgrade
            | Self::RecreateStatefulSet => deploys || deletes,
            Self::Restart | Self::Start => deploys || deletes || *next == Self::Stop,
            Self::Delete | Self::Purge => {
                deploys || deletes || matches!(next, Self::Stop | Self::Start)
            }
            Self::Stop => deletes || *next == Self::Start,
            Self::StartWithNewCookie => {
                deploys || deletes || matches!(next, Self::Start | Self::RotateCookie)
            }
            Self::Migrate | Self::Rebuild | Self::Recover | Self::RotatePassword => deletes,
            Self::SwitchChart => *next == Self::Migrate,
            Self::MoveVolumes => next.may_move_volumes(),
            // These can't be finished once the StatefulSet is deleted.
            Self::RotateCookie | Self::Backup | Self::Restore => false,
        }
    }

    /// Whether the operation mostly waits for brokers. If it fails, there's usually a broker
    /// problem that has to be fixed first.
    pub(crate) fn waits_for_brokers(&self) -> bool {
        matches!(
            self,
            Self::Install
                | Self::InstallWithoutChart
                | Self::Upgrade
                | Self::Restart
                | Self::Start
                | Self::Migrate
        )
    }

    /// Whether the operation applies the profile.
    pub(crate) fn deploys(&self) -> bool {
        matches!(
            self,
            Self::Install | Self::InstallWithoutChart | Self::Upgrade | Self::RecreateStatefulSet
        )
    }

    /// Whether the operation can leave given-up brokers out, and keep them held back and fenced off.
    pub(crate) fn works_on_survivors(&self) -> bool {
        self.deploys() || matches!(self, Self::Restart | Self::Start | Self::RotatePassword)
    }

    /// Whether the operation leaves the brokers down and their data in place.
    pub(crate) fn shuts_down(&self) -> bool {
        matches!(self, Self::Stop | Self::Delete)
    }

    pub(crate) fn may_move_volumes(&self) -> bool {
        matches!(self, Self::Install | Self::Upgrade | Self::RecreateStatefulSet)
    }

    /// Whether one of the operation's own steps records it in the journal, along with data such as
    /// a backup path. The engine records all other operations before their first step.
    pub(crate) fn records_itself(&self) -> bool {
        matches!(
            self,
            Self::Restart
                | Self::Rebuild
                | Self::Restore
                | Self::Recover
                | Self::RotatePassword
                | Self::SwitchChart
        )
    }
}
