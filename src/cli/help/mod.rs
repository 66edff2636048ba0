//! `mqctl help`, and the layout of all help pages.

use clap::{Arg, Args, Command};

use crate::terminal::command_name;

/// The page of `mqctl help profile`.
pub(crate) const PROFILE_TOPIC: &str = include_str!("profile.txt");

/// Show the help for a command or a topic
///
/// The topics are `flags` (the flags of all commands), `exit-codes` and `profile` (where to set memory, plugins,
/// configuration, version and TLS).
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl help profile              show the common settings\n  mqctl help credentials show     describe a command"
)]
pub struct Help {
    /// Command or topic (default: list all commands)
    #[arg(value_name = "TOPIC")]
    pub words: Vec<String>,
}

/// Returns the command line as help pages show it: commands in groups, and the global flags on one line. Completions and
/// manual pages need the complete `super::command`.
pub(crate) fn command() -> Command {
    let overview = include_str!("overview.txt").replace("mqctl", command_name::typed());
    // A flag from the environment counts as an argument, so that `mqctl` alone would not print its help.
    let hide = |flag: Arg| flag.hide(true).env(None);
    super::complete(super::parser().mut_args(hide)).override_help(overview).mut_subcommands(with_global_flags_line)
}

fn with_global_flags_line(command: Command) -> Command {
    let line = command_name::localize("Global flags: -n, --context, -o, --dry-run, --yes; all: mqctl help flags");
    let end = match command.get_after_help() {
        Some(examples) => format!("{line}\n\n{examples}"),
        None => line.into_owned(),
    };
    command.after_help(end).mut_subcommands(with_global_flags_line)
}
