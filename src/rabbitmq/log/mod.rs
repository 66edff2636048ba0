//! Broker logs: timestamps, boot phases, and which lines mqctl trusts.

pub(crate) mod boot_phase;
pub(crate) mod digest;
pub(crate) mod events;
pub(crate) mod mask;
pub(crate) mod stamp;
pub mod trusted;
