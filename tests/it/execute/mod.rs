//! Plan execution: the Lease, the target cluster and killed runs.

mod call_script;
mod child_processes;
mod comparison;
mod comparison_after_shutdown;
mod history;
mod killed;
mod lock;
mod other_profile;
mod outdated;
mod planned_calls;
mod pod_tools;
mod protection;
mod remote;
mod roll_call;
mod same_cluster;
mod timeouts;
mod unfinished;
mod waits;
