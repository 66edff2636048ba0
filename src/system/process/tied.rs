//! Ends Helm, kubectl and every other child process as soon as mqctl ends. Otherwise, a child
//! process of a killed mqctl could change the cluster at the same time as the next mqctl.
//!
//! Linux kills a process when its parent dies, but only if the process has requested this. Helm and
//! kubectl do not request it. Therefore mqctl starts its own executable as the child process. That
//! process makes the request and then replaces itself with the program. Other systems have no such
//! request. There, the next mqctl waits for the Lease.

use std::ffi::OsString;
use std::sync::atomic::{AtomicBool, Ordering};

use duct::Expression;

use super::CommandOutput;

/// The first argument of an mqctl process that replaces itself with another program.
const MARK: &str = "--become-child-of";
/// The executable of this process. This path works even if the file was replaced after mqctl had
/// started.
const THIS_PROGRAM: &str = "/proc/self/exe";
/// The beginning of the error output if the program cannot be started.
const NOT_STARTED: &str = "mqctl: not started: ";

/// Whether mqctl can start its own executable. In a test that uses this crate, the executable is
/// the test and not mqctl.
static AVAILABLE: AtomicBool = AtomicBool::new(false);

/// Replaces this process with the program in the arguments, if mqctl started it for that purpose.
/// Otherwise returns `None`.
pub(crate) fn become_child() -> Option<std::process::ExitCode> {
    let mut args = std::env::args_os().skip(1);
    if args.next().is_some_and(|first| first == MARK) {
        return Some(become_program(args));
    }

    AVAILABLE.store(cfg!(target_os = "linux") && std::env::current_exe().is_ok(), Ordering::SeqCst);
    None
}

#[cfg(target_os = "linux")]
#[expect(
    clippy::disallowed_methods,
    clippy::print_stderr,
    reason = "door: this process becomes the child"
)]
fn become_program(mut args: impl Iterator<Item = OsString>) -> std::process::ExitCode {
    use std::os::unix::process::{CommandExt as _, parent_id};

    let parent = args.next().unwrap_or_default();
    let is_tied = nix::sys::prctl::set_pdeathsig(nix::sys::signal::Signal::SIGKILL).is_ok();
    // If the parent died before the request, Linux sends no signal, so the program must not start.
    let is_orphan = parent != parent_id().to_string().as_str();

    if is_tied
        && !is_orphan
        && let Some(program) = args.next()
    {
        // `exec` returns only if it fails.
        eprint!("{NOT_STARTED}{}", std::process::Command::new(program).args(args).exec());
    }
    std::process::ExitCode::FAILURE
}

#[cfg(not(target_os = "linux"))]
fn become_program(_: impl Iterator<Item = OsString>) -> std::process::ExitCode {
    std::process::ExitCode::FAILURE
}

/// Returns the command for a program. Where the operating system permits it, the child process ends
/// together with mqctl. The thread that starts the child process must wait for it, because Linux
/// treats this thread as the parent.
#[expect(clippy::disallowed_methods, reason = "door: the one place that starts processes")]
pub(super) fn command(program: &str, args: &[String]) -> Expression {
    if !AVAILABLE.load(Ordering::SeqCst) {
        return duct::cmd(program, args);
    }

    let own_args = [MARK.to_owned(), std::process::id().to_string(), program.to_owned()];
    duct::cmd(THIS_PROGRAM, own_args.iter().chain(args))
}

/// Returns the reason if a child process could not replace itself with its program.
pub(super) fn start_error(reply: &CommandOutput) -> Option<&str> {
    if reply.success() { None } else { reply.stderr.strip_prefix(NOT_STARTED) }
}
