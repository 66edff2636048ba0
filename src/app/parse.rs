//! Argument parsing and usage errors.

use std::env::args_os;

use clap::error::ErrorKind;
use clap::{FromArgMatches as _, ValueEnum as _};

use super::{Cli, completions, help, parser};
use crate::commands::explain::synonyms;
use crate::error::exit_code::ExitCode;
use crate::error::{self, Failure};
use crate::text::command_name;
use crate::text::mqctl;
use crate::ui::output::{self, Format};

/// Parses the command line.
///
/// # Errors
/// The arguments are invalid, or they ask for help, which clap also returns as an error.
pub fn parse() -> Result<Cli, clap::Error> {
    completions::handle_completion_request();

    let mut command = parser();
    let names = command.get_subcommands().map(|command| command.get_name().to_owned());
    command_name::set_commands(names.collect());

    let matches = command
        .try_get_matches_from_mut(args_os())
        .or_else(|error| parse_as_list(&error).ok_or_else(|| reword(error)))?;
    let mut cli = Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut command))?;

    let commands = std::iter::successors(matches.subcommand(), |(_, inner)| inner.subcommand());
    cli.globals.command = commands.map(|(name, _)| name).collect::<Vec<_>>().join(" ");
    cli.globals.omitted_name = super::omitted_name(&cli.command);
    Ok(cli)
}

/// Reads `queues NAME` as `queues list NAME`, and likewise for `clients`.
fn parse_as_list(error: &clap::Error) -> Option<clap::ArgMatches> {
    if error.kind() != ErrorKind::InvalidSubcommand {
        return None;
    }

    let mut words: Vec<_> = args_os().collect();
    let noun = words.iter().position(|word| word == "queues" || word == "clients")?;
    words.insert(noun + 1, "list".into());

    let matches = parser().try_get_matches_from(words).ok()?;
    matches!(matches.subcommand_name(), Some("queues" | "clients")).then_some(matches)
}

/// Swaps in our own help and suggestions. The help is built only on this path, so it doesn't slow
/// down normal startup.
fn reword(error: clap::Error) -> clap::Error {
    let replacement = match error.kind() {
        ErrorKind::DisplayHelp
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
        | ErrorKind::MissingSubcommand => help::command().try_get_matches_from(args_os()).err(),
        ErrorKind::InvalidSubcommand => synonyms::suggest(&error),
        ErrorKind::UnknownArgument => synonyms::suggest_for_flag(&error),
        _ => None,
    };
    replacement.unwrap_or(error)
}

/// Prints help, or a usage error formatted like any other error.
pub(crate) fn report(error: &clap::Error) -> ExitCode {
    let words: Vec<String> = args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    let format = requested_format(&words);

    let text = error.to_string();
    let text = match text.strip_prefix("error: ") {
        Some(mistake) => mistake,
        None if error.use_stderr() && format != Format::Text => "a command is required",
        None => return output::print_help(error),
    };
    output::set_format(format);

    let mut message = Vec::new();
    let mut hints = Vec::new();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        match line.split_once(": ") {
            Some(("tip" | "hint", hint)) => hints.push(hint.into()),
            Some(("Usage", _)) => {}
            _ if line.starts_with("For more information") => {}
            _ => message.push(line),
        }
    }

    if hints.is_empty() {
        let program = super::command();
        let path = words.iter().scan(&program, |command, word| {
            Some(
                command
                    .find_subcommand(word)
                    .inspect(|inner| *command = inner)
                    .map(clap::Command::get_name),
            )
        });
        hints.push(mqctl!["help"].offline().args(path.flatten()).into());
    }
    output::print_error(
        &Failure { hints, ..Failure::new(error::ErrorKind::Usage, message.join(" ")) }.into(),
    )
}

/// Looks for `--output` by hand, because clap stops at the first error and may never reach it.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: there is no context yet")]
fn requested_format(words: &[String]) -> Format {
    let format_named = |name: &str| Format::from_str(name, false).ok();

    let by_flag = words.iter().enumerate().find_map(|(index, word)| {
        let rest = match word.strip_prefix("--") {
            Some(long) => long.strip_prefix("output")?,
            // Short flags can be combined, as in `-Ao json`.
            None => word.strip_prefix('-')?.split_once('o')?.1,
        };
        let name = if rest.is_empty() { words.get(index + 1)? } else { rest };
        format_named(name.trim_start_matches('='))
    });
    by_flag.or_else(|| format_named(&std::env::var("MQCTL_OUTPUT").ok()?)).unwrap_or(Format::Text)
}
