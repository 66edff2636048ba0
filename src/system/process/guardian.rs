//! Stops mqctl's child processes and removes its private directories, however mqctl ends. An orphan
//! could change the cluster at the same time as the next run, and a directory may hold credentials.
//!
//! A killed process can't clean up, so `guardian.sh` does. It waits for its standard input to
//! close, which the kernel guarantees on every platform. Because it's a shell in its own process
//! group, it survives both Ctrl-C and `killall -9 mqctl`.

use std::io::{self, PipeReader, PipeWriter, Write as _};
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use command_fds::{CommandFdExt as _, FdMapping};
use duct::{Expression, Handle};

use super::spawn;
use crate::system::parallel::lock;

/// Registers its own process with the guardian, and then becomes the program in its arguments.
///
/// mqctl's death can cause a SIGHUP. That would kill a wrapper script but not `kubectl logs`, which
/// the guardian could then no longer find.
const LAUNCHER: &str = r#"trap '' HUP; echo "watch tree:$$" >&7 && exec "$@" 7>&-"#;
const LIFELINE_DESCRIPTOR: i32 = 7;
/// The shell starts its own error messages with this.
const LAUNCHER_NAME: &str = "mqctl-launcher";

static GUARDIAN: Mutex<Option<Guardian>> = Mutex::new(None);

struct Guardian {
    process: Handle,
    lifeline: PipeWriter,
    /// The guardian prints nothing, so reading this waits until it has cleaned up and exited.
    output: PipeReader,
}

impl Guardian {
    fn start() -> io::Result<Self> {
        let (input, lifeline) = spawn::pipe()?;
        let (output, stdout) = spawn::pipe()?;
        let shell = spawn::command("/bin/sh", ["-c", include_str!("guardian.sh")]);
        let shell = spawn::in_own_group(&shell).stdin_file(input).stdout_file(stdout).stderr_null();

        let process = spawn::start(&shell.unchecked())
            .map_err(|error| io::Error::other(format!("cannot run /bin/sh: {}", error.kind())))?;
        Ok(Self { process, lifeline, output })
    }
}

/// Passes the guardian to `action`, starting it if it isn't running.
fn with_guardian<T>(action: impl FnOnce(&Guardian) -> io::Result<T>) -> io::Result<T> {
    let mut slot = lock(&GUARDIAN);
    match &*slot {
        Some(guardian) if guardian.process.try_wait()?.is_none() => action(guardian),
        _ => action(slot.insert(Guardian::start()?)),
    }
}

/// Cleans up now, so that nothing is left by the time mqctl exits.
pub(crate) fn dismiss() {
    let guardian = lock(&GUARDIAN).take();
    if let Some(Guardian { process, lifeline, .. }) = guardian {
        drop(lifeline);
        process.wait_timeout(Duration::from_secs(2)).ok();
    }
}

/// Builds a command that the guardian knows about before it runs. If mqctl registered it afterward
/// and died in between, Helm would carry on and read its empty input as "no values".
pub(super) fn launch(program: &str, args: &[String]) -> io::Result<Expression> {
    let own_args = ["-c", LAUNCHER, LAUNCHER_NAME, program].map(str::to_owned);
    let launcher = spawn::command("/bin/sh", own_args.iter().chain(args));

    let lifeline = with_guardian(|guardian| guardian.lifeline.try_clone())?;
    Ok(launcher.before_spawn(move |command| {
        let parent_fd = lifeline.try_clone()?.into();
        let mapping = FdMapping { parent_fd, child_fd: LIFELINE_DESCRIPTOR };
        command.fd_mappings(vec![mapping]).map(drop).map_err(io::Error::other)
    }))
}

/// Returns the reason if this is the error output of a launcher that couldn't run its program.
pub(super) fn launch_error(stderr: &str) -> Option<&str> {
    stderr.strip_prefix(LAUNCHER_NAME)?.trim_end().rsplit(": ").next()
}

/// A process that keeps a child's input open until this is dropped or, if mqctl dies first, until
/// the guardian has killed the child. Otherwise mqctl's death would look like the end of the input,
/// and Helm could deploy half of the values.
pub(super) struct InputHolder(Handle);

impl InputHolder {
    pub(super) fn start(input: &PipeWriter) -> io::Result<Self> {
        let guardian_output = with_guardian(|guardian| guardian.output.try_clone())?;
        let shell = spawn::in_own_group(&spawn::command("/bin/sh", ["-c", "read -r line"]));
        let shell = shell.stdin_file(guardian_output).stdout_file(input.try_clone()?).stderr_null();
        Ok(Self(spawn::start(&shell.unchecked())?))
    }
}

impl Drop for InputHolder {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// An item on the guardian's list. Dropping this takes it off the list.
#[derive(Debug)]
pub(super) struct Watch(String);

impl Watch {
    pub(super) fn process(pid: u32) -> io::Result<Self> {
        Self::new(format!("process:{pid}"))
    }

    /// A process from [`launch`], which has put itself on the list, and its descendants.
    pub(super) fn launched(pid: u32) -> Self {
        Self(format!("tree:{pid}"))
    }

    pub(super) fn directory(path: &Path) -> io::Result<Self> {
        // The guardian would read a different path, and remove that.
        let text = path.to_str().filter(|text| !text.contains('\n'));
        Self::new(format!("directory:{}", text.ok_or(io::ErrorKind::InvalidFilename)?))
    }

    fn new(item: String) -> io::Result<Self> {
        let watch = Self(item);
        watch.send("watch")?;
        Ok(watch)
    }

    pub(super) fn kill(&self) -> io::Result<()> {
        self.send("kill")
    }

    fn send(&self, verb: &str) -> io::Result<()> {
        // A single write can't be interleaved with a launcher's.
        let line = format!("{verb} {}\n", self.0);
        with_guardian(|guardian| (&guardian.lifeline).write_all(line.as_bytes()))
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.send("forget").ok();
    }
}
