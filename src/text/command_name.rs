//! The program has two names: `mqctl`, and `kubectl mq` when it runs as a kubectl plugin. Suggested
//! commands use whichever one the user typed.

use std::ffi::OsStr;
use std::path::Path;
use std::sync::{Mutex, OnceLock, PoisonError};

use super::{Command, shell};

/// The executable that kubectl looks for on PATH to run `kubectl mq`. Also the prefix of the man
/// page names.
pub(crate) const PLUGIN: &str = "kubectl-mq";

/// The plugin command as the user types it.
pub(crate) const PLUGIN_TYPED: &str = "kubectl mq";

/// Whether kubectl started the program as a plugin. Set once, before any output.
static IS_PLUGIN: OnceLock<bool> = OnceLock::new();

/// The flags that select this run's cluster and namespace. Suggested commands need to repeat them.
static TARGET_FLAGS: Mutex<String> = Mutex::new(String::new());

/// The kubectl flags for the first cluster that this run selected.
static CLUSTER_FLAGS: OnceLock<Vec<String>> = OnceLock::new();

/// All subcommand names. They're injected because the CLI definition is in a higher layer.
static COMMANDS: OnceLock<Vec<String>> = OnceLock::new();

pub(crate) fn set_invoked_name(program: &OsStr) {
    IS_PLUGIN.get_or_init(|| Path::new(program).file_name() == Some(OsStr::new(PLUGIN)));
}

pub(crate) fn is_plugin() -> bool {
    IS_PLUGIN.get().copied().unwrap_or(false)
}

/// The program name as the user types it.
pub(crate) fn typed() -> &'static str {
    if is_plugin() { PLUGIN_TYPED } else { "mqctl" }
}

/// Records the flags for a run that reads a profile. `init` doesn't need them, because it writes
/// their values to the profile.
pub(crate) fn set_target_flags(flags: [(&str, Option<&str>); 3]) {
    let mut words = String::new();
    for (flag, value) in flags {
        if let Some(value) = value {
            words.push_str(&format!(" --{flag} {}", shell::quote(value)));
        }
    }
    *TARGET_FLAGS.lock().unwrap_or_else(PoisonError::into_inner) = words;
}

pub(super) fn target_flags() -> String {
    TARGET_FLAGS.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

pub(crate) fn set_cluster_flags(flags: Vec<String>) {
    CLUSTER_FLAGS.get_or_init(|| flags);
}

pub(super) fn cluster_flags() -> &'static [String] {
    CLUSTER_FLAGS.get().map(Vec::as_slice).unwrap_or_default()
}

/// This run's command line with `flag` removed, or `None` if the user didn't pass it or the line
/// may contain secrets.
pub(crate) fn typed_without(flag: &str) -> Option<Command> {
    let mut args: Vec<String> =
        std::env::args_os().skip(1).map(|arg| arg.to_string_lossy().into_owned()).collect();
    if args.iter().any(|arg| arg.starts_with("--set")) {
        return None;
    }
    args.remove(args.iter().position(|arg| arg == flag)?);

    // The arguments already include any cluster selection flags.
    Some(Command::mqctl(args).offline())
}

pub(crate) fn set_commands(names: Vec<String>) {
    COMMANDS.get_or_init(|| names);
}

pub(crate) fn commands() -> &'static [String] {
    COMMANDS.get().map(Vec::as_slice).unwrap_or_default()
}

/// Adapts static text, such as a help page, to the name the user typed. In the plugin, `mqctl
/// install` becomes `kubectl mq install`, and `mqctl-install` becomes `kubectl-mq-install`.
/// Anything else, such as `mqctl drives helm` or `rabbitmqctl status`, is left alone.
pub(crate) fn adapt_page(page: &str) -> String {
    if is_plugin() { with_plugin_name(page, commands()) } else { page.to_owned() }
}

fn with_plugin_name(page: &str, commands: &[String]) -> String {
    let is_command =
        |text: &str| text.starts_with("--") || commands.iter().any(|name| name == first_word(text));

    let mut adapted = String::new();
    let mut rest = page;
    while let Some((before, after)) = rest.split_once("mqctl") {
        adapted.push_str(before);
        let begins_word = !adapted.ends_with(is_in_word);
        adapted.push_str(match after.split_at_checked(1) {
            Some((" ", next)) if begins_word && is_command(next) => PLUGIN_TYPED,
            Some(("-", next)) if begins_word && is_command(next) => PLUGIN,
            _ => "mqctl",
        });
        rest = after;
    }
    adapted + rest
}

fn first_word(text: &str) -> &str {
    text.split(|c| !is_in_word(c)).next().unwrap_or_default()
}

fn is_in_word(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '-'
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_only_the_program_name_in_commands() {
        let commands = ["install", "status"].map(str::to_owned);

        for (page, adapted) in [
            (
                "see `mqctl status`.\n  mqctl install",
                "see `kubectl mq status`.\n  kubectl mq install",
            ),
            ("man mqctl-install, mqctl --help", "man kubectl-mq-install, kubectl mq --help"),
        ] {
            assert_eq!(with_plugin_name(page, &commands), adapted);
        }

        for page in
            ["rabbitmqctl status", "prodmq-mqctl-install", "mqctl drives helm", "mqctl/v1", "mqctl"]
        {
            assert_eq!(with_plugin_name(page, &commands), page);
        }
    }
}
