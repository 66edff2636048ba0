//! The Leases that a plan needs before its first change. Pure.

use crate::cluster::{Baseline, ClusterState};
use crate::profile::Profile;
use crate::tools::kubectl::lease_object::Lease;
use crate::tools::target::Target;

/// A request for the Lease that lets only one mqctl process at a time change a release.
#[derive(Clone, Debug, PartialEq)]
pub struct LeaseRequest {
    /// The profile's name, for a hint.
    pub profile: String,
    /// The existing Lease to take over, as it was last read. `None` if mqctl has to create it.
    pub from: Option<Lease>,
    /// The state for which the plan was made. It must be the same after the Lease is acquired.
    pub baseline: Baseline,
    /// The Lease of a second release that must not change meanwhile.
    pub additional: Option<Box<AdditionalLease>>,
}

/// The Lease of a second release, besides the one that the plan is for.
#[derive(Clone, Debug, PartialEq)]
pub struct AdditionalLease {
    pub target: Target,
    /// The Lease's name.
    pub lease: String,
    pub claim: LeaseRequest,
}

impl LeaseRequest {
    /// Returns the request for this release. Only an expired Lease can be taken over.
    pub(crate) fn on(profile: &Profile, state: &ClusterState) -> Self {
        let from = state.lease.clone().filter(|lease| lease.is_expired);
        Self { profile: profile.name.clone(), from, baseline: state.baseline.clone(), additional: None }
    }
}
