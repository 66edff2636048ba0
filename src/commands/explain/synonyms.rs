//! Commands that users know from other tools. clap suggests by spelling, and would answer
//! `uninstall` with `install`.

use clap::error::{ContextKind, ErrorKind};

use crate::text::{Command, Text, command_name};

/// The words that lead to a command. A word may lead to two commands.
struct Synonyms {
    words: &'static str,
    /// The arguments of mqctl.
    command: &'static str,
    effect: &'static str,
}

impl Synonyms {
    /// A run that suggests a command has selected no cluster.
    fn command(&self) -> Command {
        Command::mqctl(self.command.split(' ')).offline()
    }
}

const SYNONYMS: &[Synonyms] = &[
    Synonyms { words: "new create setup", command: "init NAME", effect: "creates a profile" },
    Synonyms {
        words: "apply create deploy up",
        command: "install NAME",
        effect: "installs the cluster of a profile",
    },
    Synonyms {
        words: "config configure edit set resize memory resources plugins tls",
        command: "help profile",
        effect: "shows what to write in the profile",
    },
    Synonyms {
        words: "apply update set resize rollback",
        command: "upgrade NAME",
        effect: "applies a changed profile",
    },
    Synonyms {
        words: "user users vhost vhosts",
        command: "help profile",
        effect: "shows how `users` gives an application its login",
    },
    Synonyms { words: "diff preview", command: "plan NAME", effect: "shows what would change" },
    Synonyms {
        words: "uninstall remove rm destroy down purge",
        command: "delete NAME",
        effect: "keeps the data, unless you add --purge",
    },
    Synonyms { words: "get ls ps releases", command: "list", effect: "lists all releases" },
    Synonyms {
        words: "get describe show info health watch",
        command: "status NAME",
        effect: "shows one release",
    },
    Synonyms {
        words: "ui open manage dashboard",
        command: "connect NAME --ui",
        effect: "opens the management UI",
    },
    Synonyms {
        words: "url port-forward proxy",
        command: "connect NAME",
        effect: "prints a URL for clients",
    },
    Synonyms {
        words: "exec run cli rabbitmqctl diagnostics",
        command: "ctl NAME -- status",
        effect: "runs rabbitmqctl in a broker",
    },
    Synonyms {
        words: "shell exec run",
        command: "connect NAME -- sh",
        effect: "starts a local shell with AMQP_URL",
    },
    Synonyms {
        words: "bench benchmark perftest throughput",
        command: "connect NAME -- COMMAND",
        effect: "runs a load test; see docs/throughput.md",
    },
    Synonyms {
        words: "password secret secrets login",
        command: "credentials show NAME --reveal",
        effect: "prints the password",
    },
    Synonyms {
        words: "password passwd rotate",
        command: "credentials rotate NAME",
        effect: "changes the password",
    },
    Synonyms {
        words: "backup snapshot",
        command: "backup create NAME",
        effect: "saves the brokers with their messages",
    },
    Synonyms { words: "restore", command: "backup restore NAME", effect: "restores a backup" },
    Synonyms {
        words: "dump",
        command: "definitions export NAME",
        effect: "saves users, queues and policies",
    },
    Synonyms {
        words: "import",
        command: "definitions import NAME --file PATH",
        effect: "restores users, queues and policies",
    },
    Synonyms {
        words: "import adopt",
        command: "init NAME --from-release RELEASE",
        effect: "imports a Helm release",
    },
    Synonyms {
        words: "reboot rollout",
        command: "restart NAME",
        effect: "restarts one broker at a time",
    },
    Synonyms {
        words: "grow shrink replicas",
        command: "scale NAME 5",
        effect: "changes the number of brokers",
    },
    Synonyms {
        words: "debug diagnose fix repair troubleshoot",
        command: "doctor NAME",
        effect: "finds the cause of a problem",
    },
    Synonyms {
        words: "reinstall reset recreate",
        command: "rebuild NAME",
        effect: "new volumes, the same definitions, no messages",
    },
    Synonyms {
        words: "lint validate",
        command: "check --offline NAME",
        effect: "finds mistakes in a profile",
    },
    Synonyms {
        words: "render template",
        command: "inspect NAME",
        effect: "shows the settings and objects of a profile",
    },
    Synonyms {
        words: "render template gitops",
        command: "export NAME manifests",
        effect: "prints the objects; also for Flux and Argo CD",
    },
];

/// Returns the commands that the user may mean by this word.
pub(super) fn commands(word: &str) -> impl Iterator<Item = Command> {
    matching(word).map(Synonyms::command)
}

/// Returns each command that the user may mean by this word, with a comment on its effect.
pub(crate) fn hints(word: &str) -> Vec<Text> {
    matching(word).map(|synonyms| synonyms.command().comment(synonyms.effect)).collect()
}

/// Returns a better error for an unknown command if it is a synonym.
pub(crate) fn suggest(error: &clap::Error) -> Option<clap::Error> {
    let word = error.get(ContextKind::InvalidSubcommand)?.to_string();
    let hints = hints(&word);
    // `mqctl credentials get` does not mean `mqctl list`.
    let follows_a_command = std::env::args_os()
        .take_while(|argument| *argument != *word)
        .any(|argument| command_name::commands().iter().any(|name| argument == name.as_str()));
    if hints.is_empty() || follows_a_command {
        return None;
    }

    let mut message = format!("unknown command `{word}`\n");
    for hint in hints {
        message += &format!("hint: {hint}\n");
    }
    Some(clap::Error::raw(ErrorKind::InvalidSubcommand, message))
}

fn matching(word: &str) -> impl Iterator<Item = &'static Synonyms> {
    SYNONYMS.iter().filter(move |synonyms| synonyms.words.split(' ').any(|other| other == word))
}
