//! Checks of the source code itself.

mod conventions;
mod layers;
mod patterns;
mod shards;
