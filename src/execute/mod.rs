//! Carries out a plan: confirmation, Lease, steps, waiting, health checks and the report.

pub(crate) mod backup;
pub(crate) mod backup_folder;
pub(crate) mod carry_out;
mod certificate;
pub(crate) mod consent;
pub(crate) mod create_secret;
pub(crate) mod definitions;
pub(crate) mod execution;
pub(crate) mod export_first;
pub(crate) mod external_address;
pub(crate) mod health;
mod hooks;
pub(crate) mod lease;
pub(crate) mod operator;
pub(crate) mod outdated;
mod queue_check;
mod queue_repair;
mod read_back;
pub(crate) mod read_volumes;
pub(crate) mod run;
pub mod transfer;
pub(crate) mod wait;
