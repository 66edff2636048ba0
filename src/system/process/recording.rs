//! Records the output of child processes for a support bundle.

use std::fmt;
use std::sync::{Arc, MutexGuard, PoisonError};

use super::{CommandOutput, CommandRunner, CommandSpec};

pub(crate) struct RecordedCall {
    /// The command line.
    pub(crate) command: String,
    pub(crate) reply: CommandOutput,
}

#[derive(Default)]
pub(super) enum Mode {
    #[default]
    Run,
    Record(Vec<RecordedCall>),
}

/// Omits the recording, which may contain secrets.
impl fmt::Debug for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Mode")
    }
}

impl CommandRunner {
    /// Returns the result of `read`, along with everything it read.
    pub(crate) fn record<T>(&self, read: impl FnOnce() -> T) -> (T, Vec<RecordedCall>) {
        *self.mode() = Mode::Record(Vec::new());
        let result = read();
        let Mode::Record(mut calls) = std::mem::take(&mut *self.mode()) else {
            return (result, Vec::new());
        };

        // Parallel calls finish in no particular order.
        calls.sort_by(|a, b| a.command.cmp(&b.command));
        (result, calls)
    }

    /// Keeps the calls in `read` out of the recording, because their output is secret or mostly
    /// unrelated to the release. No other call may run concurrently.
    pub(crate) fn unrecorded<T>(&self, read: impl FnOnce() -> T) -> T {
        let mode = std::mem::take(&mut *self.mode());
        let value = read();
        *self.mode() = mode;
        value
    }

    /// A runner whose calls are neither recorded nor traced.
    pub(crate) fn off_the_record(&self) -> Self {
        Self { verbosity: 0, mode: Arc::default(), ..self.clone() }
    }

    /// Does nothing unless a recording is in progress.
    pub(crate) fn add_to_recording(
        &self,
        call: &CommandSpec,
        reply: impl FnOnce() -> CommandOutput,
    ) {
        if let Mode::Record(calls) = &mut *self.mode() {
            calls.push(RecordedCall { command: call.to_string(), reply: reply() });
        }
    }

    fn mode(&self) -> MutexGuard<'_, Mode> {
        self.mode.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
