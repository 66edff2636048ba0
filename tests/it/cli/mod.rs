//! Help, prompts and other parts of the command line that all commands share.

mod completions;
mod conflicts;
mod escape_sequences;
mod explain;
mod explain_pasted;
pub mod foreign_text;
mod formats;
pub mod help;
pub mod prompts;
mod screen;
mod suggestions;
mod version;
