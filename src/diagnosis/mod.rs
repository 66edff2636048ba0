//! What is wrong with a release, and why: the evidence, the rules that judge it, and their findings.

mod boot_failure;
pub mod catalog;
pub mod causes;
pub(crate) mod collect;
pub mod drift;
pub mod evidence;
pub mod finding;
pub mod health;
pub mod lint;
pub mod probe_failure;
mod remedy;
pub mod rules;
pub mod snapshot;
pub mod strategy;
pub(crate) mod unknown;
mod user_logins;
pub mod verdict;
mod without_profile;
