//! Reads the output of a child process while it runs.

use std::io::{BufRead as _, BufReader, Read};
use std::ops::ControlFlow;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use anyhow::Result;
use zeroize::Zeroizing;

use super::{CommandOutput, CommandRunner, CommandSpec, not_started, require_started};
use crate::system::secret::SecretStore;
use crate::ui::output;

/// How often mqctl looks whether it should end a silent child process.
const STOP_INTERVAL: Duration = Duration::from_millis(100);

impl CommandRunner {
    /// Runs a program without a time limit, and passes each line of its output to `each` as soon as
    /// it is printed. mqctl ends the child process when `each` returns `Break` or `stops` returns
    /// true. The child process never runs longer than this function.
    pub fn stream(
        &self,
        call: &CommandSpec,
        stops: &(dyn Fn() -> bool + Sync),
        each: &mut dyn FnMut(&str) -> ControlFlow<()>,
    ) -> Result<CommandOutput> {
        self.read_while_running(call, stops, &mut |output| each_line(output, each))
    }

    /// Runs a program like `run`, but keeps only what `filter` returns of its output, which may be
    /// too large for the memory. `filter` must read the output to its end.
    #[expect(clippy::disallowed_methods, reason = "door: times the child process")]
    pub(crate) fn run_filtered(
        &self,
        call: &CommandSpec,
        filter: &dyn Fn(&mut dyn Read) -> String,
    ) -> Result<CommandOutput> {
        self.answer(call, &mut || {
            let begun = Instant::now();
            let stops = || self.interrupted.load(Ordering::SeqCst) || begun.elapsed() > call.limit;

            let mut stdout = Zeroizing::default();
            let reply = self.read_while_running(call, &stops, &mut |output| {
                stdout = Zeroizing::new(filter(output));
                ControlFlow::Continue(())
            })?;
            Ok(CommandOutput { stdout, ..reply })
        })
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
        let expression = expression.stderr_capture();
        let child =
            &expression.reader().map_err(|error| not_started(&call.program, &error.to_string()))?;

        std::thread::scope(|scope| {
            // `read` blocks while the child process prints nothing, so another thread must call
            // `stops`. That thread ends when the sender is dropped.
            let (_is_reading, has_ended) = mpsc::channel::<()>();
            scope.spawn(move || {
                while has_ended.recv_timeout(STOP_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    if stops() {
                        child.kill().ok();
                    }
                }
            });

            if read(&mut &*child).is_break() {
                child.kill().ok();
            }
        });

        let output = child.try_wait()?;
        let reply = CommandOutput {
            code: output.and_then(|output| output.status.code()),
            stdout: Zeroizing::default(),
            stderr: output
                .map(|output| String::from_utf8_lossy(&output.stderr).into_owned())
                .unwrap_or_default(),
            timed_out: false,
        };
        require_started(&call.program, reply)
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
