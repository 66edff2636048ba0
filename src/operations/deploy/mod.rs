//! Brings a release in line with its profile, for `install`, `upgrade` and `plan`.
//! `prepare` makes a `ChangeRequest`, `read` gathers the `DeployFacts` for it, and `planner` turns
//! both into steps without any I/O.

pub(crate) mod change_preview;
mod client_access;
pub(crate) mod direct_way;
pub mod facts;
mod khepri_migration;
pub(crate) mod load_balancers;
pub(crate) mod local_credentials;
pub mod next_revision;
mod notes;
pub(crate) mod object_changes;
pub(crate) mod omission;
mod onto_hold;
pub mod phases;
pub mod planner;
pub(crate) mod preconditions;
pub(crate) mod prepare;
pub(crate) mod prerequisites;
pub(crate) mod profile_changes;
mod read;
pub(crate) mod references;
pub mod release_change;
mod released_volumes;
pub mod request;
mod revisions;
pub(crate) mod rollout;
pub(crate) mod scaling;
mod settings_first;
mod shared_credentials;
pub(crate) mod steps;
mod surroundings;
mod survivors;
pub(crate) mod to_version;
pub(crate) mod upgrade_path;
mod version_check;
mod way_back;
