//! What is wrong with a release, and why: the evidence, the rules that judge it, and their findings.
//!
//! Problems are found in three ways:
//!
//! - `health` judges whether clients are served, from the objects and one answer of each broker.
//!   `status`, `list`, backups and the check after a change use these findings.
//! - For `doctor`, `collect` also reads logs, events and `evidence` into a `snapshot`. The `rules`
//!   look for the causes in it, with the `catalog` of known messages, and `causes` groups them.
//!   `fix` turns the changes that they ask for into commands, and works out their risk.
//! - `lint` predicts problems from manifests, and `drift` compares the release with its profile.
//!
//! Before an upgrade of RabbitMQ, `compatibility` predicts what the new version will break.
//! After an outage, `strategy` decides from the `evidence` which recoveries are possible.

mod boot_failure;
pub mod catalog;
pub mod causes;
pub(crate) mod collect;
pub mod compatibility;
pub(crate) mod data_in_pods;
pub mod drift;
pub mod evidence;
pub mod finding;
mod fix;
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
