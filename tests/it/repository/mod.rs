//! Checks of the source code itself.

pub mod conventions;
mod embedded;
pub mod error_coverage;
mod layers;
mod long_results;
