//! Diagnoses a release: reads its Kubernetes objects, logs, brokers and volumes into a snapshot, and applies the rules
//! to it. The order is collect → snapshot → rules → findings → page.

pub(crate) mod bundle;
pub(crate) mod collect;
mod failure;
pub mod finding;
pub(crate) mod known_failures;
mod long_log;
pub(crate) mod outage;
pub mod page;
pub mod probe_failure;
pub mod probe_script;
pub mod read_nodes;
pub(crate) mod remedy;
pub mod rules;
pub mod snapshot;
pub(crate) mod unknown;
pub(crate) mod unread;
mod volume_reader;
