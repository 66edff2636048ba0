//! Restores a backup, and keeps the volumes that it replaces.

pub(crate) mod abandon;
pub(crate) mod checks;
pub(crate) mod dependencies;
mod newcomers;
pub(crate) mod old_release;
pub(crate) mod planner;
mod rehearsal;
mod start_gate;
mod trial_pod;
