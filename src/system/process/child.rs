//! A child process that doesn't outlive mqctl.

use std::io;
use std::process::ExitStatus;
use std::sync::Mutex;
use std::time::Duration;

use duct::unix::HandleExt as _;
use duct::{Expression, Handle};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use super::guardian::Watch;
use super::spawn;
use crate::system::parallel::lock;

/// The process is killed when this is dropped. Collect its output with a `Capture`, because duct's
/// own capturing hides the exit for as long as a grandchild keeps the pipe open.
#[derive(Debug)]
pub(super) struct Child {
    handle: Handle,
    /// `None` once the process has exited, since its PID may then be reused.
    watch: Mutex<Option<Watch>>,
}

impl Child {
    /// Starts a command from `guardian::launch`. Killing it also kills its descendants, because
    /// Helm and kubectl are often wrapper scripts.
    pub(super) fn of_tool(expression: &Expression) -> io::Result<Self> {
        let handle = spawn::start(&expression.unchecked())?;
        let watch = Watch::launched(handle.pids()[0]);
        Ok(Self { handle, watch: Mutex::new(Some(watch)) })
    }

    /// Starts one of the user's programs. Its descendants are left alone, since a login may have
    /// started the user's browser.
    pub(super) fn of_user(expression: &Expression) -> io::Result<Self> {
        let child =
            Self { handle: spawn::start(&expression.unchecked())?, watch: Mutex::default() };
        *lock(&child.watch) = Some(Watch::process(child.handle.pids()[0])?);
        Ok(child)
    }

    /// Returns the status if the process has exited, or does so within `limit`.
    pub(super) fn exit_within(&self, limit: Duration) -> io::Result<Option<ExitStatus>> {
        let Some(output) = self.handle.wait_timeout(limit)? else { return Ok(None) };
        *lock(&self.watch) = None;
        Ok(Some(output.status))
    }

    pub(super) fn wait(&self) -> io::Result<ExitStatus> {
        let status = self.handle.wait()?.status;
        *lock(&self.watch) = None;
        Ok(status)
    }

    pub(super) fn terminate(&self) -> io::Result<()> {
        self.handle.send_signal(Signal::SIGTERM as i32)
    }

    pub(super) fn kill(&self) {
        if matches!(self.exit_within(Duration::ZERO), Ok(Some(_))) {
            return;
        }

        // Unless the process leads a group, the guardian has to search for its descendants.
        let group = Pid::from_raw(self.handle.pids()[0].cast_signed());
        if killpg(group, Signal::SIGKILL).is_err()
            && let Some(watch) = &*lock(&self.watch)
        {
            watch.kill().ok();
        }

        self.exit_within(Duration::from_secs(2)).ok();
        self.handle.kill().ok();
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        self.kill();
    }
}
