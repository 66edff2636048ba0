//! Starts child processes; no other module does. A `CommandSpec` is data and never contains a
//! secret. `CommandRunner` runs it.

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

/// The signal of Ctrl-C. The terminal sends it to the child processes, too.
const SIGINT: i32 = 2;

/// How soon mqctl notices that a call is given up, or has reached its time limit.
const WAIT_SLICE: Duration = Duration::from_millis(200);

/// The most calls of one batch that run in parallel. The size of a batch may depend on what a
/// namespace contains.
const MOST_AT_ONCE: usize = 16;

/// In bytes. A program in a pod could print forever, but even the largest export of
/// definitions is smaller than this.
const LARGEST_OUTPUT_OF_POD: u64 = 256 << 20;
const LARGEST_ERROR_OUTPUT: u64 = 16 << 20;

/// The environment variables that contain a secret of the profile. Child processes do not need them
/// and do not get them. Like the environment itself, the list belongs to the whole process, so that
/// it also holds for code with a runner of its own.
static WITHHELD: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// A program that mqctl starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Program {
    Helm,
    Kubectl,
    /// Reports whether a secrets file is tracked. mqctl works without Git.
    Git,
    /// Stores backups, unless they go to a folder.
    Restic,
    /// The command that prints a secret, as the profile names it.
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

/// One call of a program. `Display` prints it as a command line to paste.
#[derive(Clone, Debug, PartialEq)]
pub struct CommandSpec {
    pub program: Program,
    /// The subcommand of Helm or kubectl, such as `upgrade`. It is also among the arguments.
    pub subcommand: Option<String>,
    pub args: Vec<String>,
    pub stdin: Stdin,
    /// The time after which mqctl ends the child process.
    pub limit: Duration,
    /// The working folder of the child process, if it is not that of mqctl.
    pub folder: Option<PathBuf>,
    /// What the program would print. If this is set, mqctl does not start it.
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
            folder: None,
            known_output: None,
        }
    }

    /// Names the command in an error message, such as `helm upgrade`.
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
    /// The program would read a name among the arguments as a flag.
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

    fn largest_output(&self) -> u64 {
        if self.subcommand.as_deref() == Some("exec") { LARGEST_OUTPUT_OF_POD } else { u64::MAX }
    }

    /// The command line. If the command runs something in a pod, the line alone does not tell what
    /// it does, so the input follows, with the names of secrets in their place. Manifests and
    /// values stay out, because they may contain secrets of a chart.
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
    /// The exit code; `None` if a signal or the time limit ended the child process.
    pub code: Option<i32>,
    pub stdout: Zeroizing<String>,
    pub stderr: String,
    pub timed_out: bool,
}

/// The `stderr` of a call that was given up. As text, it is also in the recording of a bundle.
const GIVEN_UP: &str = "mqctl has stopped waiting";

impl CommandOutput {
    fn timed_out() -> Self {
        Self { code: None, stdout: Zeroizing::default(), stderr: String::new(), timed_out: true }
    }

    /// Whether the caller of `run_all_watching` ended the call before its time limit.
    pub(crate) fn is_given_up(&self) -> bool {
        self.timed_out && self.stderr == GIVEN_UP
    }

    pub fn success(&self) -> bool {
        self.code == Some(0)
    }
}

/// Runs child processes, and contains the settings that they all share.
#[derive(Clone, Debug, Default)]
pub struct CommandRunner {
    /// The folders of `PATH`, in which mqctl looks for programs.
    pub path: Vec<PathBuf>,
    /// The number of `-v` flags. `-v` prints each call and its duration. `-vv` also prints the
    /// standard input, with placeholders instead of secrets.
    pub verbosity: u8,
    /// The copy of the kubeconfig that Helm and kubectl read during the whole run.
    kubeconfig: OnceLock<Arc<TemporaryFile>>,
    /// Whether the user has pressed Ctrl-C. A child process may end by it before mqctl's own signal
    /// handler has run.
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

    /// Checks that a program is installed, so that mqctl fails before its first call and not in the
    /// middle of a run.
    ///
    /// # Errors
    /// No folder in `PATH` contains the program.
    #[expect(clippy::disallowed_methods, reason = "door: looks whether helm and kubectl are there")]
    pub fn require_installed(&self, program: &Program) -> Result<()> {
        let name = program.name();
        if self.path.iter().any(|folder| folder.join(name).is_file()) {
            return Ok(());
        }

        let hint = match program {
            Program::Helm => "install helm 3.8 or later: https://helm.sh/docs/intro/install",
            Program::Restic => "install restic 0.17 or later (https://restic.net), or use a folder",
            _ => "install kubectl: https://kubernetes.io/docs/tasks/tools",
        };
        Err(Failure::new(ErrorKind::Unreachable, format!("`{name}` is not on PATH"))
            .hint(hint)
            .into())
    }

    /// Runs a program until it ends or reaches its time limit.
    ///
    /// # Errors
    /// The program cannot be started.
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

    /// Runs several calls in parallel, up to a fixed number at a time. The results are in the order
    /// of the calls.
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

    /// Like [`Self::run_all`]. If calls still run after `patience`, `meanwhile` gets the replies so
    /// far, once. A call that has not ended counts there as timed out. `meanwhile` returns the
    /// positions of the calls to give up, which then time out at once.
    pub(crate) fn run_all_watching(
        &self,
        calls: &[CommandSpec],
        secrets: &SecretStore,
        patience: Duration,
        meanwhile: &mut dyn FnMut(&[CommandOutput]) -> Vec<usize>,
    ) -> Vec<Result<CommandOutput>> {
        let replies: Vec<OnceLock<Result<CommandOutput>>> =
            calls.iter().map(|_| OnceLock::new()).collect();
        let given_up: Vec<AtomicBool> = calls.iter().map(|_| AtomicBool::new(false)).collect();

        let next = AtomicUsize::new(0);
        let run_remaining = || {
            loop {
                let index = next.fetch_add(1, Ordering::SeqCst);
                let Some(call) = calls.get(index) else { break };
                let mut run = || self.run_child(call, secrets, &given_up[index]);
                replies[index].get_or_init(|| self.answer(call, &mut run));
            }
        };

        std::thread::scope(|scope| {
            // Nothing is sent: the channel closes when the last call has ended.
            let (running, all_ended) = mpsc::channel::<()>();
            for _ in 0..calls.len().min(MOST_AT_ONCE) {
                let running = running.clone();
                scope.spawn(move || {
                    run_remaining();
                    drop(running);
                });
            }
            drop(running);

            if all_ended.recv_timeout(patience) == Err(RecvTimeoutError::Timeout) {
                let so_far = replies.iter().map(|reply| match reply.get() {
                    Some(Ok(output)) => output.clone(),
                    Some(Err(_)) | None => CommandOutput::timed_out(),
                });
                for index in meanwhile(&so_far.collect::<Vec<_>>()) {
                    given_up[index].store(true, Ordering::SeqCst);
                }
            }
        });

        let ended = replies.into_iter().map(OnceLock::into_inner);
        ended.map(|reply| reply.unwrap_or_else(|| Err(anyhow!("a call has no reply")))).collect()
    }

    #[expect(clippy::disallowed_methods, reason = "door: times the child process")]
    fn run_child(
        &self,
        call: &CommandSpec,
        secrets: &SecretStore,
        is_given_up: &AtomicBool,
    ) -> Result<CommandOutput> {
        let begun = Instant::now();
        let was_interrupted = self.interrupted.load(Ordering::SeqCst);
        let (expression, open_input) = self.expression(call, secrets)?;
        let (stdout, stdout_pipe) = Capture::new(call.largest_output())?;
        let (stderr, stderr_pipe) = Capture::new(LARGEST_ERROR_OUTPUT)?;
        let child = expression
            .stdout_file(stdout_pipe)
            .stderr_file(stderr_pipe)
            .start()
            .map_err(|error| not_started(&call.program, &error.to_string()))?;
        // The expression has a copy of the input pipe, on which the writer would block forever.
        drop(expression);

        // A signal may reach only mqctl, so mqctl passes it on by closing the input. A call that
        // cleans up after an interruption must finish.
        let open_input = Cell::new(open_input);
        let is_awaited = |time: Duration| {
            if !was_interrupted && self.interrupted.load(Ordering::SeqCst) {
                drop(open_input.take());
            }
            time < call.limit && !is_given_up.load(Ordering::SeqCst)
        };

        // A command that prints a secret may ask for a passphrase, which the spinner would
        // overwrite.
        if matches!(call.program, Program::Helm | Program::Kubectl) {
            spinner::show_while(call.program.name(), &|time| {
                is_awaited(time) && matches!(child.wait_deadline(begun + time), Ok(None))
            });
        }

        while is_awaited(begun.elapsed()) && child.wait_timeout(WAIT_SLICE)?.is_none() {}

        let patience = || call.limit.saturating_sub(begun.elapsed()).max(WAIT_SLICE);
        let reply = if let Some(status) =
            child.wait_timeout(Duration::ZERO)?.map(|output| output.status)
            && let Some(stdout) = stdout.finish(patience())
            && let Some(stderr) = stderr.finish(patience())
        {
            if status.signal() == Some(SIGINT) {
                self.interrupted.store(true, Ordering::SeqCst);
            }
            CommandOutput {
                code: status.code(),
                stdout: into_text(stdout),
                // An error message of the API server may repeat a secret that was sent to it.
                stderr: secrets.redact(&character_codes::as_text(&into_text(stderr))),
                timed_out: false,
            }
        } else {
            // mqctl does not wait for the end of the output: a process that the child process
            // started may keep the pipe open.
            child.kill().ok();
            let reason = if is_given_up.load(Ordering::SeqCst) { GIVEN_UP } else { "" };
            CommandOutput { stderr: reason.to_owned(), ..CommandOutput::timed_out() }
        };

        let reply = require_started(&call.program, reply)?;
        self.trace(call, &reply, begun.elapsed());
        Ok(reply)
    }

    /// Prints the lines of `-v` and `-vv`.
    fn trace(&self, call: &CommandSpec, reply: &CommandOutput, took: Duration) {
        if self.verbosity > 0 {
            let code = reply.code.map_or_else(|| "ended".to_owned(), |code| code.to_string());
            output::print_trace(&format!("+ {call}   [{code}, {:.2} s]", took.as_secs_f64()));
        }
        if self.verbosity > 1 && !call.stdin.0.is_empty() {
            output::print_trace(&format!("  < {}", call.stdin.for_trace()));
        }
    }

    /// Returns the arguments for the child process, and the value for its `KUBECONFIG`.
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

    /// Runs a call with mqctl's own input and output, and without a time limit.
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

    /// A child process without input gets an empty one. It never reads from the user's terminal or
    /// the input of a pipeline.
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

    /// Builds the command with the settings that all child processes share: messages in English,
    /// and no environment variable with a secret of the profile.
    fn without_input(&self, call: &CommandSpec) -> Result<Expression> {
        anyhow::ensure!(!self.is_replaying(), "a bundle cannot answer `{call}`");
        call.require_known_flags()?;
        let (args, kubeconfig) = self.with_pinned_kubeconfig(call);

        let program = call.program.name();
        let mut expression = match &call.folder {
            None => tied::command(program, &args),
            Some(folder) => {
                // Systems differ in where they look for a relative program after a change of the
                // folder.
                let path =
                    if program.contains('/') { folder.join(program) } else { program.into() };
                tied::command(&path.to_string_lossy(), &args).dir(folder).env("PWD", folder)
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

/// Keeps the variables with secrets of the profile from being inherited. Variables that `expression`
/// sets remain.
fn without_secret_variables(mut expression: Expression) -> Expression {
    for name in withheld().iter() {
        expression = expression.env_remove(name);
    }
    expression
}

/// Converts an output without copying it, because an export of definitions can have many megabytes.
fn into_text(mut bytes: Vec<u8>) -> Zeroizing<String> {
    bytes.shrink_to_fit();
    Zeroizing::new(
        String::from_utf8(bytes)
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into()),
    )
}

/// Returns the output, or an error if the program was not started.
fn require_started(program: &Program, reply: CommandOutput) -> Result<CommandOutput> {
    match tied::start_error(&reply) {
        Some(reason) => Err(not_started(program, reason).into()),
        None => Ok(reply),
    }
}

fn not_started(program: &Program, reason: &str) -> Failure {
    let name = program.name();
    // Only the text of the error reaches mqctl. 2 is `ENOENT`.
    let is_missing = reason.contains("os error 2)");
    let message = if is_missing {
        format!("`{name}` is not on PATH")
    } else {
        format!("cannot start `{name}`: {reason}")
    };
    Failure::new(ErrorKind::Unreachable, message)
}
