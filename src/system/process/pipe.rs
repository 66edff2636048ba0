//! Streams data to or from a child process, for as long as the data keeps moving.

use std::io::{self, Read, Write};
use std::ops::ControlFlow;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, anyhow};

use super::capture::Capture;
use super::guardian::InputHolder;
use super::{CommandRunner, CommandSpec, MAX_ERROR_OUTPUT, WAIT_SLICE, spawn};
use crate::error::{ErrorKind, Failure};
use crate::system::clock::Stopwatch;
use crate::system::parallel::{self, lock};
use crate::text::printable::one_line;
use crate::ui::output;

/// If a VPN comes back with a new address, an old connection hangs until TCP gives up on it, and a
/// broker may be stopped all that time.
const STALL_LIMIT: Duration = Duration::from_secs(75);

#[derive(Default)]
struct StallDetector {
    /// Since when mqctl has been blocked on the child's pipe.
    blocked: Mutex<Option<Stopwatch>>,
    has_stalled: AtomicBool,
}

impl StallDetector {
    fn measure<T>(&self, transfer: impl FnOnce() -> T) -> T {
        *lock(&self.blocked) = Some(Stopwatch::start());
        let result = transfer();
        *lock(&self.blocked) = None;
        result
    }

    /// Only a call to a cluster can stall. restic may pause for as long as it needs.
    fn has_stalled(&self, call: &CommandSpec) -> bool {
        if call.remote.is_some()
            && lock(&self.blocked).is_some_and(|since| since.elapsed() > STALL_LIMIT)
        {
            self.has_stalled.store(true, Ordering::SeqCst);
        }
        self.has_stalled.load(Ordering::SeqCst)
    }

    fn require_no_stall(&self, call: &CommandSpec) -> Result<(), Failure> {
        if self.has_stalled(call) {
            return Err(Failure::new(
                ErrorKind::Unreachable,
                format!("`{}` stopped transferring data", call.name()),
            ));
        }
        Ok(())
    }
}

struct Watched<'a, Pipe>(Pipe, &'a StallDetector);

impl<Pipe: Read> Read for Watched<'_, Pipe> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.1.measure(|| self.0.read(buffer))
    }
}

impl<Pipe: Write> Write for Watched<'_, Pipe> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.1.measure(|| self.0.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl CommandRunner {
    /// Passes a program's output to `read`, which must either consume all of it or fail.
    ///
    /// # Errors
    /// The program or `read` fails, or the user presses Ctrl-C.
    pub(crate) fn read_output<T>(
        &self,
        call: &CommandSpec,
        read: &mut dyn FnMut(&mut dyn Read) -> Result<T>,
    ) -> Result<T> {
        let mut result = Err(anyhow!("`{}` produced no output", call.name()));
        let detector = StallDetector::default();
        let stops = || self.is_interrupted() || detector.has_stalled(call);
        let reply = self.read_while_running(call, &stops, &mut |output| {
            result = read(&mut Watched(output, &detector));
            if result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        detector.require_no_stall(call)?;
        self.conclude(call, reply.code, &reply.stderr, result)
    }

    /// Lets `write` produce a program's input. If `write` fails, the program is killed before it
    /// sees EOF, so it can't mistake truncated input for the whole thing.
    ///
    /// # Errors
    /// Same as `read_output`.
    pub(crate) fn write_input<T>(
        &self,
        call: &CommandSpec,
        write: &mut dyn FnMut(&mut dyn Write) -> Result<T>,
    ) -> Result<T> {
        if self.verbosity > 0 {
            output::print_trace(&format!("+ {call}"));
        }

        let (reader, mut writer) = spawn::pipe()?;
        let holder = InputHolder::start(&writer)?;
        let (stderr, stderr_pipe) = Capture::new(MAX_ERROR_OUTPUT)?;
        let expression =
            self.without_input(call)?.stdin_file(reader).stdout_null().stderr_file(stderr_pipe);
        let child = call.start(expression)?;

        let detector = StallDetector::default();
        let kill_if_stalled = || {
            if detector.has_stalled(call) {
                child.kill();
            }
        };
        let result = parallel::every(WAIT_SLICE, kill_if_stalled, || {
            write(&mut Watched(&mut writer, &detector))
        });
        if result.is_err() {
            child.kill();
        }
        drop((writer, holder));

        let status = child.wait()?;
        detector.require_no_stall(call)?;
        self.conclude(call, status.code(), &stderr.text_after_exit(), result)
    }

    /// If the program failed on its own, prefer its error. All mqctl saw was a closed pipe.
    fn conclude<T>(
        &self,
        call: &CommandSpec,
        code: Option<i32>,
        stderr: &str,
        result: Result<T>,
    ) -> Result<T> {
        if self.interrupted.load(Ordering::SeqCst) {
            return Err(Failure::new(ErrorKind::Interrupted, "interrupted").into());
        }
        if code == Some(0) || (code.is_none() && result.is_err()) {
            return result;
        }

        let lines: Vec<&str> = stderr.lines().take(3).collect();
        Err(anyhow!("`{}` failed: {}", call.name(), one_line(&lines.join("; "))))
    }
}
