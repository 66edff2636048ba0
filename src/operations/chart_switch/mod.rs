//! Switches a release to the built-in chart in place: `checks` tries the new pods while the old ones
//! still run, `planner` replaces them, and `way_back` undoes that.
//!
//! The files on the volumes keep their paths and their owner, so either chart can start from them
//! at any time.

use crate::live::Live;
use crate::live::rendered::RenderedRelease;
use crate::profile::Release;

pub(crate) mod checks;
pub(crate) mod dependents;
pub(crate) mod helm_history;
mod kept_objects;
pub(crate) mod planner;
pub(crate) mod preconditions;
mod probe;
pub(crate) mod way_back;

/// A release with its old and new chart. Both have the same [`Target`](crate::kube::target::Target).
pub(crate) struct Switch<'a> {
    /// As observed with the old profile.
    pub(crate) live: &'a Live,
    pub(crate) new: &'a Release,
    /// The old chart's last revision. It can contain secrets.
    pub(crate) deployed: &'a RenderedRelease,
    pub(crate) next: &'a RenderedRelease,
}
