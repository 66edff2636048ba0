//! The two names of the program: `mqctl`, and `kubectl mq` if kubectl starts it as a plugin. Commands that mqctl prints
//! for the user use the same name.

use std::borrow::Cow;
use std::ffi::OsStr;
use std::path::Path;
use std::sync::OnceLock;

use super::shell;
use serde_json::Value;

/// The executable that kubectl looks for on PATH to run `kubectl mq`. The names of the manual pages begin with it, too.
pub(crate) const PLUGIN: &str = "kubectl-mq";

/// The plugin command as the user types it.
pub(crate) const PLUGIN_TYPED: &str = "kubectl mq";

/// Whether kubectl started the program as a plugin. It is set once, before the first output.
static IS_PLUGIN: OnceLock<bool> = OnceLock::new();

/// Remembers the name by which the program was started.
pub(crate) fn set_invoked_name(program: &OsStr) {
    IS_PLUGIN.get_or_init(|| Path::new(program).file_name() == Some(OsStr::new(PLUGIN)));
}

/// Returns whether kubectl started the program as a plugin.
pub(crate) fn is_plugin() -> bool {
    IS_PLUGIN.get().copied().unwrap_or(false)
}

/// Returns the command line of this run without a flag. `None` if the user has not typed that flag.
pub(crate) fn typed_without(flag: &str) -> Option<String> {
    let mut args: Vec<String> = std::env::args_os().skip(1).map(|arg| arg.to_string_lossy().into_owned()).collect();
    args.remove(args.iter().position(|arg| arg == flag)?);
    Some(format!("{} {}", typed(), shell::join(args)))
}

/// Returns the name of the program as the user types it.
pub(crate) fn typed() -> &'static str {
    if is_plugin() { PLUGIN_TYPED } else { "mqctl" }
}

/// The flags that select the cluster and the namespace of this run. The commands that mqctl prints need them, too.
static TARGET_FLAGS: OnceLock<String> = OnceLock::new();

/// Remembers the flags of a run that reads a profile. `init` does not need this, because it writes the values into the
/// profile.
pub(crate) fn set_target_flags(flags: [(&str, Option<&str>); 3]) {
    let flags = flags.into_iter().filter_map(|(flag, value)| Some((flag, value?)));
    let words: Vec<String> = flags.map(|(flag, value)| format!(" --{flag} {}", shell::quote(value))).collect();
    TARGET_FLAGS.get_or_init(|| words.concat());
}

/// Adapts the mqctl commands in a text, so that the user can paste them: with the name that the user typed, and with
/// the flags for the same cluster.
pub(crate) fn localize(text: &str) -> Cow<'_, str> {
    let flags = TARGET_FLAGS.get().map(String::as_str).unwrap_or_default();
    if !is_plugin() && flags.is_empty() {
        return Cow::Borrowed(text);
    }
    Cow::Owned(rewrite_commands(text, typed(), flags))
}

/// Adapts the mqctl commands in every text of a JSON value, as `localize` does.
pub(crate) fn localize_json(value: &mut Value) {
    match value {
        Value::String(text) => *text = localize(text).into_owned(),
        Value::Array(items) => items.iter_mut().for_each(localize_json),
        Value::Object(fields) => fields.values_mut().for_each(localize_json),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Replaces `mqctl` with the plugin name in commands such as `mqctl install` and `mqctl-install`. Other text stays the
/// same, such as `mqctl drives helm` and `rabbitmqctl status`: only the name before a command or a flag is replaced.
pub(crate) fn to_plugin_syntax(text: &str) -> String {
    rewrite_commands(text, PLUGIN_TYPED, "")
}

/// All commands. A test compares this list with the command line.
pub(crate) const COMMANDS: [&str; 33] = [
    "bundle",
    "chart",
    "check",
    "completions",
    "connect",
    "credentials",
    "definitions",
    "delete",
    "doctor",
    "explain",
    "export",
    "expose",
    "force-boot",
    "help",
    "init",
    "inspect",
    "install",
    "list",
    "logs",
    "man",
    "migrate",
    "plan",
    "profile",
    "rebuild",
    "recover",
    "restart",
    "scale",
    "start",
    "status",
    "stop",
    "unlock",
    "upgrade",
    "version",
];

/// The commands that connect to no cluster.
const OFFLINE: [&str; 8] = ["explain", "help", "profile", "chart", "inspect", "completions", "man", "version"];

fn rewrite_commands(text: &str, program: &str, flags: &str) -> String {
    let man_page = program.replace(' ', "-");
    let mut words = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("mqctl") {
        words.push_str(before);
        let alone = !words.ends_with(|c: char| c.is_ascii_alphanumeric() || c == '-');
        let is_verb = |word: &str| COMMANDS.contains(&first_word(word)) || word.starts_with("--");
        let (name, flags) = match after.split_at_checked(1) {
            Some((" ", word)) if alone && is_verb(word) => {
                let is_help = word.lines().next().is_some_and(|line| line.contains("--help"));
                let uses_cluster = !is_help && !OFFLINE.contains(&first_word(word));
                (program, if uses_cluster { flags } else { "" })
            }
            Some(("-", word)) if alone && is_verb(word) => (man_page.as_str(), ""),
            _ => ("mqctl", ""),
        };
        words.extend([name, flags]);
        rest = after;
    }
    words + rest
}

fn first_word(text: &str) -> &str {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_only_the_program_name_in_commands() {
        for (text, plugin) in [
            ("mqctl install prodmq", "kubectl mq install prodmq"),
            (
                "see `mqctl explain`.\n  mqctl plan a     mqctl status a",
                "see `kubectl mq explain`.\n  kubectl mq plan a     kubectl mq status a",
            ),
            ("man mqctl-install, mqctl --help", "man kubectl-mq-install, kubectl mq --help"),
        ] {
            assert_eq!(to_plugin_syntax(text), plugin);
        }
        let placed = |text| rewrite_commands(text, "mqctl", " --context prod");
        assert_eq!(placed("hint: mqctl status a; mqctl explain"), "hint: mqctl --context prod status a; mqctl explain");
        for text in ["rabbitmqctl status", "prodmq-mqctl-credentials", "mqctl drives helm", "mqctl/v1", "mqctl", ""] {
            assert_eq!(to_plugin_syntax(text), text);
        }
    }
}
