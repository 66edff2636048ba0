//! Checks of the source code itself.

pub mod conventions;
mod embedded;
mod layers;
