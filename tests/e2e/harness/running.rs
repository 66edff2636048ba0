//! A program in its own process group, with its output and exit status.

use std::io::{BufRead as _, BufReader, Read};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The polling interval. These checks are cheap.
const PAUSE: Duration = Duration::from_millis(5);

/// Waits for a condition that's local to this process.
pub(crate) fn becomes(limit: Duration, mut condition: impl FnMut() -> bool) -> bool {
    polled(limit, PAUSE, &mut condition)
}

/// Repeats the check until it succeeds or the time limit is reached.
pub(crate) fn polled(
    limit: Duration,
    pause: Duration,
    condition: &mut dyn FnMut() -> bool,
) -> bool {
    let end = Instant::now() + limit;
    loop {
        let begun = Instant::now();
        if condition() {
            return true;
        }
        if Instant::now() >= end {
            return false;
        }
        // A slow check means that the machine is busy, and the brokers need the CPU more than we
        // do.
        std::thread::sleep((begun.elapsed() * 4).clamp(pause, pause * 5));
    }
}

/// The result of a program.
#[derive(Debug)]
pub(crate) struct RunResult {
    /// `None` if the program was killed by a signal.
    pub(crate) code: Option<i32>,
    pub(crate) signal: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    pub(crate) took: Duration,
}

impl RunResult {
    /// Describes the exit code or signal.
    pub(crate) fn ending(&self) -> String {
        self.code.map_or_else(|| format!("signal {:?}", self.signal), |code| format!("exit {code}"))
    }

    /// Returns an excerpt of stdout and stderr for assertion messages.
    pub(crate) fn summary(&self) -> String {
        let end = self.ending();
        let (stdout, stderr) = (excerpt(&self.stdout), excerpt(&self.stderr));
        format!(
            "{end} after {:.1} s\n--- stdout\n{stdout}--- stderr\n{stderr}",
            self.took.as_secs_f64()
        )
    }

    /// Returns all of stdout and stderr.
    pub(crate) fn everything(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }

    #[track_caller]
    pub(crate) fn expect(self, code: i32) -> Self {
        assert_eq!(self.code, Some(code), "{}", self.summary());
        self
    }

    /// Checks that stderr contains these strings.
    #[track_caller]
    pub(crate) fn assert_stderr(self, words: &[&str]) -> Self {
        for word in words {
            assert!(self.stderr.contains(word), "`{word}` is not in stderr: {}", self.summary());
        }
        self
    }

    #[track_caller]
    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.stdout)
            .unwrap_or_else(|e| panic!("stdout is not JSON ({e}): {}", self.summary()))
    }
}

/// Returns the last lines, truncated, because `-vv` prints pages of input.
fn excerpt(output: &str) -> String {
    let lines: Vec<&str> = output.lines().collect();
    let last = lines.iter().skip(lines.len().saturating_sub(60));
    last.map(|line| line.chars().take(400).chain(['\n']).collect::<String>()).collect()
}

type Text = Arc<Mutex<String>>;

/// A running program.
pub(crate) struct Running {
    child: Child,
    begun: Instant,
    stdout: Text,
    stderr: Text,
    readers: Vec<JoinHandle<()>>,
}

impl Running {
    /// Starts the program in its own process group, like a shell.
    pub(crate) fn start(command: &mut Command) -> Self {
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
        let mut child = command.spawn().unwrap_or_else(|e| panic!("cannot start {command:?}: {e}"));
        let (stdout, stderr) = (Text::default(), Text::default());
        let readers = vec![
            collect(child.stdout.take().expect("piped"), &stdout),
            collect(child.stderr.take().expect("piped"), &stderr),
        ];
        Self { child, begun: Instant::now(), stdout, stderr, readers }
    }

    pub(crate) fn group(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn stdout(&self) -> String {
        self.stdout.lock().expect("readers do not die").clone()
    }

    pub(crate) fn stderr(&self) -> String {
        self.stderr.lock().expect("readers do not die").clone()
    }

    /// Waits until stderr contains this text. Fails if the program exits first.
    #[track_caller]
    pub(crate) fn wait_for_stderr(&mut self, words: &str, limit: Duration) {
        becomes(limit, || self.stderr().contains(words) || self.status().is_some());
        // The last line may still be in the pipe after the program exits.
        let said = becomes(Duration::from_secs(1), || self.stderr().contains(words));
        assert!(said, "it never printed `{words}`:\n{}", self.stderr());
    }

    pub(crate) fn status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("a child can be waited for")
    }

    /// Sends a signal to the whole process group, like a terminal.
    pub(crate) fn signal(&self, name: &str) {
        // Calling kill(2) directly would need `unsafe`, so use the shell builtin.
        let script = format!("kill -{name} -{}", self.group());
        Command::new("sh").args(["-c", &script]).stderr(Stdio::null()).status().expect("sh runs");
    }

    /// Kills only this process and not its child processes, like `kill -9` or the OOM killer.
    pub(crate) fn kill_alone(&mut self) {
        self.child.kill().expect("a child can be killed");
    }

    /// Waits for the program to exit. On timeout, kills the group and fails the test.
    #[track_caller]
    pub(crate) fn wait(mut self, limit: Duration) -> RunResult {
        let mut status = None;
        let ended = becomes(limit, || {
            status = self.status();
            status.is_some()
        });
        if !ended {
            self.signal("KILL");
            panic!(
                "it did not exit within {} s:\n{}{}",
                limit.as_secs(),
                self.stdout(),
                self.stderr()
            );
        }
        let (took, status) = (self.begun.elapsed(), status.expect("it ended"));
        self.readers.drain(..).for_each(|reader| reader.join().expect("readers do not die"));
        RunResult {
            code: status.code(),
            signal: status.signal(),
            stdout: self.stdout(),
            stderr: self.stderr(),
            took,
        }
    }
}

impl Drop for Running {
    /// Kills any processes that a failed test left behind.
    fn drop(&mut self) {
        if self.status().is_none() {
            self.signal("KILL");
            self.child.wait().ok();
        }
    }
}

fn collect(from: impl Read + Send + 'static, into: &Text) -> JoinHandle<()> {
    let into = Arc::clone(into);
    std::thread::spawn(move || {
        let mut reader = BufReader::new(from);
        let mut line = Vec::new();
        while reader.read_until(b'\n', &mut line).is_ok_and(|n| n > 0) {
            into.lock().expect("readers do not die").push_str(&String::from_utf8_lossy(&line));
            line.clear();
        }
    })
}
