//! The environment for one run: a home directory, a working directory, and a fake helm and kubectl
//! backed by a small cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

use nix::sys::stat::{Mode, umask};
use serde_json::{Value, json};
use stand_in::{Call, Reply, Rule};
use tempfile::TempDir;

use crate::harness::objects;
use crate::harness::transcript::{Transcript, sort_reads};
use crate::program;

pub struct World {
    root: TempDir,
}

/// The built-in chart's digest, which changes with each build.
static CHART_DIGEST: LazyLock<String> =
    LazyLock::new(|| mqctl::chart::EmbeddedChart::Builtin.digest());

/// The default test profile.
pub const PROFILE: &str = "format: 1\nnamespace: rabbitmq\n";

static STAND_IN: LazyLock<PathBuf> = LazyLock::new(|| program::build("--stand-in"));

/// Creates environments.
impl World {
    /// Creates an empty cluster and the profile `prodmq`, without secrets.
    pub fn new() -> Self {
        let world = Self::empty();
        for dir in ["home", "work/profiles", "bin", "rules", "cluster", "chart", "kill"] {
            fs::create_dir_all(world.path(dir)).unwrap();
        }
        ["helm", "kubectl", "sysctl"].iter().for_each(|name| world.program(name));
        world.write("home/kubeconfig", "apiVersion: v1\nkind: Config\ncurrent-context: test\n");
        world.profile("prodmq", PROFILE);
        let mut class = objects::named("StorageClass", "standard");
        class["metadata"]["annotations"]["storageclass.kubernetes.io/is-default-class"] =
            "true".into();
        world.object("storageclass.standard", &class);
        world.chart("release", &objects::release("deployed", "REVISION"));
        world.chart("statefulset.prodmq", &objects::stateful_set(3, "DIGEST"));
        ["prodmq", "prodmq-headless"].iter().for_each(|name| {
            world.chart(&format!("service.{name}"), &objects::named("Service", name));
        });
        objects::PODS.iter().for_each(|pod| world.chart_pod(pod));
        world
    }

    fn empty() -> Self {
        // Transcripts show the mode of each new file.
        umask(Mode::S_IWGRP | Mode::S_IWOTH);

        // On macOS, TMPDIR is so long that printed paths would wrap. /tmp is a symlink there, so
        // mqctl would know the root by another name.
        let parent = Path::new("/tmp").canonicalize().unwrap();
        Self { root: tempfile::tempdir_in(parent).unwrap() }
    }

    fn chart_pod(&self, pod: &str) {
        self.chart(&format!("pod.{pod}"), &objects::pod(pod, &objects::running(true)));
        self.chart(&format!("answer.{pod}"), &objects::broker_status(pod));
        let claim = format!("data-{pod}");
        self.chart(&format!("persistentvolumeclaim.{claim}"), &objects::claim(&claim));
    }

    /// Creates the same environment with both test secrets in the secrets file.
    pub fn with_secrets() -> Self {
        let world = Self::new();
        world.secrets_file(objects::COOKIE, objects::PASSWORD);
        world
    }

    /// Creates an installed, healthy release that matches its profile and has the test secrets.
    pub fn installed() -> Self {
        let world = Self::with_secrets();
        world.object("namespace.rabbitmq", &objects::named("Namespace", "rabbitmq"));
        world.object(
            "secret.prodmq-mqctl-credentials",
            &objects::secret(objects::COOKIE, objects::PASSWORD),
        );
        let digest = world.digest();
        for (file, bytes) in world.files_below("chart") {
            let text = String::from_utf8(bytes).unwrap();
            let text = text.replace("REVISION", "1").replace("DIGEST", &digest);
            fs::write(world.path("cluster").join(file.strip_prefix("chart/").unwrap()), text)
                .unwrap();
        }
        world
    }

    /// Creates an environment with the same cluster, files and rules.
    pub fn copy(&self) -> Self {
        let copy = Self::empty();
        let mut cp = Command::new("cp");
        assert!(cp.arg("-a").arg(self.path(".")).arg(copy.path("")).status().unwrap().success());
        copy
    }

    /// Returns the digest from the release's annotation.
    pub fn digest(&self) -> String {
        let profile = mqctl::profile::load(&self.path("work/profiles/prodmq.yaml")).unwrap();
        profile.chart_values()["annotations"]["mqctl/values"].as_str().unwrap().to_owned()
    }

    pub fn path(&self, inside: &str) -> PathBuf {
        self.root.path().join(inside)
    }

    /// Adds a fake program with this name.
    pub fn program(&self, name: &str) {
        symlink(&*STAND_IN, self.path("bin").join(name)).unwrap();
    }

    pub fn write(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).unwrap();
    }

    pub fn profile(&self, name: &str, text: &str) {
        self.write(&format!("work/profiles/{name}.yaml"), text);
    }

    pub fn secrets_file(&self, cookie: &str, password: &str) {
        self.write(
            SECRETS_FILE,
            &format!("erlangCookie: \"{cookie}\"\npassword: \"{password}\"\n"),
        );
        fs::set_permissions(self.path(SECRETS_FILE), fs::Permissions::from_mode(0o600)).unwrap();
    }

    /// Adds an object to the cluster, as `kind.name`.
    pub fn object(&self, file: &str, object: &Value) {
        self.write(&format!("cluster/{file}"), &object.to_string());
    }

    /// The journal's contents, or null.
    pub fn journal(&self) -> Value {
        let text = fs::read(self.path(JOURNAL)).unwrap_or_default();
        let config_map: Value = serde_json::from_slice(&text).unwrap_or_default();
        let content = config_map["data"]["journal.json"].as_str().unwrap_or_default();
        serde_json::from_str(content).unwrap_or_default()
    }

    /// Sets one field of the journal.
    pub fn record(&self, field: &str, value: &Value) {
        let mut content = self.journal();
        content[field] = value.clone();
        self.write(JOURNAL, &objects::journal(&content).to_string());
    }

    /// Records an interrupted recovery of the StatefulSet as it is now.
    pub fn record_recovery(&self, strategy: &str) {
        let set = fs::read(self.path("cluster/statefulset.prodmq")).unwrap();
        let set: Value = serde_json::from_slice(&set).unwrap();
        self.record("recovery", &json!({"strategy": strategy, "details": {}, "statefulSet": set}));
    }

    /// Gives the live StatefulSet the spec from this manifest.
    pub fn use_stateful_set_of(&self, manifest: &str) {
        let live = fs::read(self.path("cluster/statefulset.prodmq")).unwrap();
        let mut set: Value = serde_json::from_slice(&live).unwrap();
        set["spec"] = objects::stateful_set_in(manifest)["spec"].take();
        self.object("statefulset.prodmq", &set);
    }

    /// Adds an object that `helm upgrade` creates.
    pub fn chart(&self, file: &str, object: &Value) {
        self.write(&format!("chart/{file}"), &object.to_string());
    }

    pub fn remove(&self, file: &str) {
        fs::remove_file(self.path(file)).unwrap();
    }

    /// Makes the next matching commands fail, this many times.
    pub fn fail_times(&self, pattern: &str, times: usize, stderr: &str) {
        self.add_rule(pattern, Some(reply(1, "", stderr)), Some(times));
    }

    /// Sets the output of the next matching command only.
    pub fn respond_once(&self, pattern: &str, stdout: &str) {
        self.add_rule(pattern, Some(reply(0, stdout, "")), Some(1));
    }

    /// Truncates the output of matching commands.
    pub fn truncate_output(&self, pattern: &str) {
        self.add_rule(pattern, None, None);
    }

    /// Sets the result of all matching commands.
    pub fn respond(&self, pattern: &str, code: u8, stdout: &str, stderr: &str) {
        self.add_rule(pattern, Some(reply(code, stdout, stderr)), None);
    }

    /// Makes all matching commands succeed with this output, without a final newline.
    #[allow(dead_code, reason = "only the sweeps use it")]
    pub fn respond_verbatim(&self, pattern: &str, stdout: &str) {
        self.add_rule(pattern, Some(Reply { stdout: stdout.to_owned(), ..reply(0, "", "") }), None);
    }

    /// Like `respond`, but only once a call has matched `trigger`.
    pub fn respond_after(
        &self,
        trigger: &str,
        pattern: &str,
        code: u8,
        stdout: &str,
        stderr: &str,
    ) {
        self.write_rule(&Rule {
            pattern: pattern.to_owned(),
            reply: Some(reply(code, stdout, stderr)),
            times: None,
            after: Some(trigger.to_owned()),
        });
    }

    /// Like `respond`, but it takes precedence over earlier rules for the same pattern.
    pub fn respond_first(&self, pattern: &str, stdout: &str) {
        self.forget_responses(pattern);
        self.respond(pattern, 0, stdout, "");
    }

    /// Disables all earlier rules for this pattern.
    pub fn forget_responses(&self, pattern: &str) {
        for (file, bytes) in self.files_below("rules") {
            let rule: Rule = serde_json::from_slice(&bytes).unwrap();
            if rule.pattern == pattern {
                self.write(
                    &file,
                    &serde_json::to_string(&Rule { times: Some(0), ..rule }).unwrap(),
                );
            }
        }
    }

    /// Adds another world's rules after this one's.
    #[allow(dead_code, reason = "only the sweeps use it")]
    pub fn add_rules_of(&self, other: &Self) {
        for number in 0..other.files_below("rules").len() {
            let bytes = fs::read(other.path(&format!("rules/{number}"))).unwrap();
            self.write_rule(&serde_json::from_slice(&bytes).unwrap());
        }
    }

    /// Lets a call that the stand-in doesn't know fail the command, but not the test.
    pub fn allow_unforeseen_calls(&self) {
        symlink("/dev/null", self.path("unforeseen")).unwrap();
    }

    /// Sets what a function in a broker returns.
    pub fn answer(&self, pattern: &str, result: &Value) {
        self.respond(pattern, 0, &format!("mqctl {result}"), "");
    }

    pub fn answer_once(&self, pattern: &str, result: &Value) {
        self.respond_once(pattern, &format!("mqctl {result}"));
    }

    /// Makes a function in a broker fail for this reason.
    pub fn refuse(&self, pattern: &str, reason: &str) {
        self.refuse_times(pattern, usize::MAX, reason);
    }

    pub fn refuse_times(&self, pattern: &str, times: usize, reason: &str) {
        let stderr = format!("Error: {reason}\ncommand terminated with exit code 70");
        self.add_rule(pattern, Some(reply(70, "", &stderr)), Some(times));
    }

    fn add_rule(&self, pattern: &str, reply: Option<Reply>, times: Option<usize>) {
        self.write_rule(&Rule { pattern: pattern.to_owned(), reply, times, after: None });
    }

    fn write_rule(&self, rule: &Rule) {
        let number = fs::read_dir(self.path("rules")).unwrap().count();
        self.write(&format!("rules/{number}"), &serde_json::to_string(rule).unwrap());
    }
}

fn reply(code: u8, stdout: &str, stderr: &str) -> Reply {
    Reply { code, stdout: format!("{stdout}\n"), stderr: format!("{stderr}\n") }
}

pub const JOURNAL: &str = "cluster/configmap.prodmq-mqctl-journal";
pub const SECRETS_FILE: &str = "work/profiles/prodmq.secrets.yaml";

/// Runs mqctl.
impl World {
    /// Returns a command with only this environment, and without a terminal.
    pub fn command(&self, args: &[&str]) -> Command {
        self.isolate(Command::new(program::mqctl()), args)
    }

    /// Returns a shell in this environment. `$0` is mqctl, and `$@` are its arguments.
    pub fn shell(&self, script: &str, args: &[&str]) -> Command {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", script]).arg(program::mqctl());
        self.isolate(shell, args)
    }

    fn isolate(&self, mut command: Command, args: &[&str]) -> Command {
        command.args(args).env_clear().current_dir(self.path("work"));
        command.env("PATH", self.path("bin")).env("HOME", self.path("home"));
        command.env("KUBECONFIG", self.path("home/kubeconfig")).env("TERM", "xterm");

        // Under `tests/coverage`, mqctl would otherwise write its counters to the working directory.
        if let Some(file) = std::env::var_os("LLVM_PROFILE_FILE") {
            command.env("LLVM_PROFILE_FILE", file);
        }
        command
    }

    pub fn run(&self, args: &[&str]) -> Transcript {
        self.transcribe(args, &mut self.command(args))
    }

    /// Runs mqctl with an additional environment variable.
    pub fn run_with(&self, variable: (&str, &str), args: &[&str]) -> Transcript {
        self.transcribe(args, self.command(args).env(variable.0, variable.1))
    }

    /// Waits for mqctl and all of its child processes to exit, since they all hold the pipe open.
    pub fn run_with_children(&self, args: &[&str]) -> Transcript {
        self.transcribe(args, &mut self.shell("\"$0\" \"$@\" 9>&1 >/dev/null; exit $?", args))
    }

    /// Runs mqctl and kills it at the first matching command. `moment` is `kill/before` or
    /// `kill/after`.
    #[track_caller]
    pub fn run_killed(&self, moment: &str, pattern: &str, args: &[&str]) -> Transcript {
        self.write(moment, &format!("{pattern}\n"));
        let run = self.run_with_children(args);
        assert_eq!(run.code, Some(128 + 9), "{moment} {pattern}: mqctl was not killed\n{run}");
        run
    }

    /// Kills a command before and after each of its changes, each time in a new world, and then
    /// calls `check`. If nothing is written between two changes, their shared state is checked once.
    ///
    /// Unless `MQCTL_EVERY_KILL` is set, as it is by `tests/run --all`, this only tries the middle
    /// change.
    pub fn after_each_kill(new: impl Fn() -> Self, args: &[&str], check: impl Fn(&Self)) {
        Self::after_each_kill_before_exit(0, new, args, check);
    }

    /// The same for a command that exits with this code if it isn't killed.
    pub fn after_each_kill_before_exit(
        code: i32,
        new: impl Fn() -> Self,
        args: &[&str],
        check: impl Fn(&Self),
    ) {
        let changes = new().run(args).assert_exit(code).plan_changes().len();
        assert!(changes > 0, "{args:?} changes nothing");

        let tries_all = std::env::var_os("MQCTL_EVERY_KILL").is_some();
        let mut seen = BTreeSet::new();
        for change in (0..changes).filter(|change| tries_all || *change == changes / 2) {
            for (moment, done) in [("kill/before", change), ("kill/after", change + 1)] {
                let world = new();
                let killed = world.run_killed(moment, &change.to_string(), args);
                println!("{moment} {}", killed.plan_changes().last().unwrap());

                let calls = killed.calls.iter().chain(&killed.journal_calls);
                let bookkeeping = calls.filter(|call| !call.is_read() && !call.is_change()).count();
                if seen.insert((done, bookkeeping, killed.wrote)) {
                    check(&world);
                }
            }
        }
    }

    /// Runs a command, and checks that it leaves nothing for a second run to do.
    #[track_caller]
    pub fn assert_completes(&self, args: &[&str]) {
        self.run(args).assert_exit(0);
        self.run(args).assert_exit(0).assert_unchanged();
    }

    /// Runs a command, and returns what happened since the last transcript.
    pub fn transcribe(&self, args: &[&str], command: &mut Command) -> Transcript {
        let before = self.files();
        let output = command.stdin(Stdio::null()).output().unwrap();
        crate::harness::output_schema::assert_matches(&output.stdout);

        let stderr = self.normalize(&output.stderr);
        let (comparison, stderr): (Vec<&str>, Vec<&str>) =
            stderr.split_inclusive('\n').partition(|line| {
                line.contains("s No loss: ")
                    || line.contains("s No unexpected loss: ")
                    || line.contains("s All persistent messages are back: ")
                    || line.contains("; will compare messages")
                    || line.contains("; didn't compare messages")
            });
        let (journal_calls, calls) = self.all_calls().into_iter().partition(Call::is_journal_call);
        let transcript = Transcript {
            line: format!("mqctl {}", shell_words::join(args)),
            code: output.status.code(),
            stdout: self.normalize(&output.stdout),
            stderr: stderr.concat(),
            comparison: comparison.concat(),
            calls: sort_reads(calls),
            journal_calls,
            wrote: self.written_since(&before),
        };
        let unforeseen = fs::read_to_string(self.path("unforeseen")).unwrap_or_default();
        assert!(unforeseen.is_empty(), "the stand-in did not foresee {unforeseen}\n{transcript}");
        transcript
    }

    /// Returns the commands run since the last call. The data comparison's commands are omitted
    /// because they surround every change, vary in number with its duration, and have their own
    /// tests. So are a trial broker's.
    pub fn calls(&self) -> Vec<Call> {
        sort_reads(self.all_calls().into_iter().filter(|call| !call.is_journal_call()).collect())
    }

    /// How many matching calls a running command has made so far.
    pub fn count_calls(&self, pattern: &str) -> usize {
        let lines = fs::read_to_string(self.path("calls")).unwrap_or_default();
        lines
            .lines()
            .flat_map(serde_json::from_str::<Call>)
            .filter(|call| call.fits(pattern))
            .count()
    }

    /// Waits until a running command has made a matching call.
    #[track_caller]
    pub fn wait_for_call(&self, pattern: &str) {
        for _ in 0..1200 {
            if self.count_calls(pattern) > 0 {
                return;
            }
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
        panic!("no call matched {pattern}");
    }

    fn all_calls(&self) -> Vec<Call> {
        let lines = fs::read_to_string(self.path("calls")).unwrap_or_default();
        self.write("calls", "");

        let calls =
            lines.lines().map(|line| self.normalize_call(serde_json::from_str(line).unwrap()));
        calls.filter(|call| !call.is_comparison() && !call.is_trial()).collect()
    }

    fn normalize_call(&self, call: Call) -> Call {
        if call.is_request && call.verb() == "get" && !call.has("--kubeconfig") {
            return call;
        }
        let normalize = |text: &String| self.normalize(text.as_bytes());
        Call {
            args: call.args.iter().map(normalize).collect(),
            stdin: normalize(&call.stdin),
            ..call
        }
    }

    /// Removes everything that differs between runs, builds and platforms.
    fn normalize(&self, bytes: &[u8]) -> String {
        let text =
            String::from_utf8_lossy(bytes).replace(&*self.root.path().to_string_lossy(), "~");
        let text = text.replace(&*CHART_DIGEST, "CHART");
        // Linux refuses connections to an unused loopback address, while macOS ignores them.
        let text = text.replace("127.0.0.1: connection timed out", "127.0.0.1: connection refused");
        let normalize = |line| without_date(&without_varying_fields(&without_time(line)));
        let lines: Vec<String> = text.split('\n').map(normalize).collect();
        lines.join("\n")
    }
}

/// JSON fields that differ between runs: digests and the Lease holder.
const VARYING_FIELDS: [(&str, &str); 7] = [
    ("mqctl/values", "VALUES"),
    ("mqctl/machine", "MACHINE"),
    ("mqctl/pid", "PID"),
    ("mqctl/started", "TICKS"),
    ("holderIdentity", "HOLDER"),
    ("acquireTime", "NOW"),
    ("renewTime", "NOW"),
];

fn without_varying_fields(line: &str) -> String {
    VARYING_FIELDS.iter().fold(line.to_owned(), |line, (key, word)| {
        let before = format!("\"{key}\":\"");
        match line
            .split_once(&before)
            .and_then(|(head, tail)| Some((head, tail.split_once('"')?.1)))
        {
            Some((head, tail)) => format!("{head}{before}{word}\"{tail}"),
            None => line,
        }
    })
}

/// Removes the date from a backup name.
fn without_date(line: &str) -> String {
    match line
        .split_once("state/mqctl/prodmq/")
        .and_then(|(head, tail)| Some((head, tail.split_once("Z.json")?.1)))
    {
        Some((head, tail)) => format!("{head}state/mqctl/prodmq/DATE.json{tail}"),
        None => line.to_owned(),
    }
}

/// Removes the time from a line such as ` 0.2s Secret written`.
fn without_time(line: &str) -> String {
    let trimmed = line.trim_start();
    let Some((time, rest)) = trimmed.split_once("s ") else { return line.to_owned() };
    let is_time = time.contains('.') && time.parse::<f64>().is_ok();
    if is_time && line.starts_with(' ') { format!("   0.0s {rest}") } else { line.to_owned() }
}

/// Reads files.
impl World {
    /// Returns all files in the home and working directories.
    pub fn files(&self) -> BTreeMap<String, Vec<u8>> {
        let mut files = self.files_below("home");
        files.extend(self.files_below("work"));
        files
    }

    pub fn files_below(&self, dir: &str) -> BTreeMap<String, Vec<u8>> {
        let mut files = BTreeMap::new();
        collect(&self.path(dir), self.root.path(), &mut files);
        files
    }

    /// Lists new and changed files with their modes. The chart's files count as one entry.
    fn written_since(&self, before: &BTreeMap<String, Vec<u8>>) -> Vec<String> {
        let new = self.files().into_iter().filter(|(file, bytes)| before.get(file) != Some(bytes));
        let mut wrote: Vec<String> = new.map(|(file, _)| self.describe_file(&file)).collect();
        wrote.dedup();
        wrote
    }

    fn describe_file(&self, file: &str) -> String {
        if file.contains(".cache/mqctl/charts/builtin-") {
            return "home/.cache/mqctl/charts (the built-in chart)".to_owned();
        }
        let mode = fs::symlink_metadata(self.path(file)).unwrap().permissions().mode() & 0o777;
        format!("{file} ({mode:o})")
    }
}

fn collect(dir: &Path, root: &Path, files: &mut BTreeMap<String, Vec<u8>>) {
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        let path = entry.path();
        if path.is_dir() {
            collect(&path, root, files);
        } else {
            let name = path.strip_prefix(root).unwrap().to_string_lossy().into_owned();
            // A dangling symlink has no content.
            files.insert(name, fs::read(&path).unwrap_or_default());
        }
    }
}
