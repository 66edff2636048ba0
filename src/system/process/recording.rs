//! Records the output of child processes, and replays it later without spawning them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{MutexGuard, PoisonError};

use anyhow::Result;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::{CommandOutput, CommandRunner, CommandSpec};
use crate::system::digest;

/// Everything that was read while recording.
#[derive(Default)]
pub(crate) struct Recording {
    pub(crate) calls: Vec<RecordedCall>,
    /// The values passed to `CommandRunner::remember`.
    pub(crate) values: BTreeMap<String, Value>,
}

pub(crate) struct RecordedCall {
    /// The command line.
    pub(crate) command: String,
    /// A digest of the standard input, with placeholders instead of secrets.
    pub(crate) input: String,
    pub(crate) reply: CommandOutput,
}

#[derive(Default)]
pub(super) enum Mode {
    #[default]
    Run,
    Record(Recording),
    Replay(Recording),
}

/// Omits the recording, which may contain secrets.
impl fmt::Debug for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Mode")
    }
}

impl Recording {
    /// Removes and returns a call's recorded output. The input doesn't have to match, because
    /// another mqctl version may have used a different script. An unrecorded call fails, so its
    /// result is treated as unknown.
    fn take(&mut self, call: &CommandSpec) -> CommandOutput {
        let command = call.to_string();
        let input = input_digest(call);
        let same_command =
            self.calls.iter().enumerate().filter(|(_, recorded)| recorded.command == command);
        if let Some((index, _)) = same_command.min_by_key(|(_, recorded)| recorded.input != input) {
            return self.calls.remove(index).reply;
        }

        let stderr = "error: not recorded in the bundle".to_owned();
        CommandOutput { code: Some(1), stdout: Zeroizing::default(), stderr, timed_out: false }
    }
}

fn input_digest(call: &CommandSpec) -> String {
    digest::sha256_prefix([call.stdin.to_string().as_bytes()], 12)
}

impl CommandRunner {
    /// Returns the result of `read`, along with everything it read.
    pub(crate) fn record<T>(&self, read: impl FnOnce() -> T) -> (T, Recording) {
        *self.mode() = Mode::Record(Recording::default());
        let result = read();
        let Mode::Record(mut recording) = std::mem::take(&mut *self.mode()) else {
            return (result, Recording::default());
        };

        // Parallel calls finish in no particular order.
        recording.calls.sort_by(|a, b| a.command.cmp(&b.command));
        (result, recording)
    }

    /// Serves all later calls from the recording. No child process can be spawned after this.
    pub(crate) fn replay(&self, recording: Recording) {
        *self.mode() = Mode::Replay(recording);
    }

    /// Returns `value`, or during a replay, the value recorded under this name. Not for secrets.
    pub(crate) fn remember<T: Serialize + DeserializeOwned>(&self, name: &str, value: T) -> T {
        match &mut *self.mode() {
            Mode::Run => value,
            Mode::Record(recording) => {
                recording.values.insert(name.to_owned(), json!(value));
                value
            }
            Mode::Replay(recording) => recording
                .values
                .get(name)
                .and_then(|recorded| T::deserialize(recorded).ok())
                .unwrap_or(value),
        }
    }

    /// Like `remember`, for a value derived from output that is mostly unrelated to the release.
    /// The calls themselves aren't recorded, and no other call may run concurrently.
    pub(crate) fn remember_only<T>(&self, name: &str, read: impl FnOnce() -> T) -> T
    where
        T: Serialize + DeserializeOwned + Default,
    {
        if self.is_replaying() {
            return self.remember(name, T::default());
        }

        let mode = std::mem::take(&mut *self.mode());
        let value = read();
        *self.mode() = mode;
        self.remember(name, value)
    }

    /// Returns a call's output from the recording during a replay, and from `run` otherwise.
    pub(super) fn answer(
        &self,
        call: &CommandSpec,
        run: &mut dyn FnMut() -> Result<CommandOutput>,
    ) -> Result<CommandOutput> {
        if let Some(output) = call.known_output {
            let stdout = output.to_owned().into();
            return Ok(CommandOutput {
                code: Some(0),
                stdout,
                stderr: String::new(),
                timed_out: false,
            });
        }
        if let Mode::Replay(recording) = &mut *self.mode() {
            return Ok(recording.take(call));
        }

        let reply = run()?;
        if let Mode::Record(recording) = &mut *self.mode() {
            recording.calls.push(RecordedCall {
                command: call.to_string(),
                input: input_digest(call),
                reply: reply.clone(),
            });
        }
        Ok(reply)
    }

    pub(super) fn is_replaying(&self) -> bool {
        matches!(*self.mode(), Mode::Replay(_))
    }

    fn mode(&self) -> MutexGuard<'_, Mode> {
        self.mode.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
