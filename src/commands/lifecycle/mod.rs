//! `stop`, `start`, `restart`, `delete` and `unlock`.

pub mod delete;
pub(crate) mod restart;
pub(crate) mod start;
pub(crate) mod stop;
pub(crate) mod unlock;
