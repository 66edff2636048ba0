//! The logic behind the commands. An operation turns the live release and the user's request into a
//! plan, or part of one. A module may only import from the ones listed after it, which is enforced
//! by a test.
//!
//! - `stored_shapes`: a test that ties each stored format to its number
//! - `migration`: moves messages to a second release
//! - `chart_switch`: moves a release to the built-in chart in place
//! - `restore`: replaces a release with a backup
//! - `reinstall`: rebuilds a release, and holds the code shared with `restore`
//! - `recovery`: brings brokers and queues back after an outage
//! - `deploy`: installs and upgrades
//! - `lifecycle`: stops, starts, restarts and deletes
//! - `backup`: creates and verifies backups, and moves volumes
//! - `profile_file`: writes the profile
//! - `credentials`: stores, adopts and rotates secrets
//! - `recreation`: recreates queues with their messages
//! - `definitions`: saves, imports and prunes definitions
//! - `expose`: manages the Service for external clients
//! - `rollback`: reverses an unfinished rollout
//! - `pending_release`: clears interrupted Helm operations
//! - `brokers`: the only way to stop, start or replace a broker, with safety checks built in
//! - `raw_objects`: reads and edits copies of a chart's objects

pub mod backup;
pub mod brokers;
pub(crate) mod chart_switch;
pub mod credentials;
pub mod definitions;
pub mod deploy;
pub mod expose;
pub mod lifecycle;
pub mod migration;
pub(crate) mod pending_release;
pub mod profile_file;
pub(crate) mod raw_objects;
pub mod recovery;
pub(crate) mod recreation;
pub mod reinstall;
pub mod restore;
pub(crate) mod rollback;

#[cfg(test)]
mod stored_shapes;
