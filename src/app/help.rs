//! `mqctl help [TOPIC]` and the top-level command list.

use anyhow::Result;
use clap::{Args, Command};

use crate::app::{self, MAIN_COMMANDS, OVERVIEW};
use crate::commands::explain::{PROFILE_TOPIC, synonyms};
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::text::{command_name, mqctl};
use crate::ui::output;
use crate::ui::page::{Page, Table};

/// Keep in sync with the match in `run`.
pub(super) const TOPICS: [&str; 3] = ["flags", "exit-codes", "profile"];

/// Show help for a command or topic
///
/// The topics are `flags` (global flags), `exit-codes` and `profile` (how to set memory, plugins,
/// RabbitMQ configuration, the version and TLS).
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl help profile              show the common settings
  mqctl help credentials show     describe a command")]
pub struct HelpArgs {
    /// Command or topic (default: list all commands)
    #[arg(id = "topic", value_name = "TOPIC")]
    pub words: Vec<String>,
}

pub(crate) fn run(args: &HelpArgs) -> Result<ExitCode> {
    let page = match args.words.join(" ").as_str() {
        "flags" => Page::from(flags()),
        "exit-codes" => exit_codes().into(),
        "profile" => command_name::adapt_page(PROFILE_TOPIC).trim_end().into(),
        _ => return print_command_help(&args.words),
    };
    output::print_result(page);
    Ok(ExitCode::Success)
}

fn flags() -> String {
    const TEMPLATE: &str = "\
These flags work with every command. You can also set them in the environment:
MQCTL_NAMESPACE for --namespace, MQCTL_DRY_RUN for --dry-run, and so on.

{all-args}";

    let program = app::command();
    let flags = program
        .get_arguments()
        .filter(|flag| flag.is_global_set())
        .map(|flag| flag.clone().hide_env(true));
    let help = Command::new("flags")
        .args(flags)
        .disable_help_flag(true)
        .max_term_width(80)
        .help_template(TEMPLATE)
        .render_long_help()
        .to_string();

    help.trim_end().lines().filter(|line| !line.trim().is_empty()).collect::<Vec<_>>().join("\n")
}

fn exit_codes() -> Table {
    Table::new(
        ExitCode::ALL
            .map(|exit_code| [format!("{:>3}", exit_code.code()), exit_code.meaning().to_owned()]),
    )
}

fn print_command_help(words: &[String]) -> Result<ExitCode> {
    // clap returns help as an error that's meant for stdout.
    let arguments = ["mqctl"].into_iter().chain(words.iter().map(String::as_str)).chain(["--help"]);
    if let Err(page) = command().try_get_matches_from(arguments)
        && !page.use_stderr()
    {
        return Ok(output::print_help(&page));
    }

    let topic = words.join(" ");
    let mut failure = Failure::new(ErrorKind::Usage, format!("unknown command or topic `{topic}`"));
    for hint in synonyms::hints(&topic) {
        failure = failure.hint(hint);
    }
    if failure.hints.is_empty() {
        failure = failure
            .hint(mqctl!["help"].offline().comment("lists all commands and topics"))
            .hint(mqctl!["explain"].offline().args(words).comment("searches for it"));
    }
    Err(failure.into())
}

/// Returns the CLI definition for help output, with commands grouped and global flags collapsed to
/// one line. Completions and man pages need the full [`app::command`].
pub(super) fn command() -> Command {
    // A flag set through the environment counts as an argument, which would keep a bare `mqctl`
    // from printing its help.
    let parser = app::parser().mut_args(|flag| flag.hide(true).env(None));
    app::complete(parser).override_help(overview()).mut_subcommands(with_global_flags_line)
}

fn overview() -> String {
    let row = |label: &str, text: &str| format!("  {label:<13} {text}\n");
    let main = MAIN_COMMANDS.map(|(name, summary)| row(name, summary)).concat();
    let others = OVERVIEW.map(|(group, names)| row(group, &names.join(", "))).concat();

    let program = command_name::typed();
    format!(
        "\
Usage: {program} COMMAND [NAME] [FLAGS]
Run RabbitMQ on Kubernetes. Each cluster is described by profiles/NAME.yaml.

{main}
More commands:
{others}
Flags: -n NAMESPACE, --context NAME, -o json, --dry-run, --yes, --version
Help:  {program} help COMMAND | flags | exit-codes | profile (memory, TLS, ...)
"
    )
}

fn with_global_flags_line(command: Command) -> Command {
    let all_flags = mqctl!["help", "flags"].offline();
    let mut end = format!("Global flags: -n, --context, -o, --dry-run, --yes (see `{all_flags}`)");
    if let Some(examples) = command.get_after_help() {
        end.push_str(&format!("\n\n{examples}"));
    }
    command.after_help(end).mut_subcommands(with_global_flags_line)
}
