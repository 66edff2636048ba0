//! Repairs stopped queues, and brokers that are running but not serving clients.

mod brokers;
pub(crate) mod check;
pub(crate) mod members;
pub mod planner;
mod repair;
