//! Which profile a release belongs to. Environments often share their release name and namespace,
//! so with the wrong kube context, only the profile's name tells them apart.

use std::fmt;

use super::ClusterState;
use crate::profile::{Profile, record};
use crate::system::yaml;
use crate::text::printable::one_line;

/// A command uses a different profile than the one that the release belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProfileMismatch {
    release: String,
    pub(crate) owner: String,
    pub(crate) used: String,
}

impl fmt::Display for ProfileMismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { release, owner, used } = self;
        write!(f, "release `{release}` belongs to profile `{owner}`, not `{used}`")
    }
}

impl ClusterState {
    /// A release that has no known profile yet belongs to the one that was last applied. `None` if
    /// `used` isn't that one, or if the command runs without a profile, since the user has then
    /// named the release itself.
    pub(crate) fn owning_profile(&self, used: &Profile) -> Option<String> {
        if used.discovered.is_some() {
            return None;
        }

        let recorded = self.journal.profile.clone().or_else(|| self.implied_profile(used));
        recorded.or_else(|| {
            let applied = self.secret_annotations.profile.as_ref();
            let is_applied = applied.is_none_or(|applied| *applied == record::encode(used));
            is_applied.then(|| one_line(&used.name))
        })
    }

    pub(crate) fn profile_mismatch(&self, profile: &Profile) -> Option<ProfileMismatch> {
        let owner = self.owning_profile(profile)?;
        let used = one_line(&profile.name);
        if owner == used {
            return None;
        }
        Some(ProfileMismatch { release: profile.release.to_string(), owner, used })
    }

    /// The journal may be lost, or come from an older mqctl. But if the last applied profile didn't
    /// set `release`, it had the release's name.
    fn implied_profile(&self, used: &Profile) -> Option<String> {
        let applied = record::decode(self.secret_annotations.profile.as_ref()?)?;
        let sets_release = yaml::parse_lenient(&applied).ok()?.get("release").is_some();
        (!sets_release).then(|| used.release.to_string())
    }
}
