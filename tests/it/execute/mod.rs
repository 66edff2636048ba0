//! The execution of any plan: the Lease, the target cluster, and killed runs.

pub mod child_processes;
pub mod killed;
mod lock;
mod same_cluster;
