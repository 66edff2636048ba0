//! Reads the command line.

use std::env::args_os;

use clap::FromArgMatches as _;
use clap::error::ErrorKind;

use super::{Cli, help, parser};
use crate::commands::explain::synonyms;
use crate::text::command_name;

/// Reads the command line.
///
/// # Errors
/// A mistake on the command line, or a page of help to be printed.
pub fn parse() -> Result<Cli, clap::Error> {
    let mut command = parser();
    let names = command.get_subcommands().map(|command| command.get_name().to_owned());
    command_name::set_commands(names.collect());

    let matches = command.try_get_matches_from_mut(args_os()).map_err(reword)?;
    let mut cli = Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut command))?;

    let commands = std::iter::successors(matches.subcommand(), |(_, inner)| inner.subcommand());
    cli.globals.command = commands.map(|(name, _)| name).collect::<Vec<_>>().join(" ");
    Ok(cli)
}

/// Replaces clap's help pages and suggestions. The pages are built only here, so that other runs do
/// not start slower.
fn reword(error: clap::Error) -> clap::Error {
    let replacement = match error.kind() {
        ErrorKind::DisplayHelp
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
        | ErrorKind::MissingSubcommand => help::command().try_get_matches_from(args_os()).err(),
        ErrorKind::InvalidSubcommand => synonyms::suggest(&error),
        _ => None,
    };
    replacement.unwrap_or(error)
}
