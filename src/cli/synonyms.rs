//! Commands that users know from other tools. clap suggests by spelling, and would answer `uninstall` with `install`.

use clap::error::{ContextKind, ErrorKind};

use crate::terminal::command_name::{self, COMMANDS};

/// The words that lead to a command, and the hint for them. A word may lead to two commands.
const SYNONYMS: &[(&str, &str)] = &[
    ("new create setup", "mqctl init NAME   # creates a profile"),
    ("apply create deploy up", "mqctl install NAME   # installs the cluster of a profile"),
    (
        "config configure edit set resize memory resources plugins tls",
        "mqctl help profile   # shows what to write in the profile",
    ),
    ("apply update set resize rollback", "mqctl upgrade NAME   # applies a changed profile"),
    ("diff preview", "mqctl plan NAME   # shows what would change"),
    ("uninstall remove rm destroy down purge", "mqctl delete NAME   # keeps the data, unless you add --purge"),
    ("get ls ps releases", "mqctl list   # lists all releases"),
    ("get describe show info health watch", "mqctl status NAME   # shows one release"),
    ("ui open manage dashboard", "mqctl connect NAME --ui   # opens the management UI"),
    ("url port-forward proxy", "mqctl connect NAME   # prints a URL for clients"),
    ("shell exec run", "mqctl connect NAME --exec -- sh   # starts a local shell with AMQP_URL"),
    ("password secret secrets login", "mqctl credentials show NAME --reveal   # prints the password"),
    ("password passwd rotate", "mqctl credentials rotate NAME   # changes the password"),
    ("backup dump", "mqctl definitions export NAME   # saves users, queues and policies"),
    ("restore import", "mqctl definitions import NAME --file PATH   # restores a backup"),
    ("import adopt", "mqctl init NAME --from-release RELEASE   # imports a Helm release"),
    ("reboot rollout", "mqctl restart NAME   # restarts one broker at a time"),
    ("grow shrink replicas", "mqctl scale NAME 5   # changes the number of brokers"),
    ("debug diagnose fix repair troubleshoot", "mqctl doctor NAME   # finds the cause of a problem"),
    ("reinstall reset recreate", "mqctl rebuild NAME   # new volumes, the same definitions, no messages"),
    ("lint validate", "mqctl profile check NAME   # finds mistakes in a profile"),
    ("render template", "mqctl inspect NAME   # shows the settings and objects of a profile"),
    ("render template gitops", "mqctl export manifests NAME   # prints the objects; also for Flux and Argo CD"),
];

/// Returns the commands that the user may mean by this word.
pub(crate) fn hints(word: &str) -> Vec<&'static str> {
    let rows = SYNONYMS.iter().filter(|(words, _)| words.split(' ').any(|synonym| synonym == word));
    rows.map(|(_, hint)| *hint).collect()
}

/// Returns a better error for an unknown command if it is a synonym.
pub(super) fn suggest(error: &clap::Error) -> Option<clap::Error> {
    let word = error.get(ContextKind::InvalidSubcommand)?.to_string();
    let hints = hints(&word);
    // `mqctl credentials get` does not mean `mqctl list`.
    let mut before = std::env::args_os().take_while(|argument| *argument != *word);
    if hints.is_empty() || before.any(|argument| COMMANDS.iter().any(|command| argument == *command)) {
        return None;
    }
    let text = format!("unknown command `{word}`\nhint: {}\n", hints.join("\nhint: "));
    Some(clap::Error::raw(ErrorKind::InvalidSubcommand, command_name::localize(&text)))
}
