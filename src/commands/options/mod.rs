//! Flags that several commands share. This is the only folder that a command may import from its
//! neighbors.

pub(crate) mod operator;
pub(crate) mod sampling;
pub mod upgrade;
pub(crate) mod watch;
