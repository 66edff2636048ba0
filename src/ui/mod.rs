//! Writes to standard output and standard error, and shows prompts and progress bars. Does not
//! depend on profiles, charts or plans.

pub mod document;
mod layout;
pub(crate) mod output;
pub mod page;
pub(crate) mod progress;
pub(crate) mod prompt;
pub(crate) mod screen;
pub(crate) mod spinner;
