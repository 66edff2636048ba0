//! Terminal output, prompts and progress bars. Knows nothing about profiles, charts or plans.

pub(crate) mod broker_log;
pub mod document;
mod layout;
pub(crate) mod output;
pub mod page;
pub(crate) mod progress;
pub(crate) mod prompt;
pub(crate) mod screen;
pub(crate) mod spinner;
