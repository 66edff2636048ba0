//! Flags shared by several commands. This is the only sibling module that a command may import.

pub(crate) mod sampling;
pub mod upgrade;
pub(crate) mod watch;
