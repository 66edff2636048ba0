//! `mqctl help [TOPIC]`

use anyhow::Result;

use crate::cli::help::{self, Help, PROFILE_TOPIC};
use crate::cli::{self, synonyms};
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::terminal::shell;
use crate::terminal::{command_name, output};

pub(crate) fn run(args: &Help) -> Result<ExitCode> {
    let page = match args.words.join(" ").as_str() {
        "flags" => flags(),
        "exit-codes" => exit_codes(),
        "profile" => PROFILE_TOPIC.to_owned(),
        _ => return print_command_help(&args.words),
    };
    output::print_result(command_name::localize(&page).trim_end());
    Ok(ExitCode::Success)
}

fn flags() -> String {
    let program = cli::command();
    let flags = program.get_arguments().filter(|flag| flag.is_global_set()).map(|flag| flag.clone().hide_env(true));
    let template = "All commands accept these flags. Each flag has an environment variable:\n\
                    MQCTL_NAMESPACE for --namespace, MQCTL_DRY_RUN for --dry-run, and so on.\n\n{all-args}";
    let page = clap::Command::new("flags").args(flags).disable_help_flag(true).max_term_width(80);
    let page = page.help_template(template).render_long_help().to_string();
    page.lines().filter(|line| !line.trim().is_empty()).collect::<Vec<_>>().join("\n")
}

fn exit_codes() -> String {
    ExitCode::ALL.map(|exit_code| format!("{:>3}   {}", exit_code.code(), exit_code.meaning())).join("\n")
}

fn print_command_help(words: &[String]) -> Result<ExitCode> {
    let arguments = ["mqctl"].into_iter().chain(words.iter().map(String::as_str)).chain(["--help"]);
    if let Err(page) = help::command().try_get_matches_from(arguments)
        && !page.use_stderr()
    {
        return Ok(output::print_usage_error(&page));
    }
    let topic = words.join(" ");
    let search = format!("mqctl explain {}   # searches for it", shell::join(words));
    let mut hints = synonyms::hints(&topic);
    if hints.is_empty() {
        hints = vec!["mqctl help   # lists all commands and topics", &search];
    }
    let failure = Failure::new(ExitCode::Usage, format!("no command or topic `{topic}`"));
    Err(hints.into_iter().fold(failure, Failure::hint).into())
}
