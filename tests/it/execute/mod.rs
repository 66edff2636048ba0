//! Plan execution: the Lease, the target cluster and killed runs.

mod call_script;
pub mod child_processes;
pub mod comparison;
mod comparison_after_shutdown;
pub mod history;
mod killed;
mod lock;
mod other_profile;
mod outdated;
mod planned_calls;
mod pod_tools;
mod protection;
mod remote;
pub mod roll_call;
mod same_cluster;
mod timeouts;
mod unfinished;
mod waits;
