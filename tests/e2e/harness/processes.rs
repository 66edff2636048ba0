//! Samples a process group's arguments and environment as often as possible.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use super::running::becomes;
use super::world::World;

/// What the watcher has seen of a process group.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    pub(crate) looks: usize,
    /// Each program with its arguments.
    pub(crate) programs: BTreeSet<String>,
    /// Where secrets were found, as `cmdline of …` or `environ of …`.
    pub(crate) hits: BTreeSet<String>,
}

/// A thread that reads until it is stopped.
pub(crate) struct Watcher {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<Seen>,
}

impl Watcher {
    pub(crate) fn of(group: u32, needles: &[String]) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (told, needles) = (Arc::clone(&stop), needles.to_vec());
        let thread = std::thread::spawn(move || {
            let mut seen = Seen::default();
            while !told.load(Ordering::SeqCst) {
                look(group, &needles, &mut seen);
                seen.looks += 1;
            }
            seen
        });
        Self { stop, thread }
    }

    pub(crate) fn finish(self) -> Seen {
        self.stop.store(true, Ordering::SeqCst);
        self.thread.join().expect("the watcher does not die")
    }
}

/// Returns whether the group contains a Helm process with this subcommand, other than a preview.
pub(crate) fn runs(group: u32, verb: &str) -> bool {
    let entries = std::fs::read_dir("/proc").expect("Linux");
    let is_it = |path: &Path| {
        let arguments = text(&path.join("cmdline"));
        group_of(path) == Some(group)
            && arguments.split(' ').nth(1) == Some(verb)
            && !arguments.contains("--dry-run")
    };
    entries.flatten().any(|entry| is_it(&entry.path()))
}

/// Returns the command lines of the processes that have this test's environment, even if they've
/// left their process group.
pub(crate) fn started_in(world: &World) -> Vec<String> {
    let home = format!("HOME={}", world.root().display());
    let processes = std::fs::read_dir("/proc").expect("Linux").flatten().map(|entry| entry.path());
    processes
        .filter(|path| text(&path.join("environ")).contains(&home))
        .map(|path| text(&path.join("cmdline")))
        .collect()
}

#[track_caller]
pub(crate) fn assert_none_left(world: &World) {
    let are_gone = becomes(Duration::from_secs(20), || started_in(world).is_empty());
    assert!(are_gone, "processes were left behind: {:#?}", started_in(world));
}

fn look(group: u32, needles: &[String], seen: &mut Seen) {
    let entries = std::fs::read_dir("/proc").expect("Linux");
    for entry in entries.flatten() {
        let path = entry.path();
        if group_of(&path) != Some(group) {
            continue;
        }
        let [arguments, environment] = ["cmdline", "environ"].map(|file| text(&path.join(file)));
        for (what, text) in [("cmdline", &arguments), ("environ", &environment)] {
            if needles.iter().any(|needle| text.contains(needle.as_str())) {
                seen.hits.insert(format!("{what} of {arguments}"));
            }
        }
        seen.programs.insert(arguments);
    }
}

/// Reads field 5 of `stat`, counted from the end of the program name, which may contain spaces
/// (proc(5)).
fn group_of(process: &Path) -> Option<u32> {
    let stat = std::fs::read_to_string(process.join("stat")).ok()?;
    stat.rsplit_once(')')?.1.split_whitespace().nth(2)?.parse().ok()
}

/// Splits the values on NUL. Returns an empty string if the process has exited.
fn text(file: &Path) -> String {
    let bytes = std::fs::read(file).unwrap_or_default();
    String::from_utf8_lossy(&bytes).replace('\0', " ")
}
