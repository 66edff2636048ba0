//! Copies the brokers' volumes to a repository, and accounts for the messages in them.

pub(crate) mod archive;
pub(crate) mod attachments;
mod balance;
pub(crate) mod counts;
pub mod create;
pub(crate) mod delays;
mod expiring;
pub mod manifest;
mod mount;
pub(crate) mod move_volumes;
pub(crate) mod offer;
mod older_formats;
pub(crate) mod profile_outline;
pub(crate) mod repository;
mod restartable;
pub(crate) mod retention;
pub(crate) mod schedule;
pub(crate) mod scheduled_run;
pub mod verify;
pub(crate) mod volumes;
