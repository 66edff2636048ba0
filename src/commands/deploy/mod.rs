//! `install`, `upgrade`, `plan` and `scale`. All four bring a release to the state of its profile.

mod change_preview;
pub(crate) mod install;
mod network_policies;
mod notes;
pub(crate) mod object_changes;
mod overview;
pub(crate) mod plan;
pub mod planner;
pub(crate) mod preconditions;
pub(crate) mod prerequisites;
mod references;
pub mod release_change;
pub(crate) mod rollout;
pub(crate) mod scale;
mod scaling;
pub(crate) mod steps;
mod summary;
pub mod upgrade;
mod upgrade_path;
mod version_check;
