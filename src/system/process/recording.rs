//! Records the output of child processes for a support bundle.

use std::fmt;
use std::sync::Arc;

use super::{CommandOutput, CommandRunner, CommandSpec};
use crate::system::parallel::lock;

pub(crate) struct RecordedCall {
    /// The command line.
    pub(crate) command: String,
    pub(crate) reply: CommandOutput,
}

/// The calls so far, if they're being recorded.
#[derive(Default)]
pub(super) struct Recording(Option<Vec<RecordedCall>>);

/// Omits the recording, which may contain secrets.
impl fmt::Debug for Recording {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Recording")
    }
}

impl CommandRunner {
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
}
