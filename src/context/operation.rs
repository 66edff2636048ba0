//! The kinds of operations that can leave a release half changed, and which of them may follow which.

use serde::{Deserialize, Serialize};

/// A change of a release that takes several steps.
///
/// A new kind needs a variant, an arm in `app::operation_of` that names the command, and one in
/// `Unfinished::new` with its way out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OperationKind {
    Install,
    InstallWithoutChart,
    Upgrade,
    /// An upgrade during which no StatefulSet exists for a while.
    RecreateStatefulSet,
    /// To this number of brokers.
    Scale(u32),
    Restart,
    Stop,
    Start,
    Delete,
    Purge,
    Migrate,
    Rebuild,
    Backup,
    Restore,
    /// The first part of an upgrade to another StorageClass or to smaller volumes.
    MoveVolumes,
    Recover,
    RotatePassword,
    RotateCookie,
    /// The end of a rotation of the cookie: the old one is gone, and all brokers are stopped.
    StartWithNewCookie,
}

impl OperationKind {
    /// Whether `next` may run while this operation is half done, because it finishes or replaces
    /// it.
    pub(crate) fn allows(&self, next: &Self) -> bool {
        // The last resorts must be possible, but no broker may start on a half-filled volume.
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
            | Self::RecreateStatefulSet
            | Self::Scale(_) => deploys || deletes,
            Self::Restart | Self::Start => deploys || deletes || *next == Self::Stop,
            Self::Delete | Self::Purge => {
                deploys || deletes || matches!(next, Self::Stop | Self::Start)
            }
            Self::Stop => deletes || *next == Self::Start,
            Self::StartWithNewCookie => {
                deploys || deletes || matches!(next, Self::Start | Self::RotateCookie)
            }
            Self::Migrate | Self::Rebuild | Self::Recover | Self::RotatePassword => deletes,
            Self::MoveVolumes => matches!(next, Self::Upgrade | Self::RecreateStatefulSet),
            // These cannot be finished after a deletion of the StatefulSet.
            Self::RotateCookie | Self::Backup | Self::Restore => false,
        }
    }

    /// Whether the operation mostly waits for brokers. If it fails, the cause is usually a problem
    /// of those brokers, which must be solved first.
    pub(crate) fn waits_for_brokers(&self) -> bool {
        matches!(
            self,
            Self::Install
                | Self::InstallWithoutChart
                | Self::Upgrade
                | Self::Scale(_)
                | Self::Restart
                | Self::Start
                | Self::Migrate
        )
    }

    /// Whether the operation applies the profile.
    pub(crate) fn deploys(&self) -> bool {
        matches!(
            self,
            Self::Install
                | Self::InstallWithoutChart
                | Self::Upgrade
                | Self::RecreateStatefulSet
                | Self::Scale(_)
        )
    }

    /// Whether a step of the operation records it together with its data, such as the path of a
    /// backup. The engine records all others before their first step.
    pub(crate) fn records_itself(&self) -> bool {
        matches!(
            self,
            Self::Restart | Self::Rebuild | Self::Restore | Self::Recover | Self::RotatePassword
        )
    }
}
