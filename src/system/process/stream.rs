//! Reads the output of a child process while it runs.

use std::io::{self, BufRead as _, BufReader, PipeReader, Read};
use std::ops::ControlFlow;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::Result;
use zeroize::Zeroizing;

use super::capture::Capture;
use super::child::Child;
use super::runner::require_started;
use super::{CommandOutput, CommandRunner, CommandSpec, MAX_ERROR_OUTPUT, spawn};
use crate::system::parallel;
use crate::system::secret::SecretStore;
use crate::ui::output;

/// How often to check whether a silent child should be killed.
const STOP_INTERVAL: Duration = Duration::from_millis(100);

impl CommandRunner {
    /// Runs a program with no timeout, passing each output line to `each` as it's printed. The
    /// child is killed when `each` returns `Break` or `stops` returns true, and never outlives this
    /// call.
    pub fn stream(
        &self,
        call: &CommandSpec,
        stops: &(dyn Fn() -> bool + Sync),
        each: &mut dyn FnMut(&str) -> ControlFlow<()>,
    ) -> Result<CommandOutput> {
        self.read_while_running(call, stops, &mut |output| each_line(output, each))
    }

    /// Like `run`, but keeps only what `filter` returns, for output that may not fit in memory.
    /// `filter` must read to EOF.
    #[expect(clippy::disallowed_methods, reason = "I/O boundary: times the child process")]
    pub(crate) fn run_filtered(
        &self,
        call: &CommandSpec,
        filter: &dyn Fn(&mut dyn Read) -> String,
    ) -> Result<CommandOutput> {
        let started = Instant::now();
        let stops = || self.interrupted.load(Ordering::SeqCst) || started.elapsed() > call.limit;

        let mut stdout = Zeroizing::default();
        let reply = self.read_while_running(call, &stops, &mut |output| {
            stdout = Zeroizing::new(filter(output));
            ControlFlow::Continue(())
        })?;

        let reply = CommandOutput { stdout, ..reply };
        self.add_to_recording(call, || reply.clone());
        Ok(reply)
    }

    pub(super) fn read_while_running(
        &self,
        call: &CommandSpec,
        stops: &(dyn Fn() -> bool + Sync),
        read: &mut dyn FnMut(&mut dyn Read) -> ControlFlow<()>,
    ) -> Result<CommandOutput> {
        if self.verbosity > 0 {
            output::print_trace(&format!("+ {call}"));
        }

        let (expression, _open_input) = self.expression(call, &SecretStore::default())?;
        let (stdout, stdout_pipe) = spawn::pipe()?;
        let (stderr, stderr_pipe) = Capture::new(MAX_ERROR_OUTPUT)?;
        let child = call.start(expression.stdout_file(stdout_pipe).stderr_file(stderr_pipe))?;
        // The expression holds a copy of the input pipe, which could block the writer forever.
        drop(expression);

        // `read` blocks while the child is silent, so another thread has to poll `stops`.
        let kill_if_stopped = || {
            if stops() {
                child.kill();
            }
        };
        let status = parallel::every(STOP_INTERVAL, kill_if_stopped, || {
            let mut output = UntilExit { pipe: stdout, child: &child };
            if read(&mut output).is_break() {
                child.kill();
            }
            child.exit_within(Duration::ZERO)
        })?;

        let reply = CommandOutput {
            code: status.and_then(|status| status.code()),
            stderr: stderr.text_after_exit(),
            ..CommandOutput::printed("")
        };
        require_started(&call.program, reply)
    }
}

/// Output that only ends once its process has exited. A reader that fails on truncated output would
/// otherwise get the process killed before it has said what went wrong.
struct UntilExit<'a> {
    pipe: PipeReader,
    child: &'a Child,
}

impl Read for UntilExit<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.pipe.read(buffer)?;
        if count == 0 && !buffer.is_empty() {
            self.child.wait()?;
        }
        Ok(count)
    }
}

/// Passes each line to `each`, until the child process closes its output or `each` returns `Break`.
fn each_line(
    output: &mut dyn Read,
    each: &mut dyn FnMut(&str) -> ControlFlow<()>,
) -> ControlFlow<()> {
    let mut output = BufReader::new(output);
    let mut line = Vec::new();
    while output.read_until(b'\n', &mut line).is_ok_and(|length| length > 0) {
        each(String::from_utf8_lossy(&line).trim_end_matches('\n'))?;
        line.clear();
    }
    ControlFlow::Continue(())
}
