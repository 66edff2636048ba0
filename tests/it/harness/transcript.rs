//! The output and the effects of an mqctl run as one text.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

use serde_json::Value;

use crate::harness::objects::PODS;

/// The command line, the output, the started processes and the written files of one run.
pub struct Transcript {
    pub line: String,
    /// `None` if a signal ended the run.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
    /// The processes in the order of their start. Adjacent reads are sorted, because they may run in parallel.
    pub calls: Vec<Recorded>,
    /// New and changed files.
    pub wrote: Vec<String>,
}

/// One process, as the fake program recorded it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Recorded {
    pub program: String,
    pub args: Vec<String>,
    pub stdin: String,
}

/// Subcommands of helm, kubectl and git that change nothing.
const READS: [&str; 10] =
    ["list", "status", "history", "get", "exec", "logs", "version", "ls-files", "template", "show"];

impl Recorded {
    pub fn read(folder: &Path) -> Self {
        let text = |file: &str| std::fs::read_to_string(folder.join(file)).unwrap();
        let args = text("args").lines().map(str::to_owned).collect();
        Self { program: text("program").trim().to_owned(), args, stdin: text("stdin") }
    }

    /// Returns the subcommand, such as `apply` or `list`: the first word that is no global flag.
    pub fn verb(&self) -> &str {
        let mut args = self.args.iter();
        loop {
            match args.next().map(String::as_str) {
                Some("--kubeconfig" | "--context" | "--namespace" | "-C" | "-c") => drop(args.next()),
                Some(verb) => return verb,
                None => return "",
            }
        }
    }

    pub fn is_read(&self) -> bool {
        let tells = ["change_password", "import_raw", "src-uri", "parameters:clear", "Auth:delete_user"]
            .iter()
            .any(|word| self.stdin.contains(word));
        if tells || self.args.iter().any(|arg| arg == "enable_feature_flag") {
            return false;
        }
        if self.changes_a_broker() {
            return false;
        }
        READS.contains(&self.verb())
            || self.is_access_review()
            || self.args.iter().any(|arg| arg.starts_with("--dry-run"))
    }

    /// Returns whether a recovery changes something inside a container.
    fn changes_a_broker(&self) -> bool {
        let fed = [
            "rabbit_table:force_load",
            "touch \"$dir/force_load\"",
            "rm -f \"$dir/force_load\"",
            "kill -TERM 1",
            "force_all_queues_shrink",
            "mqctl_membership",
            "<<'FLAGS'",
        ];
        let words = ["force_standalone_khepri_boot", "forget_cluster_node", "rabbitmq-queues", "touch"];
        fed.iter().any(|text| self.stdin.contains(text))
            || words.iter().any(|word| self.args.iter().any(|arg| arg == word))
    }

    /// Returns whether the command is a permission check. It uses `create`, but stores nothing.
    fn is_access_review(&self) -> bool {
        self.stdin.contains("\"kind\":\"SelfSubjectAccessReview\"")
    }

    /// Returns whether the command changes only the Lease.
    pub fn is_lease_call(&self) -> bool {
        let removes = self.verb() == "delete" && self.args.iter().any(|arg| arg == "--raw");
        let renews = self.verb() == "patch" && self.args.iter().any(|arg| arg == "lease");
        let creates = self.stdin.contains("\"kind\":\"Lease\"") && !self.stdin.contains("\"kind\":\"Secret\"");
        removes || renews || creates
    }

    /// Returns the standard input, or a description if it is long.
    fn describe_stdin(&self) -> String {
        if self.stdin.starts_with("T = fun") {
            return "(the question to a broker)".to_owned();
        }
        if self.stdin.contains("leaderless => ") {
            return "(the question for the queues)".to_owned();
        }
        if self.stdin.starts_with("User = ") {
            return "(the census)".to_owned();
        }
        if self.stdin.starts_with("H = fun") {
            return "(the shovels)".to_owned();
        }
        if self.stdin.starts_with("pod=") {
            return "(the probe)".to_owned();
        }
        let Ok(json) = serde_json::from_str::<Value>(&self.stdin) else { return self.stdin.clone() };
        if self.stdin.contains("recovery.json") {
            let note: Value = serde_json::from_str(json["data"]["recovery.json"].as_str().unwrap()).unwrap();
            return format!(
                "(ConfigMap {}: {}, first {})",
                json["metadata"]["name"], note["strategy"], note["way"]["first"]
            );
        }
        if json["kind"] == "StatefulSet" {
            let spec = &json["spec"];
            return format!(
                "(StatefulSet: {}, {} replicas, ordinals {}, update {})",
                spec["podManagementPolicy"], spec["replicas"], spec["ordinals"], spec["updateStrategy"]
            );
        }
        if self.stdin.contains("evidence.json") {
            return format!("(ConfigMap {})", json["metadata"]["name"]);
        }
        if json["kind"] == "Pod" {
            let (spec, name) = (&json["spec"], json["metadata"]["name"].as_str().unwrap());
            let claim = spec["volumes"][0]["persistentVolumeClaim"]["claimName"].as_str().unwrap();
            return format!("(pod {name} on {claim}) {}", spec["containers"][0]["command"][4].as_str().unwrap());
        }
        match json["items"].as_array() {
            Some(items) if self.stdin.contains("mqctl/reader") => format!("({} pods that read volumes)", items.len()),
            Some(items) if self.is_access_review() => format!("({} access reviews)", items.len()),
            _ => serde_json::to_string_pretty(&json).unwrap(),
        }
    }
}

impl fmt::Display for Recorded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.program, shell_words::join(&self.args))?;
        for line in self.describe_stdin().lines() {
            write!(f, "\n  < {line}")?;
        }
        Ok(())
    }
}

/// Sorts adjacent reads. Changes stay in their position.
pub fn sort_reads(mut calls: Vec<Recorded>) -> Vec<Recorded> {
    calls.chunk_by_mut(|a, b| a.is_read() && b.is_read()).for_each(<[Recorded]>::sort);
    calls
}

impl Transcript {
    pub fn changes(&self) -> Vec<&Recorded> {
        self.calls.iter().filter(|call| !call.is_read()).collect()
    }

    /// Returns the commands of the plan, without those for the Lease.
    pub fn plan_changes(&self) -> Vec<&Recorded> {
        self.calls.iter().filter(|call| !call.is_read() && !call.is_lease_call()).collect()
    }

    /// Returns the subcommands that change something, in order.
    pub fn changing_verbs(&self) -> Vec<&str> {
        self.plan_changes().iter().map(|call| call.verb()).collect()
    }

    /// Leaves out the second reading of the state, which precedes the first change of every plan. It has tests of its own.
    fn shown_calls(&self) -> Vec<&Recorded> {
        let is_plan_change = |call: &Recorded| !call.is_read() && !call.is_lease_call();
        let first_change = self.calls.iter().position(is_plan_change).unwrap_or(0);

        let mut shown = Vec::new();
        for (position, call) in self.calls.iter().enumerate() {
            let is_repeated =
                position < first_change && ["list", "get"].contains(&call.verb()) && shown.contains(&call);
            if !is_repeated {
                shown.push(call);
            }
        }
        shown
    }

    /// Returns the pods in which a command ran, each once.
    pub fn asked_pods(&self) -> Vec<&str> {
        let arguments = self.calls.iter().filter(|call| call.verb() == "exec").flat_map(|call| &call.args);
        let pods: BTreeSet<&str> = arguments.map(String::as_str).filter(|word| PODS.contains(word)).collect();
        pods.into_iter().collect()
    }

    /// Checks that no command changed the cluster and no file was written.
    #[track_caller]
    pub fn assert_unchanged(&self) {
        // The built-in chart in the cache is there for helm to read.
        let wrote = self.wrote.iter().any(|file| !file.starts_with("home/.cache/"));
        assert!(self.changes().is_empty() && !wrote, "something was changed:\n{self}");
    }

    #[track_caller]
    pub fn assert_exit(self, code: i32) -> Self {
        assert_eq!(self.code, Some(code), "{self}");
        self
    }

    /// Returns only the output, for errors.
    pub fn output(&self) -> String {
        let mut text = format!("$ {}   [exit {}]\n", self.line, self.code.unwrap());
        text.push_str(&self.stdout);
        text.push_str(&self.stderr);
        text
    }

    /// Returns the output as JSON.
    #[track_caller]
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|e| panic!("{e}: {self}"))
    }
}

impl fmt::Display for Transcript {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let code = self.code.map_or_else(|| "a signal".to_owned(), |code| format!("exit {code}"));
        writeln!(f, "$ {}   [{code}]", self.line)?;
        for (name, text) in [("stdout", &self.stdout), ("stderr", &self.stderr)] {
            text.lines().try_for_each(|line| writeln!(f, "{name} | {line}").map(drop))?;
        }
        for (number, call) in self.shown_calls().iter().enumerate() {
            writeln!(f, "{}. {} {call}", number + 1, if call.is_read() { "reads" } else { "CHANGES" })?;
        }
        self.wrote.iter().try_for_each(|file| writeln!(f, "wrote {file}"))
    }
}
