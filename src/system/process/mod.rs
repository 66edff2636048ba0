//! The only module that spawns child processes. A `CommandSpec` is plain data that never contains a
//! secret, and `CommandRunner` runs it.

use std::cell::Cell;
use std::fmt;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use duct::Expression;
use zeroize::Zeroizing;

use super::atomic_file::TemporaryFile;
use super::character_codes;
use super::secret::SecretStore;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::text::{flags, printable};
use crate::ui::{output, spinner};

pub(crate) use batch::Batch;
use capture::Capture;
use stdin::OpenInput;
pub(crate) use stdin::compress;
pub use stdin::{Stdin, StdinPart, StdinSource};
pub(crate) use user_programs::Output;

mod batch;
mod capture;
mod filtered;
mod pipe;
pub(crate) mod recording;
mod stdin;
mod stream;
#[cfg(test)]
mod tests;
pub(crate) mod tied;
mod user_programs;

/// On Ctrl-C, the terminal sends this to child processes too.
const SIGINT: i32 = 2;

/// How often to check whether a call has been abandoned or timed out.
const WAIT_SLICE: Duration = Duration::from_millis(200);

/// Caps the parallelism of a batch, whose size may depend on what's in a namespace.
const MAX_CONCURRENT: usize = 16;

/// In bytes. A program in a pod could print forever, but even the largest definitions export is
/// smaller than this.
const MAX_POD_OUTPUT: u64 = 256 << 20;
const MAX_ERROR_OUTPUT: u64 = 16 << 20;

/// Environment variables that hold profile secrets and are withheld from child processes. The list
/// is global, like the environment itself, so it also covers code that creates its own runner.
static WITHHELD: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// A program that mqctl starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Program {
    Helm,
    Kubectl,
    /// Reports whether a secrets file is tracked. mqctl works without Git.
    Git,
    /// Stores backups, unless they go to a directory.
    Restic,
    /// A command from the profile that prints a secret.
    Named(String),
}

impl Program {
    pub fn name(&self) -> &str {
        match self {
            Self::Helm => "helm",
            Self::Kubectl => "kubectl",
            Self::Git => "git",
            Self::Restic => "restic",
            Self::Named(name) => name,
        }
    }

    fn reads_kubeconfig(&self) -> bool {
        matches!(self, Self::Helm | Self::Kubectl)
    }
}

/// A single program invocation. `Display` prints it as a command line that can be pasted.
#[derive(Clone, Debug, PartialEq)]
pub struct CommandSpec {
    pub program: Program,
    /// The Helm or kubectl subcommand, such as `upgrade`. Also included in `args`.
    pub subcommand: Option<String>,
    pub args: Vec<String>,
    pub stdin: Stdin,
    /// How long the child may run before it's killed.
    pub limit: Duration,
    /// The child's working directory, if different from mqctl's.
    pub dir: Option<PathBuf>,
    /// If set, this is returned as the output and the program isn't run.
    pub known_output: Option<&'static str>,
}

impl CommandSpec {
    pub fn new<S: Into<String>>(program: Program, args: impl IntoIterator<Item = S>) -> Self {
        Self {
            program,
            subcommand: None,
            args: args.into_iter().map(Into::into).collect(),
            stdin: Stdin::default(),
            limit: Duration::from_secs(30),
            dir: None,
            known_output: None,
        }
    }

    /// A short name for error messages, such as `helm upgrade`.
    pub(crate) fn name(&self) -> String {
        match &self.subcommand {
            Some(subcommand) => format!("{} {subcommand}", self.program.name()),
            None => self.program.name().to_owned(),
        }
    }

    #[must_use]
    pub fn with_stdin(mut self, parts: Vec<StdinPart>) -> Self {
        self.stdin = Stdin(parts);
        self
    }

    #[must_use]
    pub fn with_timeout(mut self, limit: Duration) -> Self {
        self.limit = limit;
        self
    }

    /// # Errors
    /// The program would mistake a name in the arguments for a flag.
    fn require_known_flags(&self) -> Result<(), Failure> {
        // A command that prints a secret is the user's own, even if it runs kubectl.
        if matches!(self.program, Program::Named(_)) {
            return Ok(());
        }
        let args: Vec<&str> = self.args.iter().map(String::as_str).collect();
        let Some(position) = flags::first_unknown(self.program.name(), &args) else {
            return Ok(());
        };

        let message = format!(
            "`{:.100}` is not a valid name: `{}` would read it as a flag",
            printable::one_line(args[position]),
            self.name()
        );
        Err(Failure::new(ErrorKind::Mismatch, message))
    }

    fn output_limit(&self) -> u64 {
        if self.subcommand.as_deref() == Some("exec") { MAX_POD_OUTPUT } else { u64::MAX }
    }

    /// The command line. For commands that run code in a pod, the line alone says little, so the
    /// input follows with placeholders for secrets. Manifests and values are omitted, because they
    /// may contain chart secrets.
    pub(crate) fn with_code(&self) -> String {
        let function_input = self.stdin.0.iter().find_map(|part| match part {
            StdinPart::Compressed(input) => Some(input),
            _ => None,
        });
        let runs_code = self.subcommand.as_deref() == Some("exec") && !self.stdin.0.is_empty();

        match function_input {
            Some(input) => format!("{self}\n< {input}"),
            None if runs_code => {
                format!("{self}\n< {}", self.stdin.to_string().trim_end().replace('\n', "\n< "))
            }
            None => self.to_string(),
        }
    }
}

impl fmt::Display for CommandSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.program.name())?;
        for arg in &self.args {
            write!(f, " {}", shell_words::quote(arg))?;
        }
        Ok(())
    }
}

/// The output of a child process. It does not implement `Debug`, because it may contain a
/// Kubernetes Secret.
#[derive(Clone)]
pub struct CommandOutput {
    /// The exit code, or `None` if the child was killed by a signal or timed out.
    pub code: Option<i32>,
    pub stdout: Zeroizing<String>,
    pub stderr: String,
    pub timed_out: bool,
}

/// The `stderr` of an abandoned call. Bundles record this string, so it must not change.
const ABANDONED: &str = "mqctl has stopped waiting";

impl CommandOutput {
    fn timed_out() -> Self {
        Self { code: None, stdout: Zeroizing::default(), stderr: String::new(), timed_out: true }
    }

    /// Whether the caller of `run_all_watching` canceled the call before it timed out.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.timed_out && self.stderr == ABANDONED
    }

    pub fn success(&self) -> bool {
        self.code == Some(0)
    }
}

/// Runs child processes with a shared set of settings.
#[derive(Clone, Debug, Default)]
pub struct CommandRunner {
    /// The directories in `PATH`.
    pub path: Vec<PathBuf>,
    /// The number of `-v` flags. `-v` prints each call and its duration. `-vv` also prints the
    /// standard input, with placeholders instead of secrets.
    pub verbosity: u8,
    /// The kubeconfig copy that Helm and kubectl use for the entire run.
    kubeconfig: OnceLock<Arc<TemporaryFile>>,
    /// Whether the user pressed Ctrl-C. A child may die from the signal before mqctl's own handler
    /// runs.
    pub(crate) interrupted: Arc<AtomicBool>,
    mode: Arc<Mutex<recording::Mode>>,
}

impl CommandRunner {
    pub fn new(path: Vec<PathBuf>, verbosity: u8) -> Self {
        Self { path, verbosity, ..Self::default() }
    }

    /// Makes Helm and kubectl read this copy of the kubeconfig instead of the user's files. Only
    /// the first call has an effect.
    pub(crate) fn pin(&self, kubeconfig: TemporaryFile) {
        self.kubeconfig.set(Arc::new(kubeconfig)).ok();
    }

    pub(crate) fn is_pinned(&self) -> bool {
        self.kubeconfig.get().is_some()
    }

    /// Returns an error after Ctrl-C or SIGTERM.
    pub(crate) fn stop_if_interrupted(&self) -> Result<()> {
        if self.interrupted.load(Ordering::SeqCst) {
            return Err(Failure::new(ErrorKind::Interrupted, "interrupted")
                .hint("run the same command again to continue")
                .into());
        }
        Ok(())
    }

    /// Checks up front that a program is installed, so mqctl doesn't fail halfway through.
    ///
    /// # Errors
    /// The program isn't in `PATH`.
    #[expect(clippy::disallowed_methods, reason = "I/O boundary: searches PATH")]
    pub fn require_installed(&self, program: &Program) -> Result<()> {
        let name = program.name();
        if self.path.iter().any(|dir| dir.join(name).is_file()) {
            return Ok(());
        }

        let hint = match program {
            Program::Helm => "install Helm 3.8 or later: https://helm.sh/docs/intro/install",
            Program::Restic => {
                "install restic 0.17 or later (https://restic.net), or use a directory"
            }
            _ => "install kubectl: https://kubernetes.io/docs/tasks/tools",
        };
        Err(Failure::new(ErrorKind::Unreachable, format!("`{name}` is not on PATH"))
            .hint(hint)
            .into())
    }

    /// Runs a program until it exits or times out.
    ///
    /// # Errors
    /// The program can't be started.
    pub fn run(&self, call: &CommandSpec) -> Result<CommandOutput> {
        self.run_with_secrets(call, &SecretStore::default())
    }

    /// Like [`Self::run`], for a call whose input has placeholders for secrets.
    ///
    /// # Errors
    /// The program cannot be started, or the secret for a placeholder is missing.
    pub fn run_with_secrets(
        &self,
        call: &CommandSpec,
        secrets: &SecretStore,
    ) -> Result<CommandOutput> {
        self.answer(call, &mut || self.run_child(call, secrets, &AtomicBool::new(false)))
    }

    /// Runs calls in parallel, with bounded concurrency. Results are returned in call order.
    pub fn run_all(&self, calls: &[CommandSpec]) -> Vec<Result<CommandOutput>> {
        self.run_all_with_secrets(calls, &SecretStore::default())
    }

    /// Like [`Self::run_all`], for calls whose input has placeholders for secrets.
    pub fn run_all_with_secrets(
        &self,
        calls: &[CommandSpec],
        secrets: &SecretStore,
    ) -> Vec<Result<CommandOutput>> {
        self.run_all_watching(calls, secrets, Duration::MAX, &mut |_| Vec::new())
    }

    /// Like [`Self::run_all`], but if calls are still running after `max_wait`, passes the replies
    /// so far to `meanwhile`, once. Unfinished calls appear there as timed out. `meanwhile` returns
    /// the indices of calls to abandon, which then time out immediately.
    pub(crate) fn run_all_watching(
        &self,
        calls: &[CommandSpec],
        secrets: &SecretStore,
        max_wait: Duration,
        meanwhile: &mut dyn FnMut(&[CommandOutput]) -> Vec<usize>,
    ) -> Vec<Result<CommandOutput>> {
        let replies: Vec<OnceLock<Result<CommandOutput>>> =
            calls.iter().map(|_| OnceLock::new()).collect();
        let abandoned: Vec<AtomicBool> = calls.iter().map(|_| AtomicBool::new(false)).collect();

        let next = AtomicUsize::new(0);
        let run_remaining = || {
            loop {
                let index = next.fetch_add(1, Ordering::SeqCst);
                let Some(call) = calls.get(index) else { break };
                let mut run = || self.run_child(call, secrets, &abandoned[index]);
                replies[index].get_or_init(|| self.answer(call, &mut run));
            }
        };

        std::thread::scope(|scope| {
            // Nothing is ever sent. The channel just closes when the last call finishes.
            let (running, all_ended) = mpsc::channel::<()>();
            for _ in 0..calls.len().min(MAX_CONCURRENT) {
                let running = running.clone();
                scope.spawn(move || {
                    run_remaining();
                    drop(running);
                });
            }
            drop(running);

            if all_ended.recv_timeout(max_wait) == Err(RecvTimeoutError::Timeout) {
                let so_far = replies.iter().map(|reply| match reply.get() {
                    Some(Ok(output)) => output.clone(),
                    Some(Err(_)) | None => CommandOutput::timed_out(),
                });
                for index in meanwhile(&so_far.collect::<Vec<_>>()) {
                    abandoned[index].store(true, Ordering::SeqCst);
                }
            }
        });

        let ended = replies.into_iter().map(OnceLock::into_inner);
        ended
            .map(|reply| reply.unwrap_or_else(|| Err(anyhow!("a call returned no reply"))))
            .collect()
    }

    #[expect(clippy::disallowed_methods, reason = "I/O boundary: times the child process")]
    fn run_child(
        &self,
        call: &CommandSpec,
        secrets: &SecretStore,
        is_abandoned: &AtomicBool,
    ) -> Result<CommandOutput> {
        let started = Instant::now();
        let was_interrupted = self.interrupted.load(Ordering::SeqCst);
        let (expression, open_input) = self.expression(call, secrets)?;
        let (stdout, stdout_pipe) = Capture::new(call.output_limit())?;
        let (stderr, stderr_pipe) = Capture::new(MAX_ERROR_OUTPUT)?;
        let child = expression
            .stdout_file(stdout_pipe)
            .stderr_file(stderr_pipe)
            .start()
            .map_err(|error| not_started(&call.program, &error.to_string()))?;
        // The expression holds a copy of the input pipe, which could block the writer forever.
        drop(expression);

        // A signal may reach only mqctl, so pass it on by closing the child's input. Cleanup calls
        // started after the interrupt must be allowed to finish.
        let open_input = Cell::new(open_input);
        let is_awaited = |time: Duration| {
            if !was_interrupted && self.interrupted.load(Ordering::SeqCst) {
                drop(open_input.take());
            }
            time < call.limit && !is_abandoned.load(Ordering::SeqCst)
        };

        // A command that prints a secret may ask for a passphrase, which the spinner would
        // overwrite.
        if matches!(call.program, Program::Helm | Program::Kubectl) {
            spinner::show_while(call.program.name(), &|time| {
                is_awaited(time) && matches!(child.wait_deadline(started + time), Ok(None))
            });
        }

        while is_awaited(started.elapsed()) && child.wait_timeout(WAIT_SLICE)?.is_none() {}

        let max_wait = || call.limit.saturating_sub(started.elapsed()).max(WAIT_SLICE);
        let reply = if let Some(status) =
            child.wait_timeout(Duration::ZERO)?.map(|output| output.status)
            && let Some(stdout) = stdout.finish(max_wait())
            && let Some(stderr) = stderr.finish(max_wait())
        {
            if status.signal() == Some(SIGINT) {
                self.interrupted.store(true, Ordering::SeqCst);
            }
            CommandOutput {
                code: status.code(),
                stdout: into_text(stdout),
                // API server errors may echo a secret that was sent in the request.
                stderr: secrets.redact(&character_codes::as_text(&into_text(stderr))),
                timed_out: false,
            }
        } else {
            // Don't wait for EOF, because a grandchild may be holding the pipe open.
            child.kill().ok();
            let reason = if is_abandoned.load(Ordering::SeqCst) { ABANDONED } else { "" };
            CommandOutput { stderr: reason.to_owned(), ..CommandOutput::timed_out() }
        };

        let reply = require_started(&call.program, reply)?;
        self.trace(call, &reply, started.elapsed());
        Ok(reply)
    }

    /// Prints the `-v` and `-vv` trace.
    fn trace(&self, call: &CommandSpec, reply: &CommandOutput, took: Duration) {
        if self.verbosity > 0 {
            let code = reply.code.map_or_else(|| "killed".to_owned(), |code| code.to_string());
            output::print_trace(&format!("+ {call}   [{code}, {:.2} s]", took.as_secs_f64()));
        }
        if self.verbosity > 1 && !call.stdin.0.is_empty() {
            output::print_trace(&format!("  < {}", call.stdin.for_trace()));
        }
    }

    /// Returns the child's arguments and its `KUBECONFIG` value.
    fn with_pinned_kubeconfig(&self, call: &CommandSpec) -> (Vec<String>, Option<&Path>) {
        // Only the child process gets the copy. `-v` and printed commands show the user's own file.
        let kubeconfig = self.kubeconfig.get().filter(|_| call.program.reads_kubeconfig());
        let mut args = call.args.clone();
        if let Some(copy) = kubeconfig
            && let Some(flag) = args.iter().position(|arg| arg == "--kubeconfig")
        {
            args[flag + 1] = copy.path().display().to_string();
        }

        (args, kubeconfig.map(|copy| copy.path()))
    }

    /// Runs a call attached to mqctl's stdio, with no timeout.
    pub(crate) fn run_call_attached(&self, call: &CommandSpec, output: Output) -> Result<ExitCode> {
        call.require_known_flags()?;
        if self.verbosity > 0 {
            output::print_trace(&format!("+ {call}"));
        }

        let (args, kubeconfig) = self.with_pinned_kubeconfig(call);
        let variable =
            kubeconfig.map(|copy| ("KUBECONFIG".to_owned(), copy.display().to_string().into()));
        self.run_attached(call.program.name(), &args, variable.as_slice(), output)
    }

    /// A call with no input gets an empty stdin, so it never reads from the user's terminal or
    /// pipeline.
    fn expression(
        &self,
        call: &CommandSpec,
        secrets: &SecretStore,
    ) -> Result<(Expression, Option<OpenInput>)> {
        let expression = self.without_input(call)?;
        let input = call.stdin.fill(secrets)?;
        if call.stdin.stays_open() {
            let (reader, open_input) = OpenInput::new(input)?;
            return Ok((expression.stdin_file(reader), Some(open_input)));
        }

        let expression = if input.is_empty() {
            expression.stdin_null()
        } else {
            expression.stdin_bytes(input.to_vec())
        };
        Ok((expression, None))
    }

    /// Builds the command with the settings shared by all child processes: English messages, and no
    /// profile secrets in the environment.
    fn without_input(&self, call: &CommandSpec) -> Result<Expression> {
        anyhow::ensure!(!self.is_replaying(), "cannot run `{call}` against a bundle");
        call.require_known_flags()?;
        let (args, kubeconfig) = self.with_pinned_kubeconfig(call);

        let program = call.program.name();
        let mut expression = match &call.dir {
            None => tied::command(program, &args),
            Some(dir) => {
                // Platforms differ in how they resolve a relative program path when the working
                // directory changes.
                let path = if program.contains('/') { dir.join(program) } else { program.into() };
                tied::command(&path.to_string_lossy(), &args).dir(dir).env("PWD", dir)
            }
        };

        if let Some(copy) = kubeconfig {
            expression = expression.env("KUBECONFIG", copy);
        }

        let expression = without_secret_variables(expression);
        Ok(expression.env("LC_ALL", "C").unchecked())
    }
}

/// Adds environment variables that no child process may inherit.
pub fn remove_from_env(variables: Vec<String>) {
    withheld().extend(variables);
}

fn withheld() -> MutexGuard<'static, Vec<String>> {
    WITHHELD.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Keeps variables that hold profile secrets from being inherited. Variables set by `expression`
/// itself are unaffected.
fn without_secret_variables(mut expression: Expression) -> Expression {
    for name in withheld().iter() {
        expression = expression.env_remove(name);
    }
    expression
}

/// Converts output without copying it, because a definitions export can be many megabytes.
fn into_text(mut bytes: Vec<u8>) -> Zeroizing<String> {
    bytes.shrink_to_fit();
    Zeroizing::new(
        String::from_utf8(bytes)
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into()),
    )
}

/// Returns the output, or an error if the program never started.
fn require_started(program: &Program, reply: CommandOutput) -> Result<CommandOutput> {
    match tied::start_error(&reply) {
        Some(reason) => Err(not_started(program, reason).into()),
        None => Ok(reply),
    }
}

fn not_started(program: &Program, reason: &str) -> Failure {
    let name = program.name();
    // Only the error message reaches mqctl. 2 is `ENOENT`.
    let is_missing = reason.contains("os error 2)");
    let message = if is_missing {
        format!("`{name}` is not on PATH")
    } else {
        format!("cannot start `{name}`: {reason}")
    };
    Failure::new(ErrorKind::Unreachable, message)
}
