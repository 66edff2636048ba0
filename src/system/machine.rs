//! Identifies this mqctl process and checks whether another mqctl process still runs. Reads /proc.
//! Without /proc, a lease holder is never considered dead.

use super::digest;

/// Identifies a process, so that mqctl can find out whether it still runs. `machine` and `started`
/// are empty if its computer has no `/proc`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProcessIdentity {
    /// A digest of the boot id and the PID namespace. PIDs are comparable only if both are the
    /// same.
    pub machine: String,
    pub pid: String,
    /// The start time of the process in the kernel's clock ticks. It is needed because the kernel
    /// reuses PIDs.
    pub started: String,
}

/// Returns the identity of this process, which mqctl writes into the Lease.
pub(crate) fn current_process() -> ProcessIdentity {
    let pid = std::process::id().to_string();
    let started = start_time(&pid).unwrap_or_default();
    ProcessIdentity { machine: boot_id().unwrap_or_default(), pid, started }
}

/// Returns whether a process of this computer has ended. Returns false for a process of another
/// computer, another container or an earlier boot, because mqctl cannot check those.
pub(crate) fn has_exited(process: &ProcessIdentity) -> bool {
    let is_here = boot_id().is_some_and(|machine| machine == process.machine);
    is_here && start_time(&process.pid).as_deref() != Some(&process.started)
}

/// Returns whether this is the process that calls the function. Without /proc, no process can be
/// recognized.
pub(crate) fn is_current(process: &ProcessIdentity) -> bool {
    !process.machine.is_empty() && *process == current_process()
}

/// Returns an identifier for the current boot of this computer and the PID namespace. After a
/// reboot and in another container, the same process ID belongs to another process.
fn boot_id() -> Option<String> {
    let boot = read("/proc/sys/kernel/random/boot_id")?;
    let namespace = fs_err::read_link("/proc/self/ns/pid").ok()?;
    Some(digest::sha256_prefix([boot.as_bytes(), namespace.as_os_str().as_encoded_bytes()], 12))
}

/// Returns the start time of a process in clock ticks since the boot (proc(5), field 22 of `stat`).
/// Returns `None` if the process has ended, even if its parent has not waited for it yet.
fn start_time(pid: &str) -> Option<String> {
    let stat = read(&format!("/proc/{}/stat", pid.parse::<u32>().ok()?))?;

    // The fields follow the program name, which is in brackets and may itself contain spaces and
    // brackets.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    let state = fields.next()?;
    if state == "Z" || state == "X" { None } else { fields.nth(18).map(str::to_owned) }
}

pub(crate) fn host_name() -> Option<String> {
    read("/proc/sys/kernel/hostname").map(|name| name.trim().to_owned())
}

#[expect(clippy::disallowed_methods, reason = "door: /proc is read here")]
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
        assert!(has_exited(&used_again), "the pid is another process by now");
        let elsewhere = ProcessIdentity { machine: "another".to_owned(), ..used_again };
        assert!(!has_exited(&elsewhere), "a process of another computer cannot be checked");
    }
}
