//! A child process that serves mqctl on a private socket.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;

use super::capture::Capture;
use super::child::Child;
use super::private_dir::PrivateDir;
use super::{CommandOutput, CommandRunner, CommandSpec, MAX_ERROR_OUTPUT, spawn};

/// Runs until it's dropped. It ignores Ctrl-C, because the calls that wrap up still need it.
pub(crate) struct Server {
    child: Child,
    stderr: Capture,
    dir: PrivateDir,
}

impl Server {
    /// `command` is passed the path for the socket.
    pub(crate) fn start(
        runner: &CommandRunner,
        command: impl FnOnce(&Path) -> CommandSpec,
    ) -> Result<Self> {
        let dir = PrivateDir::new()?;
        let call = command(&dir.socket());

        let (stderr, stderr_pipe) = Capture::new(MAX_ERROR_OUTPUT)?;
        let expression = runner.without_input(&call)?.stdin_null().stdout_null();
        let child = call.start(spawn::in_own_group(&expression).stderr_file(stderr_pipe))?;
        Ok(Self { child, stderr, dir })
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.dir.socket()
    }

    /// Returns the server's error output if it has exited, or does so within `limit`.
    pub(crate) fn exit_within(&self, limit: Duration) -> Option<CommandOutput> {
        self.child.exit_within(limit).ok()??;
        Some(CommandOutput::failed(&self.stderr.text_after_exit()))
    }
}
