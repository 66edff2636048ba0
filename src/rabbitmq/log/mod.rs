//! The log of a broker: its time stamps, its boot phases, and the lines that mqctl trusts.

pub(crate) mod boot_phase;
pub(crate) mod events;
pub(crate) mod stamp;
pub mod trusted;
