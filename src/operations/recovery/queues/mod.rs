//! Repairs stopped queues, and brokers that are running but not serving clients.

mod brokers;
pub(crate) mod check;
pub mod planner;
pub(crate) mod repair;
