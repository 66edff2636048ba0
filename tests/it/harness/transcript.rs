//! A text record of an mqctl run's output and effects.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::Value;
use stand_in::Call;

use crate::harness::objects::PODS;
use crate::hints;

/// One run's command line and output, plus the processes it started and the files it wrote.
pub struct Transcript {
    pub line: String,
    /// `None` if the run was killed by a signal.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
    /// The line that ends every change if no data is missing. It is left out of `stderr`.
    pub comparison: String,
    /// The processes, in the order they started. Adjacent reads are sorted because they may run in
    /// parallel.
    pub calls: Vec<Call>,
    /// Every change makes these, so they are kept apart from `calls`.
    pub journal_calls: Vec<Call>,
    /// New and changed files.
    pub wrote: Vec<String>,
}

/// Sorts adjacent reads, leaving changes in place.
pub fn sort_reads(mut calls: Vec<Call>) -> Vec<Call> {
    calls.chunk_by_mut(|a, b| a.is_read() && b.is_read()).for_each(<[Call]>::sort);
    calls
}

impl Transcript {
    /// Returns the first hint's command or setting, as printed.
    #[track_caller]
    pub fn hint(&self) -> &str {
        self.hint_with("")
    }

    /// Like `hint`, for the first one that contains these words.
    #[track_caller]
    pub fn hint_with(&self, words: &str) -> &str {
        let hint = hints::pasteable(&self.stderr).find(|hint| hint.contains(words));
        hint.unwrap_or_else(|| panic!("no such hint: {words}\n{self}"))
    }

    pub fn changes(&self) -> Vec<&Call> {
        self.calls.iter().filter(|call| !call.is_read()).collect()
    }

    /// Returns the plan's commands, excluding Lease handling.
    pub fn plan_changes(&self) -> Vec<&Call> {
        self.calls.iter().filter(|call| call.is_change()).collect()
    }

    /// Returns the subcommands that change something, in order.
    pub fn changing_verbs(&self) -> Vec<&str> {
        self.plan_changes().iter().map(|call| call.verb()).collect()
    }

    /// Omits the reads through the proxy, the state recheck before every plan's first change, the
    /// look at Helm's new revision, and the dead letter query and the dry run before a broker stops.
    /// Also omits the check of Helm's version before a deploy. They all have their own tests.
    fn shown_calls(&self) -> Vec<&Call> {
        let first_change = self.calls.iter().position(Call::is_change).unwrap_or(0);
        let deploys = self.calls.iter().any(|call| call.fits("helm upgrade *"));

        let mut shown = Vec::new();
        for (position, call) in self.calls.iter().enumerate() {
            let is_repeated = position < first_change
                && ["list", "get"].contains(&call.verb())
                && shown.contains(&call);
            let follows_helm = position > first_change && call.fits("helm list *");
            let is_routine = is_repeated
                || follows_helm
                || (deploys && call.fits("helm version *"))
                || call.is_pod_dry_run()
                || (call.is_request && call.is_read());
            if !is_routine && call.function() != Some("mqctl_backlog:read") {
                shown.push(call);
            }
        }
        shown
    }

    /// Returns the distinct pods that a command ran in.
    pub fn asked_pods(&self) -> Vec<&str> {
        let arguments =
            self.calls.iter().filter(|call| call.verb() == "exec").flat_map(|call| &call.args);
        let pods: BTreeSet<&str> =
            arguments.map(String::as_str).filter(|word| PODS.contains(word)).collect();
        pods.into_iter().collect()
    }

    /// Checks that no command changed the cluster and no file was written.
    #[track_caller]
    pub fn assert_unchanged(&self) {
        // The built-in chart is only written to the cache so that Helm can read it.
        let wrote = self.wrote.iter().any(|file| !file.starts_with("home/.cache/"));
        let is_unchanged =
            self.changes().is_empty() && self.journal_calls.iter().all(Call::is_read);
        assert!(is_unchanged && !wrote, "something was changed:\n{self}");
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
            writeln!(
                f,
                "{}. {} {call}",
                number + 1,
                if call.is_read() { "reads" } else { "CHANGES" }
            )?;
        }
        self.wrote.iter().try_for_each(|file| writeln!(f, "wrote {file}"))
    }
}
