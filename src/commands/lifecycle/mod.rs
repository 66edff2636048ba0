//! `stop`, `start`, `restart` and `delete`.

pub mod delete;
pub(crate) mod restart;
pub(crate) mod start;
pub(crate) mod stop;
