//! One invocation of the stand-in.

use std::io::{IsTerminal as _, Read as _};
use std::path::Path;

use flate2::read::GzDecoder;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::cluster::Cluster;

/// Read-only helm, kubectl and git subcommands.
const READING_VERBS: [&str; 11] = [
    "list", "status", "history", "get", "logs", "version", "ls-files", "template", "show", "pull",
    "search",
];

/// Read-only broker functions. Any other function counts as a change.
const READING_FUNCTIONS: &[&str] = &[
    "mqctl_traffic:sample",
    "mqctl_backup:describe",
    "mqctl_backup:count",
    "mqctl_watchdog:renew",
    "mqctl_status:read",
    "mqctl_service:measure",
    "mqctl_effective:read",
    "mqctl_contents:read",
    "mqctl_activity:sample",
    "mqctl_queues:list",
    "mqctl_clients:list",
    "mqctl_backlog:read",
    "mqctl_credentials:disclose",
    "mqctl_credentials:open_users",
    "mqctl_tls:log_in",
    "mqctl_users:read",
    "mqctl_messages:find",
    "mqctl_messages:peek",
    "mqctl_origins:list",
    "mqctl_definitions:export",
    "mqctl_migration:inventory",
    "mqctl_cluster:evidence",
    "mqctl_cluster:await_safe_to_stop",
    "mqctl_fence:answering",
    "mqctl_survivors:queues",
    "mqctl_recreation_check:inspect",
];

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Call {
    pub program: String,
    pub args: Vec<String>,
    /// For a broker function, this is just its input, as JSON.
    pub stdin: String,
    /// Whether this was a request to `kubectl proxy` rather than a process.
    pub is_request: bool,
}

impl Call {
    pub(crate) fn of_this_process() -> Self {
        let mut args = std::env::args();
        let program = args.next().unwrap().rsplit('/').next().unwrap().to_owned();

        // Commands from the docs run in a terminal, where stdin never reaches EOF.
        let stdin = if std::io::stdin().is_terminal() { String::new() } else { read_input() };

        let mut call = Self {
            program,
            args: args.collect(),
            stdin: stdin.trim_end_matches('\n').to_owned(),
            is_request: false,
        };
        if call.function().is_some() {
            call.stdin = unpack_input(&call.stdin);
        }
        call
    }

    /// Removes the shell that makes a program in a pod report success with a special exit code.
    pub(crate) fn take_success_code(&mut self) -> Option<u8> {
        let shell = self.args.iter().position(|arg| arg == "--")? + 1;
        let code = self.args.get(shell + 2)?.split_once("\"$@\" && exit ")?.1.parse().ok()?;
        self.args.drain(shell..shell + 4);
        Some(code)
    }

    /// Appends one line in a single write, so that concurrent calls don't interleave.
    pub(crate) fn record(&self, world: &Path) {
        let line = serde_json::to_string(self).unwrap() + "\n";
        Cluster::of(world).append_to_world("calls", &line);
    }

    pub(crate) fn uses_cluster(&self) -> bool {
        self.is_request || (self.has("--namespace") && self.verb() != "template")
    }

    pub fn line(&self) -> String {
        format!("{} {}", self.program, self.args.join(" "))
    }

    /// Whether the pattern matches `PROGRAM ARGUMENTS` or `PROGRAM ARGUMENTS < INPUT`. `*` matches
    /// anything.
    pub fn fits(&self, pattern: &str) -> bool {
        let pattern = wildmatch::WildMatch::new(pattern);
        pattern.matches(&self.line())
            || pattern.matches(&format!("{} < {}", self.line(), self.stdin))
    }

    /// The arguments after the global flags.
    pub fn words(&self) -> Vec<&str> {
        let mut words = &self.args[..];
        while let [flag, _value, rest @ ..] = words
            && ["--kubeconfig", "--context", "--namespace", "-C", "-c"].contains(&flag.as_str())
        {
            words = rest;
        }
        words.iter().map(String::as_str).collect()
    }

    /// The subcommand, such as `apply` or `list`.
    pub fn verb(&self) -> &str {
        self.words().first().copied().unwrap_or_default()
    }

    pub fn has(&self, argument: &str) -> bool {
        self.args.iter().any(|word| word == argument)
    }

    pub(crate) fn value_of(&self, flag: &str) -> Option<&str> {
        self.args.iter().skip_while(|word| *word != flag).nth(1).map(String::as_str)
    }

    /// The function that runs in a broker, such as `mqctl_status:read`.
    pub fn function(&self) -> Option<&str> {
        self.args
            .last()
            .map(String::as_str)
            .filter(|word| self.verb() == "exec" && word.starts_with("mqctl_"))
    }

    /// The input as JSON, or null.
    pub fn input(&self) -> Value {
        serde_json::from_str(&self.stdin).unwrap_or_default()
    }

    /// Whether this is the script that reads a broker's files.
    pub fn is_probe(&self) -> bool {
        self.stdin.starts_with("pod=")
    }

    /// Whether the call belongs to the comparison of the data or the applications before and after a change.
    pub fn is_comparison(&self) -> bool {
        matches!(self.function(), Some("mqctl_contents:read" | "mqctl_activity:sample"))
            || self.stdin.contains(r#""presence""#)
    }

    /// Whether the call starts, watches or removes a trial broker.
    pub fn is_trial(&self) -> bool {
        let line = self.line();
        line.contains("-mqctl-trial")
            || line.contains("mqctl/trial=")
            || self.stdin.contains(r#""mqctl/trial""#)
    }

    /// Whether the call renders the chart to find values that have no effect.
    pub fn is_value_trial(&self) -> bool {
        self.verb() == "template" && self.has("monitoring.coreos.com/v1/PodMonitor")
    }

    pub fn is_access_review(&self) -> bool {
        self.stdin.contains(r#""kind":"SelfSubjectAccessReview""#)
    }

    pub(crate) fn is_dry_run(&self) -> bool {
        self.args.iter().any(|word| word.starts_with("--dry-run"))
    }

    /// Whether the call asks if a pod would be admitted.
    pub fn is_pod_dry_run(&self) -> bool {
        self.verb() == "create" && self.is_dry_run()
    }

    pub fn is_read(&self) -> bool {
        match self.function() {
            Some(function) => READING_FUNCTIONS.contains(&function),
            None => {
                READING_VERBS.contains(&self.verb())
                    || self.is_probe()
                    || self.stdin.contains("RABBITMQ_LOG_BASE")
                    || self.fits("* exec * sh -s try-tools")
                    || self.fits("* exec * -- true")
                    || self.fits("* exec * sh -c [ ! -e *receipt*")
                    || self.is_access_review()
                    || self.is_dry_run()
            }
        }
    }

    /// Whether the call changes only the Lease.
    pub fn is_lease_call(&self) -> bool {
        let removes = self.verb() == "delete" && self.has("--raw");
        let renews = self.verb() == "patch" && self.has("lease");
        let creates =
            self.stdin.contains(r#""kind":"Lease""#) && !self.stdin.contains(r#""kind":"Secret""#);
        removes || renews || creates
    }

    /// Whether the call reads or writes only the journal.
    pub fn is_journal_call(&self) -> bool {
        self.stdin.contains(r#""journal.json""#)
            || (self.fits("* json configmap/*-mqctl-journal") && self.words().len() == 5)
    }

    /// Whether the call is one of a plan's changes.
    pub fn is_change(&self) -> bool {
        !self.is_read() && !self.is_lease_call() && !self.is_journal_call() && !self.is_trial()
    }
}

/// mqctl leaves stdin open after the last line of a script that calls a broker.
fn read_input() -> String {
    let mut input = String::new();
    while !input.ends_with("\nwhile_mqctl_waits main\n") {
        if std::io::stdin().read_line(&mut input).unwrap() == 0 {
            break;
        }
    }
    input
}

/// The input is the script's last Erlang binary, gzipped and written as segments such as
/// `16#1f8b:16`.
fn unpack_input(script: &str) -> String {
    let (_, binary) = script.rsplit_once("<<").unwrap();
    let digits = binary.split(',').map(|segment| segment.split(['#', ':']).nth(1).unwrap());
    let packed = hex::decode(digits.collect::<String>()).unwrap();

    let mut json = String::new();
    GzDecoder::new(&packed[..]).read_to_string(&mut json).unwrap();
    json
}
