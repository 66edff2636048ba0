//! The commands below `mqctl credentials`.

pub(crate) mod adopt;
mod certificate;
mod dependents;
pub(crate) mod rotate;
pub(crate) mod show;
pub(crate) mod verify;
