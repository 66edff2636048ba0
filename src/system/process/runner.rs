//! Runs a call until it exits or times out, and traces and records it.

use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Result;
use duct::Expression;
use nix::unistd::{AccessFlags, access};

use super::call::{CommandSpec, Program, not_started};
use super::capture::Capture;
use super::output::{CommandOutput, into_text};
use super::private_dir::PrivateFile;
use super::recording::{RecordedCall, Recording};
use super::stdin::OpenInput;
use super::{
    HELM_OVERRIDES, MAX_ERROR_OUTPUT, SIGINT, WAIT_SLICE, exit_status, guardian, pod_shell, spawn,
};
use crate::error::{ErrorKind, Failure};
use crate::system::character_codes;
use crate::system::clock::Stopwatch;
use crate::system::parallel::lock;
use crate::system::secret::SecretStore;
use crate::text::printable;
use crate::ui::output;
use crate::ui::spinner::Spinner;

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
    recording: Arc<Mutex<Recording>>,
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
    pub(super) fn find(&self, program: &str) -> Option<PathBuf> {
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
            if is_abandoned { CommandOutput::abandoned() } else { CommandOutput::timed_out() }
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

    /// Returns the result of `read`, along with everything it read.
    pub(crate) fn record<T>(&self, read: impl FnOnce() -> T) -> (T, Vec<RecordedCall>) {
        lock(&self.recording).0 = Some(Vec::new());
        let result = read();
        let mut calls = lock(&self.recording).0.take().unwrap_or_default();

        // Parallel calls finish in no particular order.
        calls.sort_by(|a, b| a.command.cmp(&b.command));
        (result, calls)
    }

    /// Keeps the calls in `read` out of the recording, because their output is secret or mostly
    /// unrelated to the release. No other call may run concurrently.
    pub(crate) fn unrecorded<T>(&self, read: impl FnOnce() -> T) -> T {
        let calls = lock(&self.recording).0.take();
        let value = read();
        lock(&self.recording).0 = calls;
        value
    }

    /// A runner whose calls are neither recorded nor traced.
    pub(crate) fn off_the_record(&self) -> Self {
        Self { verbosity: 0, recording: Arc::default(), ..self.clone() }
    }

    /// Does nothing unless a recording is in progress.
    pub(crate) fn add_to_recording(
        &self,
        call: &CommandSpec,
        reply: impl FnOnce() -> CommandOutput,
    ) {
        if let Some(calls) = &mut lock(&self.recording).0 {
            calls.push(RecordedCall { command: call.to_string(), reply: reply() });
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
        let mut expression = call.hide_variables(expression.env("LC_ALL", "C"));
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
    pub(super) fn expression(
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

    pub(super) fn without_input(&self, call: &CommandSpec) -> Result<Expression> {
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

/// Returns the output, or an error if the program never started.
pub(super) fn require_started(program: &Program, reply: CommandOutput) -> Result<CommandOutput> {
    match (reply.code, guardian::launch_error(&reply.stderr)) {
        (Some(126 | 127), Some(reason)) => Err(not_started(program, reason).into()),
        _ => Ok(reply),
    }
}
