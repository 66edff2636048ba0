//! Restores a backup, and keeps the volumes that it replaces.

pub(crate) mod abandon;
pub(crate) mod checks;
pub(crate) mod dependencies;
pub(crate) mod old_release;
pub(crate) mod planner;
mod rehearsal;
mod trial_pod;
