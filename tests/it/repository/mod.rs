//! Checks of the source code itself.

pub mod conventions;
mod layers;
mod patterns;
mod shards;
