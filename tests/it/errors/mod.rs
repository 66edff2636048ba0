//! Errors that several commands share: message, exit code, and no change.

pub mod cluster_failures;
mod invalid_environment;
pub mod invalid_input;
mod refusals;
mod special_files;
mod unreadable_objects;
