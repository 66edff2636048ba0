//! Works out what's wrong with a release, or will be, and why. A module may only import from the
//! ones listed after it, which is enforced by a test.
//!
//! - `doctor`: why is it failing, and what fixes it?
//! - `outage`: which broker has the newest data, and which recoveries are possible?
//! - `forecast`: what will go wrong at the next restart or upgrade?
//! - `health`: are clients being served?
//! - `symptoms`: what would kubectl show about a failing pod?
//! - `catalog`: what does this message mean?
//! - `lookup`: does this name exist, and if not, which ones do?
//! - `to_quorum`: how do classic queues become quorum queues?
//! - `way_to_profile`: how can an installation without a profile get one?
//! - `finding`: a problem, its fix and the fix's risk, as plain data

pub mod catalog;
pub mod doctor;
pub mod finding;
pub mod forecast;
pub mod health;
mod lookup;
pub mod outage;
pub mod symptoms;
pub(crate) mod to_quorum;
pub(crate) mod way_to_profile;
