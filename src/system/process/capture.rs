//! Collects the output of a child process up to a limit.

use std::io::{self, PipeWriter, Read as _};
use std::sync::Mutex;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use super::output::into_text;
use super::spawn;
use crate::system::parallel::lock;

/// A child's stdout or stderr. Reaching the limit closes the pipe, which terminates the child.
pub(super) struct Capture(Mutex<Receiver<Vec<u8>>>);

impl Capture {
    /// Also returns the child's end of the pipe.
    pub(super) fn new(limit: u64) -> io::Result<(Self, PipeWriter)> {
        let (reader, writer) = spawn::pipe()?;
        let (sender, receiver) = mpsc::channel();

        std::thread::spawn(move || {
            let mut bytes = Vec::new();
            if reader.take(limit).read_to_end(&mut bytes).is_ok() {
                sender.send(bytes).ok();
            }
        });
        Ok((Self(Mutex::new(receiver)), writer))
    }

    /// Returns `None` if the pipe is still open after `max_wait`, as when a grandchild has
    /// inherited it.
    pub(super) fn finish(&self, max_wait: Duration) -> Option<Vec<u8>> {
        lock(&self.0).recv_timeout(max_wait).ok()
    }

    /// For error output, which isn't worth a long wait.
    pub(super) fn text_after_exit(&self) -> String {
        into_text(self.finish(Duration::from_secs(2)).unwrap_or_default()).to_string()
    }
}
