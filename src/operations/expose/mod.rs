//! Manages the Service for clients outside the cluster.

pub(crate) mod external_address;
pub(crate) mod held_address;
pub(crate) mod networks;
pub(crate) mod open_users;
pub mod planner;
pub(crate) mod ports;
