//! Checks of the source code itself.

mod conventions;
mod embedded;
pub mod error_coverage;
mod layers;
