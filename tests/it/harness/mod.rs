//! Runs mqctl against fake versions of helm and kubectl, and records what it does.

pub mod abbreviations;
pub mod followed_hints;
pub mod objects;
mod output_schema;
pub mod repository_files;
pub mod transcript;
pub mod world;
