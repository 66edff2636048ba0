//! Streams data to or from a child process, with no size limit or timeout.

use std::io::{self, Read, Write};
use std::ops::ControlFlow;
use std::sync::atomic::Ordering;

use anyhow::{Result, anyhow};

use super::{CommandRunner, CommandSpec, not_started};
use crate::error::{ErrorKind, Failure};
use crate::text::printable::one_line;
use crate::ui::output;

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
        let stops = || self.interrupted.load(Ordering::SeqCst);
        let reply = self.read_while_running(call, &stops, &mut |output| {
            result = read(output);
            if result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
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

        let (reader, mut writer) = io::pipe()?;
        let child = self
            .without_input(call)?
            .stdin_file(reader)
            .stdout_null()
            .stderr_capture()
            .start()
            .map_err(|error| not_started(&call.program, &error.to_string()))?;

        let result = write(&mut writer);
        if result.is_err() {
            child.kill().ok();
        }
        drop(writer);

        let output = child.wait()?;
        self.conclude(call, output.status.code(), &String::from_utf8_lossy(&output.stderr), result)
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
