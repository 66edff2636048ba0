//! Help, prompts and other parts of the command line that all commands share.

mod completions;
mod conflicts;
mod escape_sequences;
mod explain;
mod explain_pasted;
mod foreign_text;
mod formats;
mod help;
mod prompts;
mod screen;
mod suggestions;
mod version;
