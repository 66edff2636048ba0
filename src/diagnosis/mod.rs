//! Works out what's wrong with a release and why: the evidence, the rules that evaluate it, and
//! their findings.
//!
//! Problems are found in three ways:
//!
//! - `health` decides whether clients are being served, based on the objects and one response per
//!   broker. `status`, `list`, backups and the check after a change use these findings.
//! - For `doctor`, `collect` also reads logs, events and `evidence` into a `snapshot`. The `rules`
//!   search it for causes using the `catalog` of known messages, and `causes` groups them. `fix`
//!   turns the suggested changes into commands and works out their risk.
//! - `lint` predicts problems from manifests, and `drift` compares the release with its profile.
//!
//! Whatever the rules find, `doctor` also shows each broker's `symptoms` and the `last_change`.
//!
//! Before a RabbitMQ upgrade, `compatibility` predicts what the new version will break. After an
//! outage, `strategy` uses the `evidence` to decide which recoveries are possible.

mod boot_failure;
pub mod catalog;
pub mod causes;
pub(crate) mod collect;
pub mod compatibility;
pub(crate) mod data_in_pods;
pub(crate) mod dead_values;
pub mod drift;
pub mod evidence;
pub mod finding;
pub mod fix;
pub(crate) mod frozen_image;
pub mod health;
pub(crate) mod last_change;
pub mod lint;
pub mod probe_failure;
mod remedy;
pub mod rules;
pub mod snapshot;
pub mod strategy;
pub(crate) mod symptoms;
pub(crate) mod unknown;
mod user_logins;
pub mod verdict;
