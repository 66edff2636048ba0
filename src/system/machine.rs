//! Identifies this process and checks whether another mqctl process is still running, using /proc.
//! Without /proc, a lease holder is never considered dead.

use super::digest;

/// Enough information to check later whether a process is still running. `machine` and `started`
/// are empty on systems without `/proc`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProcessIdentity {
    /// A digest of the boot ID and PID namespace. PIDs are only comparable if both match.
    pub machine: String,
    pub pid: String,
    /// The process start time in clock ticks, which guards against PID reuse.
    pub started: String,
}

/// Returns this process's identity, which is recorded in the Lease.
pub(crate) fn current_process() -> ProcessIdentity {
    let pid = std::process::id().to_string();
    let started = start_time(&pid).unwrap_or_default();
    ProcessIdentity { machine: boot_id().unwrap_or_default(), pid, started }
}

/// Whether a local process has exited. Returns false for a process from another machine, container
/// or boot, since those can't be checked.
pub(crate) fn has_exited(process: &ProcessIdentity) -> bool {
    let is_here = boot_id().is_some_and(|machine| machine == process.machine);
    is_here && start_time(&process.pid).as_deref() != Some(&process.started)
}

/// Whether `process` is the current process. Always false without /proc.
pub(crate) fn is_current(process: &ProcessIdentity) -> bool {
    !process.machine.is_empty() && *process == current_process()
}

/// Identifies the current boot and PID namespace. The same PID refers to a different process after
/// a reboot or in another container.
fn boot_id() -> Option<String> {
    let boot = read("/proc/sys/kernel/random/boot_id")?;
    let namespace = fs_err::read_link("/proc/self/ns/pid").ok()?;
    Some(digest::sha256_prefix([boot.as_bytes(), namespace.as_os_str().as_encoded_bytes()], 12))
}

/// Returns a process's start time in clock ticks since boot (proc(5), field 22 of `stat`), or
/// `None` if it has exited, even if it hasn't been reaped yet.
fn start_time(pid: &str) -> Option<String> {
    let stat = read(&format!("/proc/{}/stat", pid.parse::<u32>().ok()?))?;

    // The fields follow the program name, which is in parentheses and may itself contain spaces and
    // parentheses.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    let state = fields.next()?;
    if state == "Z" || state == "X" { None } else { fields.nth(18).map(str::to_owned) }
}

pub(crate) fn host_name() -> Option<String> {
    read("/proc/sys/kernel/hostname").map(|name| name.trim().to_owned())
}

#[expect(clippy::disallowed_methods, reason = "I/O boundary: reads /proc")]
fn read(file: &str) -> Option<String> {
    std::fs::read_to_string(file).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distinguishes_running_and_ended_processes() {
        let this = current_process();
        assert!(!this.machine.is_empty() && !this.started.is_empty(), "{this:?}");
        assert!(!has_exited(&this));
        let used_again = ProcessIdentity { started: "1".to_owned(), ..this.clone() };
        assert!(has_exited(&used_again), "the PID was reused");
        let elsewhere = ProcessIdentity { machine: "another".to_owned(), ..used_again };
        assert!(!has_exited(&elsewhere), "a process on another machine cannot be checked");
    }
}
