//! Repairs queues and brokers that run but don't serve clients.

mod brokers;
pub(crate) mod check;
pub mod planner;
pub(crate) mod repair;
