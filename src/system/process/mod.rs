//! The only module that spawns child processes. A `CommandSpec` is plain data that never contains a
//! secret, and `CommandRunner` runs it.

use std::fmt;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Result;
use duct::Expression;
use nix::unistd::{AccessFlags, access};
use zeroize::Zeroizing;

use super::character_codes;
use super::clock::Stopwatch;
use super::secret::SecretStore;
use crate::error::{ErrorKind, Failure};
use crate::text::{Command, Text, flags, printable};
use crate::ui::output;
use crate::ui::spinner::Spinner;

use capture::Capture;
use child::Child;
pub(crate) use private_dir::{PrivateDir, PrivateFile};
pub use remote::{Remote, Retry};
pub(crate) use server::Server;
pub use spawn::remove_from_env;
use stdin::OpenInput;
pub(crate) use stdin::compress;
pub use stdin::{Stdin, StdinPart, StdinSource};
pub(crate) use user_programs::Output;

mod capture;
mod child;
mod exit_status;
mod filtered;
pub(crate) mod guardian;
mod pipe;
pub(crate) mod pod_shell;
mod private_dir;
pub(crate) mod recording;
mod remote;
mod server;
mod spawn;
mod stdin;
mod stream;
#[cfg(test)]
mod tests;
mod user_programs;

/// On Ctrl-C, the terminal sends this to child processes too.
const SIGINT: i32 = 2;

/// How often to check whether a call has been abandoned or timed out.
const WAIT_SLICE: Duration = Duration::from_millis(200);

/// In bytes. A program in a pod could print forever, but even the largest definitions export is
/// smaller than this.
const MAX_POD_OUTPUT: u64 = 256 << 20;
const MAX_ERROR_OUTPUT: u64 = 16 << 20;
/// The user's own programs only print secrets. This is above the limit for those, so that callers
/// can tell when it was exceeded.
const MAX_USER_OUTPUT: u64 = 4 << 20;

/// These would give Helm another cluster or identity than kubectl, so Helm never sees them.
pub(crate) const HELM_OVERRIDES: [&str; 8] = [
    "HELM_KUBEAPISERVER",
    "HELM_KUBEASGROUPS",
    "HELM_KUBEASUSER",
    "HELM_KUBECAFILE",
    "HELM_KUBECONTEXT",
    "HELM_KUBEINSECURE_SKIP_TLS_VERIFY",
    "HELM_KUBETLS_SERVER_NAME",
    "HELM_KUBETOKEN",
];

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
    /// `None` if the call doesn't contact a cluster.
    pub remote: Option<Remote>,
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
            remote: None,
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

    #[must_use]
    pub(crate) fn with_retry(mut self, retry: Retry) -> Self {
        if let Some(remote) = &mut self.remote {
            remote.retry = retry;
        }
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

    /// Starts an expression from `CommandRunner::without_input`.
    #[expect(clippy::needless_pass_by_value, reason = "closes our copies of the child's pipes")]
    fn start(&self, expression: Expression) -> Result<Child, Failure> {
        let child = match self.program {
            Program::Named(_) => Child::of_user(&expression),
            _ => Child::of_tool(&expression),
        };
        child.map_err(|error| not_started(&self.program, &error.to_string()))
    }

    fn output_limit(&self) -> u64 {
        match self.program {
            _ if self.subcommand.as_deref() == Some("exec") => MAX_POD_OUTPUT,
            Program::Named(_) => MAX_USER_OUTPUT,
            _ => u64::MAX,
        }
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

impl From<&CommandSpec> for Text {
    fn from(spec: &CommandSpec) -> Self {
        Command::new([spec.program.name()]).args(&spec.args).into()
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

/// The `stderr` of an abandoned call.
const ABANDONED: &str = "mqctl has stopped waiting";

impl CommandOutput {
    pub(crate) fn printed(stdout: impl Into<String>) -> Self {
        Self {
            code: Some(0),
            stdout: Zeroizing::new(stdout.into()),
            stderr: String::new(),
            timed_out: false,
        }
    }

    pub(crate) fn failed(stderr: &str) -> Self {
        Self { code: Some(1), stderr: stderr.to_owned(), ..Self::printed("") }
    }

    pub(crate) fn timed_out() -> Self {
        Self { code: None, stdout: Zeroizing::default(), stderr: String::new(), timed_out: true }
    }

    /// Whether the caller canceled the call before it timed out.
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
    kubeconfig: Option<Arc<PrivateFile>>,
    /// Whether the user pressed Ctrl-C. A child may die from the signal before mqctl's own handler
    /// runs.
    pub(crate) interrupted: Arc<AtomicBool>,
    recording: Arc<Mutex<recording::Recording>>,
}

impl CommandRunner {
    pub fn new(path: Vec<PathBuf>, verbosity: u8) -> Self {
        Self { path, verbosity, ..Self::default() }
    }

    /// A runner whose Helm and kubectl read this copy of the kubeconfig instead of the user's
    /// files.
    pub(crate) fn with_kubeconfig(&self, kubeconfig: PrivateFile) -> Self {
        Self { kubeconfig: Some(Arc::new(kubeconfig)), ..self.clone() }
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.interrupted.load(Ordering::SeqCst)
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
    pub fn require_installed(&self, program: &Program) -> Result<()> {
        let name = program.name();
        if self.find(name).is_some() {
            return Ok(());
        }

        let hint = match program {
            Program::Helm => "install Helm 3.13 or later: https://helm.sh/docs/intro/install",
            Program::Restic => {
                "install restic 0.17 or later (https://restic.net), or use a directory"
            }
            _ => "install kubectl: https://kubernetes.io/docs/tasks/tools",
        };
        Err(Failure::new(ErrorKind::Unreachable, format!("`{name}` is not on PATH"))
            .hint(hint)
            .into())
    }

    /// Looks for a program the way a shell does. A file that isn't executable is the last resort,
    /// so that trying to start it reveals the problem.
    #[expect(clippy::disallowed_methods, reason = "I/O boundary: searches PATH")]
    fn find(&self, program: &str) -> Option<PathBuf> {
        let mut files: Vec<PathBuf> = if program.contains('/') {
            vec![program.into()]
        } else {
            self.path.iter().map(|dir| dir.join(program)).collect()
        };

        files.retain(|file| file.is_file());
        files.into_iter().min_by_key(|file| access(file, AccessFlags::X_OK).is_err())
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
        self.run_until(call, secrets, &|_| false)
    }

    /// Like [`Self::run_with_secrets`], but abandons the call once `gives_up` returns true for its
    /// running time.
    pub(crate) fn run_until(
        &self,
        call: &CommandSpec,
        secrets: &SecretStore,
        gives_up: &dyn Fn(Duration) -> bool,
    ) -> Result<CommandOutput> {
        let started = Stopwatch::start();
        let was_interrupted = self.interrupted.load(Ordering::SeqCst);

        // The wrapper would hide the program's own flags from this check.
        call.require_known_flags()?;
        let wrapped = exit_status::with_proof(call);

        let (expression, mut open_input) =
            self.expression(wrapped.as_ref().unwrap_or(call), secrets)?;
        let (stdout, stdout_pipe) = Capture::new(call.output_limit())?;
        let (stderr, stderr_pipe) = Capture::new(MAX_ERROR_OUTPUT)?;
        let child = call.start(expression.stdout_file(stdout_pipe).stderr_file(stderr_pipe))?;
        // The expression holds a copy of the input pipe, which could block the writer forever.
        drop(expression);

        let spinner = Spinner::new(call.program.name());
        let mut is_abandoned = false;
        while !is_abandoned
            && started.elapsed() < call.limit
            && child.exit_within(WAIT_SLICE)?.is_none()
        {
            // A signal may reach only mqctl, so pass it on by closing the child's input. Cleanup
            // calls started after the interrupt must be allowed to finish.
            if !was_interrupted && self.is_interrupted() {
                drop(open_input.take());
            }

            // A command that prints a secret may ask for a passphrase, which the spinner would
            // overwrite.
            if call.program.reads_kubeconfig() {
                spinner.tick(started.elapsed());
            }
            is_abandoned = gives_up(started.elapsed());
        }
        drop(spinner);

        let max_wait = || call.limit.saturating_sub(started.elapsed()).max(WAIT_SLICE);
        let reply = if let Some(status) = child.exit_within(Duration::ZERO)?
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
            child.kill();
            let reason = if is_abandoned { ABANDONED } else { "" };
            CommandOutput { stderr: reason.to_owned(), ..CommandOutput::timed_out() }
        };

        let mut reply = require_started(&call.program, reply)?;
        if wrapped.is_some() {
            reply = exit_status::verify(reply);
        }

        self.trace(call, reply.code, started.elapsed());
        for line in pod_shell::take_trace(&mut reply.stderr) {
            if self.verbosity > 0 {
                output::print_trace(&format!("  {}", printable::one_line(&line)));
            }
        }
        self.add_to_recording(call, || reply.clone());
        Ok(reply)
    }

    /// Prints the `-v` and `-vv` trace.
    pub(crate) fn trace(&self, call: &CommandSpec, code: Option<i32>, took: Duration) {
        if self.verbosity > 0 {
            let code = code.map_or_else(|| "killed".to_owned(), |code| code.to_string());
            output::print_trace(&format!("+ {call}   [{code}, {:.2} s]", took.as_secs_f64()));
        }
        if self.verbosity > 1 && !call.stdin.0.is_empty() {
            output::print_trace(&format!("  < {}", call.stdin.for_trace()));
        }
    }

    /// The child's arguments. Only the child gets the kubeconfig copy; `-v` and printed commands
    /// show the user's own file.
    fn arguments(&self, call: &CommandSpec) -> Result<Vec<String>> {
        call.require_known_flags()?;

        let mut args = call.args.clone();
        let Some(copy) = &self.kubeconfig else { return Ok(args) };
        let copy = copy.path().display().to_string();

        // KUBECONFIG isn't enough, because a wrapper script may set its own.
        let own_args = || call.args.iter().take_while(|arg| *arg != "--");
        if let Some(flag) = own_args().position(|arg| arg == "--kubeconfig") {
            args[flag + 1] = copy;
        } else if let Some(flag) =
            own_args().position(|arg| arg == "--context" || arg == "--kube-context")
        {
            args.splice(flag..flag, ["--kubeconfig".to_owned(), copy]);
        }
        Ok(args)
    }

    /// Makes the child speak English, and keeps Helm and kubectl from using settings that only one
    /// of them knows.
    fn with_environment(&self, expression: &Expression, call: &CommandSpec) -> Expression {
        let mut expression = expression.env("LC_ALL", "C");
        if !call.program.reads_kubeconfig() {
            return expression;
        }

        for name in HELM_OVERRIDES {
            expression = expression.env_remove(name);
        }
        if let Some(copy) = &self.kubeconfig {
            expression = expression.env("KUBECONFIG", copy.path());
        }

        // A kuberc can change what a command does. The recommended one makes `delete` ask for
        // confirmation, and exit with 0 when nobody answers.
        expression.env("KUBERC", "off").env("KUBECTL_KUBERC", "false")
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
        if input.is_empty() && !call.stdin.stays_open() {
            return Ok((expression.stdin_null(), None));
        }

        let (reader, open_input) = OpenInput::new(input)?;
        Ok((expression.stdin_file(reader), call.stdin.stays_open().then_some(open_input)))
    }

    fn without_input(&self, call: &CommandSpec) -> Result<Expression> {
        let args = self.arguments(call)?;
        let mut expression = match (&call.program, &call.dir) {
            // Platforms differ in how they resolve a relative program path when the working
            // directory changes.
            (Program::Named(path), Some(dir)) if path.contains('/') => {
                spawn::command(dir.join(path), &args)
            }
            (Program::Named(name), _) => spawn::command(name, &args),
            (tool, _) => guardian::launch(tool.name(), &args)?,
        };

        if let Some(dir) = &call.dir {
            expression = expression.dir(dir).env("PWD", dir);
        }
        Ok(self.with_environment(&expression, call))
    }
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
    match (reply.code, guardian::launch_error(&reply.stderr)) {
        (Some(126 | 127), Some(reason)) => Err(not_started(program, reason).into()),
        _ => Ok(reply),
    }
}

fn not_started(program: &Program, reason: &str) -> Failure {
    let name = program.name();
    // The first is `ENOENT`, and the second is how a shell puts it.
    let is_missing = reason.ends_with("(os error 2)") || reason == "not found";
    let message = if is_missing {
        format!("`{name}` is not on PATH")
    } else {
        format!("cannot start `{name}`: {reason}")
    };
    Failure::new(ErrorKind::Unreachable, message)
}
