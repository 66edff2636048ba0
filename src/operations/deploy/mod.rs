//! Brings a release to the state of its profile, for `install`, `upgrade`, `plan` and `scale`.
//! `prepare` does the reading, and `planner` turns what it has read into steps.

pub(crate) mod change_preview;
pub(crate) mod network_policies;
mod notes;
pub(crate) mod object_changes;
pub(crate) mod overview;
pub mod phases;
pub mod planner;
pub(crate) mod preconditions;
pub(crate) mod prepare;
pub(crate) mod prerequisites;
pub(crate) mod references;
pub mod release_change;
pub(crate) mod rollout;
pub(crate) mod scaling;
pub(crate) mod steps;
mod summary;
pub(crate) mod to_version;
pub(crate) mod upgrade_path;
mod version_check;
