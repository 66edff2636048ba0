//! Recreates queues under their own names, with their messages and bindings: on another broker for a
//! scale-down, or with another type or arguments for `definitions sync`.
//!
//! The brokers keep the record of this work themselves, next to the queues. So they can put the
//! queues back in service if mqctl disappears, and a restored backup still shows what's left to do.

pub(crate) mod from_file;
pub(crate) mod obstacles;
pub(crate) mod step;
mod task;
pub(crate) mod unfinished;
