//! What commands do. An operation turns the live release and the user's wish into a plan, or into
//! steps of one. Each module imports only from those that follow it in this list, and a test checks
//! that.
//!
//! - `migration`
//! - `restore`
//! - `reinstall`
//! - `recovery`
//! - `deploy`
//! - `lifecycle`
//! - `backup`
//! - `profile_file`
//! - `credentials`
//! - `definitions`
//! - `expose`
//! - `helm_release`
//! - `brokers`

pub mod backup;
pub mod brokers;
pub mod credentials;
pub mod definitions;
pub mod deploy;
pub mod expose;
pub mod helm_release;
pub mod lifecycle;
pub mod migration;
pub mod profile_file;
pub mod recovery;
pub mod reinstall;
pub mod restore;
