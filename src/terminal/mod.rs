//! Writes to standard output and standard error, and shows prompts and progress bars. Does not depend on profiles,
//! charts or plans.

mod color;
pub(crate) mod command_name;
mod layout;
pub(crate) mod output;
pub(crate) mod printable;
pub(crate) mod progress;
pub(crate) mod prompt;
pub(crate) mod screen;
pub(crate) mod shell;
pub(crate) mod spinner;
mod words;
