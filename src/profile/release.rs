//! The release that a command works on.

use crate::chart::ResourceNames;
use crate::profile::Profile;
use crate::tools::target::Target;

/// A release as its profile describes it, with its place in a cluster and the names of its objects. It may not be
/// installed yet.
#[derive(Clone, Debug)]
pub struct Release {
    pub profile: Profile,
    pub target: Target,
    pub names: ResourceNames,
}

impl Release {
    pub fn new(profile: Profile, target: Target) -> Self {
        Self { names: profile.names(), profile, target }
    }

    /// Returns the name of the Helm release, which may differ from the name of the profile.
    pub fn name(&self) -> &str {
        &self.target.release
    }
}
