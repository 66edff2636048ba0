//! Identifies this process, and checks whether another mqctl process is still running.

use std::path::Path;
use std::sync::LazyLock;

use nix::errno::Errno;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::kill;
use nix::unistd::{Pid, gethostname};

use super::process::{CommandRunner, CommandSpec, Program};
use super::{clock, digest};

const PROC: &str = "/proc";

/// Enough information to check later whether a process is still running.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProcessIdentity {
    /// A digest of the boot and the PID namespace, or empty if they're unknown. PIDs are only
    /// comparable if both match.
    pub machine: String,
    pub pid: String,
    /// Tells apart processes that share a PID: the start time in clock ticks since boot, or a
    /// timestamp if the system doesn't report that.
    pub started: String,
}

/// Returns this process's identity, which is recorded in the Lease.
pub(crate) fn current_process() -> ProcessIdentity {
    static CURRENT: LazyLock<ProcessIdentity> = LazyLock::new(|| {
        let proc = Path::new(PROC);
        let pid = std::process::id().to_string();
        let started = match ProcessStat::read(proc, &pid) {
            Some(stat) => stat.started.to_string(),
            None => clock::now().to_string(),
        };
        ProcessIdentity { machine: machine_id(proc, "sysctl").unwrap_or_default(), pid, started }
    });
    CURRENT.clone()
}

/// Whether a process is known to have exited. That can't be known if it ran on another machine, in
/// another container or before a reboot.
pub(crate) fn has_exited(process: &ProcessIdentity) -> bool {
    let is_here = !process.machine.is_empty() && process.machine == current_process().machine;
    is_here && (is_unused_pid(&process.pid) || is_outlived_by_pid(Path::new(PROC), process))
}

/// Whether the PID now belongs to a zombie or to another process. Without /proc, mqctl can't tell,
/// and waits for the Lease to expire.
fn is_outlived_by_pid(proc: &Path, process: &ProcessIdentity) -> bool {
    let Some(stat) = ProcessStat::read(proc, &process.pid) else { return false };
    stat.is_zombie || process.started.parse().is_ok_and(|started: u64| started != stat.started)
}

/// Source: proc(5), fields 3 and 22 of `stat`.
struct ProcessStat {
    is_zombie: bool,
    started: u64,
}

impl ProcessStat {
    #[expect(clippy::disallowed_methods, reason = "I/O boundary: reads /proc")]
    fn read(proc: &Path, pid: &str) -> Option<Self> {
        let pid: u32 = pid.parse().ok()?;
        let stat = fs_err::read_to_string(proc.join(format!("{pid}/stat"))).ok()?;

        // The fields follow the program name, which may itself contain spaces and parentheses.
        let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
        let is_zombie = matches!(fields.next()?, "Z" | "X");
        Some(Self { is_zombie, started: fields.nth(18)?.parse().ok()? })
    }
}

pub(crate) fn is_current(process: &ProcessIdentity) -> bool {
    *process == current_process()
}

/// Whether the text is a PID that no process on this machine has, whoever it might belong to.
pub(crate) fn is_unused_pid(pid: &str) -> bool {
    pid.parse().is_ok_and(|pid| pid > 0 && kill(Pid::from_raw(pid), None) == Err(Errno::ESRCH))
}

pub(crate) fn host_name() -> Option<String> {
    gethostname().ok()?.into_string().ok()
}

/// macOS starts processes with a limit of 256 open files, which parallel requests or the clients of
/// `mqctl connect` can exhaust.
pub(crate) fn raise_file_limit() {
    /// `OPEN_MAX` on macOS.
    const WANTED: nix::libc::rlim_t = 10_240;

    if let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE) {
        setrlimit(Resource::RLIMIT_NOFILE, soft.max(WANTED).min(hard), hard).ok();
    }
}

/// There's no portable source for this. A host name isn't unique, and mistaking another machine for
/// this one would take the Lease from a running process.
fn machine_id(proc: &Path, sysctl: &str) -> Option<String> {
    let id = linux_boot_and_namespace(proc).or_else(|| macos_boot(sysctl))?;
    Some(digest::sha256_prefix([id.as_bytes()], 16))
}

#[expect(clippy::disallowed_methods, reason = "I/O boundary: reads /proc")]
fn linux_boot_and_namespace(proc: &Path) -> Option<String> {
    let boot = fs_err::read_to_string(proc.join("sys/kernel/random/boot_id")).ok()?;
    let namespace = fs_err::read_link(proc.join("self/ns/pid")).ok()?;
    Some(format!("{boot}{}", namespace.display()))
}

/// macOS has no PID namespaces.
fn macos_boot(sysctl: &str) -> Option<String> {
    let call = CommandSpec::new(Program::Named(sysctl.to_owned()), ["-n", "kern.bootsessionuuid"]);
    let reply = CommandRunner::default().run(&call).ok()?;

    let id = reply.stdout.trim();
    (reply.success() && !id.is_empty()).then(|| id.to_owned())
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests create their own fixture files")]
mod tests {
    use super::*;

    /// Above the highest possible PID.
    const UNUSED_PID: &str = "4194305";

    #[test]
    fn only_a_pid_without_a_process_is_unused() {
        assert!(is_unused_pid(UNUSED_PID));
        for pid in [&current_process().pid, "1", "0", "-4194305", "", "x"] {
            assert!(!is_unused_pid(pid), "{pid}");
        }
    }

    #[test]
    fn never_declares_a_process_on_another_machine_dead() {
        for machine in ["another", ""] {
            let (machine, pid) = (machine.to_owned(), UNUSED_PID.to_owned());
            assert!(!has_exited(&ProcessIdentity { machine, pid, ..current_process() }));
        }
    }

    #[test]
    fn recognizes_a_zombie_and_a_reused_pid() {
        let proc = tempfile::tempdir().unwrap();
        let is_gone = |started: &str| {
            let (pid, started) = ("7".to_owned(), started.to_owned());
            let process = ProcessIdentity { pid, started, ..ProcessIdentity::default() };
            is_outlived_by_pid(proc.path(), &process)
        };
        let set_state = |state: &str| {
            let stat = format!("7 (a) b) {state} {}500 0", "0 ".repeat(18));
            fs_err::create_dir_all(proc.path().join("7")).unwrap();
            fs_err::write(proc.path().join("7/stat"), stat).unwrap();
        };
        assert!(!is_gone("400"), "another user's process may be hidden");

        set_state("S");
        assert_eq!(["400", "500", "2027-01-01T00:00:00Z"].map(is_gone), [true, false, false]);

        set_state("Z");
        assert!(is_gone("500"));
    }

    #[test]
    fn tells_containers_on_one_host_apart() {
        let [first, second] = ["pid:[1]", "pid:[2]"].map(|namespace| {
            let proc = tempfile::tempdir().unwrap();
            for dir in ["sys/kernel/random", "self/ns"] {
                fs_err::create_dir_all(proc.path().join(dir)).unwrap();
            }
            fs_err::write(proc.path().join("sys/kernel/random/boot_id"), "boot").unwrap();
            std::os::unix::fs::symlink(namespace, proc.path().join("self/ns/pid")).unwrap();
            machine_id(proc.path(), "false").unwrap()
        });
        assert_ne!(first, second);
    }

    #[test]
    fn asks_sysctl_without_proc() {
        let with = |sysctl| machine_id(Path::new("/nonexistent"), sysctl);
        assert!(with("echo").is_some());
        assert_eq!([with("true"), with("false"), with("no-such-program")], [None, None, None]);
    }
}
