//! Runs the user's own programs, such as a client, browser or clipboard tool. They inherit the
//! user's locale and kubeconfig.

use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::Result;
use zeroize::Zeroizing;

use super::capture::Capture;
use super::child::Child;
use super::filtered::Filters;
use super::output::into_text;
use super::stdin::OpenInput;
use super::{CommandOutput, CommandRunner, CommandSpec, SIGINT, WAIT_SLICE, spawn};
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::system::clock::Stopwatch;
use crate::ui::output;

/// How the output of an attached program reaches the user.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Output {
    Unchanged,
    WithoutControlSequences,
}

impl CommandRunner {
    /// Runs a program attached to mqctl's stdio, with extra environment variables. The exit code
    /// follows shell conventions.
    pub(crate) fn run_attached(
        &self,
        program: &str,
        args: &[String],
        variables: &[(String, Zeroizing<String>)],
    ) -> Result<ExitCode> {
        let mut expression = spawn::command(self.require_command(program)?, args);
        for (name, value) in variables {
            expression = expression.env(name, value.as_str());
        }
        self.wait_for_attached(&Child::of_user(&expression)?)
    }

    /// Like [`Self::run_attached`], for a call. `input` replaces mqctl's stdin.
    pub(crate) fn run_call_attached(
        &self,
        call: &CommandSpec,
        input: Option<&str>,
        output: Output,
    ) -> Result<ExitCode> {
        let mut expression = self.without_input(call)?;
        if self.verbosity > 0 {
            output::print_trace(&format!("+ {call}"));
        }

        if let Some(input) = input {
            let (reader, _) = OpenInput::new(Zeroizing::new(input.into()))?;
            expression = expression.stdin_file(reader);
        }
        let mut filters = None;
        if output == Output::WithoutControlSequences {
            let (piped, threads) = Filters::attach(&expression)?;
            (expression, filters) = (piped, Some(threads));
        }

        let child = call.start(expression)?;
        let code = self.wait_for_attached(&child)?;
        if let Some(filters) = filters {
            filters.finish();
        }
        Ok(code)
    }

    fn wait_for_attached(&self, child: &Child) -> Result<ExitCode> {
        while child.exit_within(Duration::from_millis(100))?.is_none() {
            if self.is_interrupted() {
                terminate(child)?;
            }
        }

        let status = child.wait()?;
        let code = status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default());
        Ok(ExitCode::OfCommand(u8::try_from(code).unwrap_or(u8::MAX)))
    }

    /// Runs a program that may talk to the user, and captures only its standard output. The call is
    /// never traced or recorded, because even its arguments may be secret.
    pub(crate) fn run_with_terminal(
        &self,
        call: &CommandSpec,
        variables: &[(&str, &str)],
        may_prompt: bool,
    ) -> Result<CommandOutput> {
        // Like kubectl, search our own PATH even if `variables` has another.
        let program = self.require_command(call.program.name())?;
        let mut expression = call.hide_variables(spawn::command(program, &call.args));
        for (name, value) in variables {
            expression = expression.env(name, value);
        }
        if !may_prompt {
            expression = expression.stdin_null();
        }
        let (stdout, stdout_pipe) = Capture::new(call.output_limit())?;
        let child = Child::of_user(&expression.stdout_file(stdout_pipe))?;

        let started = Stopwatch::start();
        let was_interrupted = self.is_interrupted();
        let mut printed = None;
        let (status, printed) = loop {
            printed = printed.or_else(|| stdout.finish(WAIT_SLICE));
            if let Some(status) = child.exit_within(WAIT_SLICE)?
                && let Some(printed) = printed
            {
                break (status, printed);
            }
            if started.elapsed() > call.limit || (self.is_interrupted() && !was_interrupted) {
                return Ok(CommandOutput::timed_out());
            }
        };

        if status.signal() == Some(SIGINT) {
            self.interrupted.store(true, Ordering::SeqCst);
        }
        let stdout = into_text(printed);
        Ok(CommandOutput { code: status.code(), stdout, ..CommandOutput::printed("") })
    }

    fn require_command(&self, program: &str) -> Result<PathBuf, Failure> {
        self.find(program).ok_or_else(|| {
            Failure::new(ErrorKind::Usage, format!("`{program}`: command not found"))
        })
    }

    /// Starts a program that may outlive mqctl and survives Ctrl-C. Returns false if it's missing
    /// or fails within two seconds.
    pub(crate) fn start_detached(program: &str, args: &[&str], input: &str) -> bool {
        let expression = spawn::in_own_group(&spawn::command(program, args));
        let expression = expression.stdin_bytes(input).stdout_null().stderr_null();

        spawn::start(&expression)
            .is_ok_and(|child| child.wait_timeout(Duration::from_secs(2)).is_ok())
    }
}

/// Stops a program after mqctl was interrupted. Ctrl-C reaches the program too, but a signal sent
/// only to mqctl doesn't.
fn terminate(child: &Child) -> std::io::Result<()> {
    if child.exit_within(Duration::from_secs(2))?.is_none() {
        child.terminate()?;
    }
    if child.exit_within(Duration::from_secs(10))?.is_none() {
        child.kill();
    }
    Ok(())
}
