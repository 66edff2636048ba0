//! Commands and flags that users know from other tools. clap only suggests similar spellings, so
//! it would offer `install` for `uninstall`.

use clap::error::{ContextKind, ErrorKind};

use crate::text::{Command, Subcommand, Text, command_name, mqctl};

/// The words that map to a command. A word may map to more than one.
struct Synonyms {
    words: &'static str,
    /// The arguments to mqctl.
    command: &'static str,
    effect: &'static str,
}

impl Synonyms {
    /// No cluster has been selected at this point, so the command gets no target flags.
    fn command(&self) -> Command {
        Command::mqctl(self.command.split(' ')).offline()
    }
}

const SYNONYMS: &[Synonyms] = &[
    Synonyms { words: "new create setup", command: "init NAME", effect: "creates a profile" },
    Synonyms {
        words: "apply create deploy up",
        command: "install NAME",
        effect: "installs a cluster from a profile",
    },
    Synonyms {
        words: "config configure edit set resize memory resources plugins tls",
        command: "help profile",
        effect: "shows common profile settings",
    },
    Synonyms {
        words: "apply update set resize rollback",
        command: "upgrade NAME",
        effect: "applies your profile changes",
    },
    Synonyms {
        words: "user users vhost vhosts",
        command: "help profile",
        effect: "shows how to add application `users`",
    },
    Synonyms { words: "diff preview", command: "plan NAME", effect: "shows what would change" },
    Synonyms {
        words: "uninstall remove rm destroy down purge",
        command: "delete NAME",
        effect: "keeps the data unless you add --purge",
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
        effect: "runs rabbitmqctl on a broker",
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
        effect: "backs up the brokers, including messages",
    },
    Synonyms { words: "restore", command: "backup restore NAME", effect: "restores a backup" },
    Synonyms {
        words: "dump",
        command: "definitions export NAME",
        effect: "saves users, queues and policies",
    },
    Synonyms {
        words: "import",
        command: "definitions import NAME FILE",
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
        words: "scale grow shrink replicas",
        command: "upgrade NAME",
        effect: "after you set `replicas` in the profile",
    },
    Synonyms { words: "history", command: "status NAME -v", effect: "shows who changed what" },
    Synonyms { words: "bundle", command: "doctor NAME --bundle", effect: "saves a support bundle" },
    Synonyms {
        words: "debug diagnose fix repair troubleshoot",
        command: "doctor NAME",
        effect: "finds the cause of a problem",
    },
    Synonyms {
        words: "reinstall reset recreate",
        command: "rebuild NAME",
        effect: "recreates volumes; keeps definitions, not messages",
    },
    Synonyms {
        words: "check lint validate",
        command: "plan --offline NAME",
        effect: "validates a profile",
    },
    Synonyms {
        words: "render template values",
        command: "export NAME values",
        effect: "prints the values that mqctl passes to Helm",
    },
    Synonyms {
        words: "render template gitops",
        command: "export NAME manifests",
        effect: "prints manifests for kubectl or GitOps",
    },
    Synonyms { words: "chart", command: "export chart DIR", effect: "writes the built-in chart" },
    Synonyms {
        words: "profile schema",
        command: "export schema",
        effect: "prints the JSON Schema for profiles",
    },
];

/// Returns the commands that the user might have meant by `word`.
pub(super) fn commands(word: &str) -> impl Iterator<Item = Command> {
    matching(word).map(Synonyms::command)
}

/// Like `commands`, but with a comment on what each one does.
pub(crate) fn hints(word: &str) -> Vec<Text> {
    matching(word).map(|synonyms| synonyms.command().comment(synonyms.effect)).collect()
}

/// Returns a better error for an unknown command if it is a synonym.
pub(crate) fn suggest(error: &clap::Error) -> Option<clap::Error> {
    let word = error.get(ContextKind::InvalidSubcommand)?.to_string();
    let is_get_values = word == "get" && std::env::args_os().any(|argument| argument == "values");
    let hints = hints(if is_get_values { "values" } else { &word });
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

/// Returns a better error for a flag or chart that comes from a Helm command line.
pub(crate) fn suggest_for_flag(error: &clap::Error) -> Option<clap::Error> {
    // Elsewhere, `-f` is more likely to mean `--force` or `--follow`.
    let command = std::env::args_os()
        .find(|argument| command_name::commands().iter().any(|name| argument == name.as_str()))?;
    let command = Subcommand::of(command.to_str()?)?;
    if !matches!(
        command,
        Subcommand::Init | Subcommand::Install | Subcommand::Upgrade | Subcommand::Plan
    ) {
        return None;
    }

    let flag = error.get(ContextKind::InvalidArg)?.to_string();
    let is_init = command == Subcommand::Init;

    // Don't repeat the argument, because a chart's URL may contain a password.
    if !flag.starts_with('-') && flag.contains('/') {
        let init = mqctl!["init", "NAME", "--chart", "CHART"].offline();
        let advice = if is_init {
            "put --chart before the chart"
        } else {
            "the chart goes under `chart:` in profiles/NAME.yaml"
        };
        let message = format!("unexpected argument after NAME\nhint: {advice}\nhint: {init}\n");
        return Some(clap::Error::raw(ErrorKind::UnknownArgument, message));
    }

    let (advice, topic) = match flag.as_str() {
        "--set-file" | "--set-json" | "--set-literal" if is_init => {
            ("put this value in a file for --values, or use --set-string", "init")
        }
        "--version" if is_init => ("use --chart-version, or --image-tag for RabbitMQ", "init"),
        "--repo" if is_init => ("run `helm repo add` first, and use --chart REPO/CHART", "init"),
        "--set" | "--set-string" | "--set-file" | "--set-json" | "--set-literal" | "--values"
        | "-f" | "--reuse-values" | "--reset-values" => {
            ("chart values go under `values:` in profiles/NAME.yaml", "profile")
        }
        "--version" => {
            ("set `chart.version` in profiles/NAME.yaml, or `version` for RabbitMQ", "profile")
        }
        "--password" | "--cookie" | "--erlang-cookie" => {
            ("export RABBITMQ_PASSWORD and RABBITMQ_COOKIE before you run `init`", "init")
        }
        "--install" | "--create-namespace" | "--wait" => (
            "leave it out: `install` creates the namespace, installs or upgrades, and waits",
            "install",
        ),
        _ => return None,
    };

    let help = Text::from(mqctl!["help", topic].offline());
    let message = format!("unknown flag `{flag}`\nhint: {advice}\nhint: {help}\n");
    Some(clap::Error::raw(ErrorKind::UnknownArgument, message))
}

fn matching(word: &str) -> impl Iterator<Item = &'static Synonyms> {
    SYNONYMS.iter().filter(move |synonyms| synonyms.words.split(' ').any(|other| other == word))
}
