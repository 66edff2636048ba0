//! `mqctl completions SHELL`, and the candidates that the generated script asks for.

use std::collections::BTreeSet;
use std::sync::mpsc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::{Arg, Args, Command, FromArgMatches as _};
use clap_complete::env::Shells;
use clap_complete::{ArgValueCandidates, CompleteEnv, CompletionCandidate, Shell};

use crate::context::Context;
use crate::context::globals::Globals;
use crate::error::exit_code::ExitCode;
use crate::live::discovery;
use crate::profile::OmittedName;
use crate::ui::output;
use crate::{app, profile};

/// The script sets this variable when it calls mqctl.
const VARIABLE: &str = "MQCTL_COMPLETE";
/// An unresponsive cluster must not hang the shell.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Generate a shell completion script
///
/// Save the script where your shell looks for completions (for zsh, a directory in $fpath). It
/// completes commands, flags, profiles, releases, contexts, namespaces and brokers.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl completions bash > ~/.local/share/bash-completion/completions/mqctl
  mqctl completions zsh > ~/.zfunc/_mqctl
  mqctl completions fish > ~/.config/fish/completions/mqctl.fish")]
pub struct CompletionsArgs {
    /// Shell to generate the script for
    pub shell: Shell,
}

pub(crate) fn run(args: &CompletionsArgs) -> Result<ExitCode> {
    let name = app::parser().get_name().to_owned();
    let shells = Shells::builtins();
    let shell = shells.completer(&args.shell.to_string()).context("unknown shell")?;

    let mut script = Vec::new();
    shell.write_registration(VARIABLE, &name, &name, &name, &mut script)?;
    output::print_verbatim(String::from_utf8_lossy(&script).trim());
    Ok(ExitCode::Success)
}

/// Prints the candidates and exits if mqctl was called by the completion script.
pub(super) fn handle_completion_request() {
    CompleteEnv::with_factory(|| with_candidates(app::command())).var(VARIABLE).complete();
}

fn with_candidates(command: Command) -> Command {
    let add = |argument: Arg| {
        let source: Source = match (argument.get_id().as_str(), argument.get_long()) {
            ("profile_name", None) => profiles,
            ("name", None) => profiles_and_releases,
            ("topic", None) => topics,
            (_, Some("namespace")) => namespaces,
            (_, Some("context")) => {
                |context, _, offer| context.contexts().into_iter().for_each(offer)
            }
            (_, Some("broker")) => brokers,
            _ => return argument,
        };
        argument.add(ArgValueCandidates::new(move || candidates(source)))
    };
    command.mut_args(add).mut_subcommands(with_candidates)
}

/// Takes the NAME typed so far, and offers each candidate as soon as it's known.
type Source = fn(&Context, Option<&str>, &dyn Fn(String));

fn profiles(context: &Context, _: Option<&str>, offer: &dyn Fn(String)) {
    for entry in profile::list(&context.search_path()) {
        offer(entry.name);
    }
}

fn profiles_and_releases(context: &Context, name: Option<&str>, offer: &dyn Fn(String)) {
    profiles(context, name, offer);
    for workload in discovery::list(context).into_iter().flat_map(|workloads| workloads.all) {
        offer(workload.release);
    }
}

/// Offers only namespaces that run RabbitMQ.
fn namespaces(context: &Context, _: Option<&str>, offer: &dyn Fn(String)) {
    for workload in discovery::list_in(context, None).into_iter().flat_map(|found| found.all) {
        offer(workload.namespace);
    }
}

fn topics(_: &Context, _: Option<&str>, offer: &dyn Fn(String)) {
    let program = app::parser();
    let commands = program.get_subcommands().filter(|command| !command.is_hide_set());
    commands.map(Command::get_name).chain(app::help::TOPICS).map(str::to_owned).for_each(offer);
}

fn brokers(context: &Context, name: Option<&str>, offer: &dyn Fn(String)) {
    discovery::load(context, name)
        .into_iter()
        .flat_map(|release| release.names.pods)
        .for_each(offer);
}

fn candidates(source: Source) -> Vec<CompletionCandidate> {
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        if let Some((context, name)) = typed_so_far() {
            source(&context, name.as_deref(), &|candidate| drop(sender.send(candidate)));
        }
    });

    let found: BTreeSet<String> =
        std::iter::from_fn(|| receiver.recv_timeout(TIMEOUT).ok()).collect();

    // The shell inserts candidates unquoted, and file names are untrusted.
    let is_plain = |word: &String| shell_words::quote(word) == **word;
    found.into_iter().filter(is_plain).map(CompletionCandidate::new).collect()
}

/// Parses the partial command line, which the script passes after `--`.
fn typed_so_far() -> Option<(Context, Option<String>)> {
    let matches =
        app::parser().ignore_errors(true).try_get_matches_from(std::env::args_os().skip(2)).ok()?;
    let globals = Globals::from_arg_matches(&matches).ok()?;
    let globals = Globals {
        command: "status".to_owned(),
        omitted_name: OmittedName::MeansOnlyProfileOrRelease,
        quiet: true,
        no_input: true,
        ..globals
    };

    let name =
        matches.subcommand().and_then(|(_, own)| own.try_get_one::<String>("name").ok()?.cloned());
    Some((Context::new(&globals, None).ok()?, name))
}
