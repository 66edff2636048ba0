//! Adapts the help for running as a kubectl plugin.

use clap::Command;

use crate::text::command_name::{PLUGIN, PLUGIN_TYPED, adapt_page};

/// Makes the usage lines say `kubectl mq`.
pub(super) fn renamed(command: Command) -> Command {
    command.name(PLUGIN).bin_name(PLUGIN_TYPED)
}

/// Makes the descriptions and examples say `kubectl mq`.
pub(super) fn reworded(mut command: Command) -> Command {
    if let Some(about) = command.get_about().map(ToString::to_string) {
        command = command.about(adapt_page(&about));
    }
    if let Some(long_about) = command.get_long_about().map(ToString::to_string) {
        command = command.long_about(adapt_page(&long_about));
    }
    if let Some(examples) = command.get_after_help().map(ToString::to_string) {
        command = command.after_help(adapt_page(&examples));
    }
    command.mut_subcommands(reworded)
}
